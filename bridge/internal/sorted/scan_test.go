package sorted

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	"sluice/core/objstore"
)

func TestKeysListsSeriesOfFilesAndBuffers(t *testing.T) {
	tb := newTable(t, testSchema(false))
	q := Query{
		Schema: tb.schema, Files: tb.flush(0, 0, plainRecords(3, 2)), Devices: []string{"d00002", "d00000", "x"},
		Buffers: []Snapshot{tb.buffer([]record{{Key: Key{"n", "x"}}, {Key: Key{"n", "y"}}}).Seal()},
	}
	keys := map[Key]bool{}
	err := tb.Keys(t.Context(), q, func(measure, device string) { keys[Key{measure, device}] = true })
	got := slices.SortedFunc(maps.Keys(keys), Key.compare)
	if want := []Key{{"m", "d00000"}, {"m", "d00002"}, {"n", "x"}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestAScanOfABucketNeedsFewRequests(t *testing.T) {
	tb := newTable(t, testSchema(false))
	records := plainRecords(3*groupSeriesMax, 3)
	files := tb.flush(0, 0, records)
	var requests atomic.Int64
	server := httptest.NewServer(http.StripPrefix("/bucket", http.HandlerFunc(
		func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			http.FileServer(http.Dir(tb.dir)).ServeHTTP(w, r)
		})))
	defer server.Close()
	env := map[string]string{
		"AWS_ENDPOINT_URL": server.URL, "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "r",
	}
	store, err := objstore.Open(nil, "s3://bucket", func(name string) string { return env[name] })
	if err != nil {
		t.Fatal(err)
	}
	tb.Reader = NewReader(store, 1<<20)
	for _, c := range []struct {
		name     string
		devices  []string
		requests int64
	}{
		{"the first scan", []string{"d00007"}, 2},
		{"with the indexes in the cache", []string{"d00009"}, 1},
		{"devices in all row groups", []string{"d00001", "d03000", "d06000"}, 1},
		{"a device beyond the file's bounds", []string{"e"}, 0},
		{"all devices", nil, 1},
	} {
		q := Query{Files: files, Devices: c.devices}
		tb.expect(q, model([][]record{records}, false, q))
		if got := requests.Swap(0); got > c.requests {
			t.Errorf("%s: %d requests, want %d", c.name, got, c.requests)
		}
	}
}

func TestTheCacheDropsWhatWasUsedLeastRecently(t *testing.T) {
	c := &newTable(t, nil).cache
	c.limit = 20
	for _, name := range []string{"a", "b", "a", "c"} {
		if key := (cacheKey{name: name}); c.get(key) == nil {
			c.put(&cached{key: key, bytes: 10})
		}
	}
	if c.get(cacheKey{name: "a"}) == nil || c.get(cacheKey{name: "b"}) != nil || c.mu.bytes != 20 {
		t.Errorf("the cache has %v", c.mu.entries)
	}
}

func TestSeriesWithAndWithoutGapsKeepTheirTimes(t *testing.T) {
	for _, twice := range []bool{false, true} {
		tb := newTable(t, testSchema(false))
		tb.schema.ShortSeries = true
		var all []record
		for d := range 40 {
			for step := range 24 {
				r := record{Key: Key{"m", fmt.Sprint(100 + d)}, time: int64(7 + 60*step)}
				if step%5 > 0 {
					r.values[0] = float64(d * step)
				}
				if d%3 == 1 && step == d%24 {
					if !twice {
						continue
					}
					r.time = int64(7 + 60*max(step-1, 0)) // as many rows as without the gap
				}
				all = append(all, r)
			}
		}
		files := tb.flush(0, 0, all)
		for d := range 40 {
			q := Query{Files: files, Devices: []string{fmt.Sprint(100 + d), fmt.Sprint(100 + d*7%40)}}
			tb.expect(q, model([][]record{all}, false, q))
		}
	}
}
