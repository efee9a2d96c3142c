package files

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/parquet-go/parquet-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
	"sluice/bridge/health"
	"sluice/bridge/position"
	"sluice/core/objstore"
	"sluice/core/objstore/objstoretest"
	"sluice/core/payload"
)

func noError(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// newBucketSink returns a sink that reaches its bucket through a handler.
func newBucketSink(t *testing.T, store http.HandlerFunc) *PartitionedSink {
	server := httptest.NewServer(store)
	t.Cleanup(server.Close)
	s, err := NewPartitioned(Options{Name: "lake", Location: "s3://" + objstoretest.Bucket + "/city"})
	noError(t, err)
	env := map[string]string{"AWS_ENDPOINT_URL": server.URL, "AWS_ACCESS_KEY_ID": "k", "AWS_SECRET_ACCESS_KEY": "s"}
	s.env = func(name string) string { return env[name] }
	return s
}

// start opens a sink as a session of the connector does.
func start(t testing.TB, s *PartitionedSink) *PartitionedSink {
	t.Helper()
	noError(t, s.Open(t.Context()))
	_, err := s.Describe(t.Context())
	noError(t, err)
	return s
}

func openDirectory(t testing.TB, o Options) *PartitionedSink {
	o.Name, o.Location = "lake", t.TempDir()
	s, err := NewPartitioned(o)
	noError(t, err)
	return start(t, s)
}

// numbered returns the records of a partition from one offset up to another. They alternate between two days, and the
// value is 100 times the partition plus the offset.
func numbered(t *testing.T, s *PartitionedSink, partition int32, from, to int64) (rows []connect.Row) {
	for offset := from; offset < to; offset++ {
		r := &kgo.Record{Topic: "mqtt", Partition: partition, Offset: offset, Key: []byte("city/north/level/7"),
			Value: fmt.Append(nil, 100*int64(partition)+offset), Timestamp: hour.AddDate(0, 0, int(offset%2))}
		value, err := s.Convert(r)
		noError(t, err)
		rows = append(rows, connect.Row{Record: r, Topic: "id", Value: value})
	}
	return rows
}

// stored returns the files below a directory of the sink's store.
func stored(t testing.TB, s *PartitionedSink, dir string) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	for o, err := range s.table.store.Files(t.Context(), dir) {
		noError(t, err)
		files[o.Name], _, err = s.table.store.Load(t.Context(), o.Name)
		noError(t, err)
	}
	return files
}

// visible returns the sorted values in all files that **/*.parquet matches.
func visible(t testing.TB, s *PartitionedSink) (values []float64) {
	t.Helper()
	for name, data := range stored(t, s, "") {
		if path.Ext(name) != parquetSuffix {
			continue
		}
		rows, err := parquet.Read[reading](bytes.NewReader(data), int64(len(data)))
		noError(t, err)
		for _, r := range rows {
			if values = append(values, r.Value); !strings.Contains(name, "/date="+r.Time.UTC().Format(time.DateOnly)) {
				t.Errorf("%s has a reading of %s", name, r.Time)
			}
		}
	}
	slices.Sort(values)
	return values
}

func wantVisible(t *testing.T, s *PartitionedSink, want ...float64) {
	t.Helper()
	if got := visible(t, s); !slices.Equal(got, want) {
		t.Errorf("readers find %v, want %v", got, want)
	}
	if left := stored(t, s, s.table.path(stagingDir)); len(left) > 0 {
		t.Errorf("staged files remain: %v", slices.Collect(maps.Keys(left)))
	}
}

func deny(w http.ResponseWriter) {
	w.WriteHeader(http.StatusForbidden)
	_, _ = w.Write([]byte("<Error><Code>AccessDenied</Code></Error>"))
}

// A process dies at each request of a commit, which the store carries out or not. Another one takes over.
func TestCrashAtEachRequest(t *testing.T) {
	t.Parallel()
	for _, applied := range []bool{false, true} {
		for step, done := int32(0), false; !done; step++ {
			var left atomic.Int32
			left.Store(1000)
			store := objstoretest.Handler(t)
			first := start(t, newBucketSink(t, func(w http.ResponseWriter, r *http.Request) {
				n := left.Add(-1)
				if n >= 0 {
					store.ServeHTTP(w, r)
					return
				}
				if n == -1 && applied {
					store.ServeHTTP(httptest.NewRecorder(), r)
				}
				deny(w)
			}))
			second := start(t, newBucketSink(t, store.ServeHTTP))
			noError(t, first.Write(t.Context(), numbered(t, first, 0, 0, 1)))
			left.Store(step)
			err := first.Write(t.Context(), numbered(t, first, 0, 1, 4))
			if done = err == nil; !done && !health.Denied(err) {
				t.Errorf("step %d: got %v, want a denial", step, err)
			}
			noError(t, start(t, second).Write(t.Context(), numbered(t, second, 0, 0, 6)))
			wantVisible(t, second, 0, 1, 2, 3, 4, 5)
		}
	}
}

// Every write is carried out, but its first response is lost, so the client repeats it.
func TestLostResponses(t *testing.T) {
	t.Parallel()
	for _, lose := range []func(*http.Request) bool{
		func(r *http.Request) bool { return r.Header.Get("If-Match") != "" },
		func(r *http.Request) bool { return r.Header.Get("X-Amz-Copy-Source") != "" },
		func(r *http.Request) bool { return r.Method == http.MethodDelete },
	} {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			var armed atomic.Bool
			store := objstoretest.Handler(t)
			s := start(t, newBucketSink(t, func(w http.ResponseWriter, r *http.Request) {
				if lose(r) && armed.Swap(false) {
					store.ServeHTTP(httptest.NewRecorder(), r)
					w.WriteHeader(http.StatusBadGateway)
					return
				}
				store.ServeHTTP(w, r)
			}))
			armed.Store(true)
			noError(t, s.Write(t.Context(), numbered(t, s, 0, 0, 3)))
			if wantVisible(t, s, 0, 1, 2); armed.Load() {
				t.Error("no response was lost")
			}
		})
	}
}

// A process pauses between its uploads and its commit, while another one starts, commits and sweeps.
func TestPausedProcess(t *testing.T) {
	t.Parallel()
	for partition, want := range map[int32][]float64{0: {0, 1}, 1: {0, 1, 2, 3, 100, 101}} {
		var meanwhile atomic.Pointer[func()]
		store := objstoretest.Handler(t)
		paused := start(t, newBucketSink(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("If-Match") != "" && meanwhile.Load() != nil {
				(*meanwhile.Swap(nil))()
			}
			store.ServeHTTP(w, r)
		}))
		other := start(t, newBucketSink(t, store.ServeHTTP))
		noError(t, paused.Write(t.Context(), numbered(t, paused, 0, 0, 1)))
		rows := numbered(t, other, partition, 0, 2)
		meanwhile.Store(new(func() {
			_, err := other.Describe(t.Context())
			if err = errors.Join(err, other.Write(t.Context(), rows)); err != nil {
				t.Error(err)
			}
		}))
		err := paused.Write(t.Context(), numbered(t, paused, 0, 1, 4))
		if fenced := partition == 0; errors.Is(err, connect.ErrPositionChanged) != fenced || !fenced && err != nil {
			t.Errorf("after a commit to partition %d, the paused process gets %v", partition, err)
		}
		wantVisible(t, other, want...)
	}
}

func TestStoreWithoutConditions(t *testing.T) {
	t.Parallel()
	for _, header := range []string{"If-Match", "If-None-Match"} {
		store := objstoretest.Handler(t)
		s := newBucketSink(t, func(w http.ResponseWriter, r *http.Request) {
			r.Header.Del(header)
			store.ServeHTTP(w, r)
		})
		if err := s.Open(t.Context()); !errors.Is(err, objstore.ErrNoConditions) {
			t.Errorf("a store that ignores %s gives %v", header, err)
		}
	}
}

func TestDamagedState(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                      "is corrupt",
		`{"format":2,"id":[1]}`: "upgrade sluice",
		`{"format":1,"id":"a","pending":[{"staged":"_sluice/x","name":"t/a.parquet"}]}`: "t/a.parquet); their rows",
	} {
		s := openDirectory(t, Options{})
		noError(t, os.WriteFile(filepath.Join(s.o.Location, s.table.path(stateName)), []byte(text), 0o600))
		err := s.Open(t.Context())
		if err == nil {
			_, err = s.Describe(t.Context())
			start(t, s) // a missing file is reported once
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s gives %v, want %q", text, err, want)
		}
	}
}

func TestPartitionsAndTextFormats(t *testing.T) {
	t.Parallel()
	const head = "time,zone,measure,device,value,unit\n"
	s := openDirectory(t, Options{Format: CSV})
	r := &kgo.Record{Topic: "mqtt", Timestamp: hour}
	var readings []payload.Reading
	for i, at := range []time.Time{hour, hour.AddDate(-1, 0, 0), time.Unix(5, 0), hour.AddDate(0, 0, 2)} {
		readings = append(readings, payload.Reading{Time: at.UnixMilli(), Measure: "m", Device: "d",
			Value: payload.Int(int64(i))})
	}
	noError(t, s.Write(t.Context(), []connect.Row{{Record: r, Topic: "id", Value: s.ConvertReadings(r, readings)}}))
	lines := openDirectory(t, Options{Format: JSONLines})
	noError(t, lines.Write(t.Context(), numbered(t, lines, 0, 0, 1)))
	got := map[string]string{}
	for _, sink := range []*PartitionedSink{s, lines} {
		for name, data := range stored(t, sink, "mqtt") {
			got[path.Dir(name)+"/*"+path.Ext(name)] = string(data)
		}
	}
	if diff := cmp.Diff(map[string]string{
		"mqtt/date=2025-07-01/*.csv": head + "2025-07-01T09:59:59.000Z,,m,d,1,\n",
		"mqtt/date=2026-07-01/*.csv": head + "2026-07-01T09:59:59.000Z,,m,d,0,\n" +
			"1970-01-01T00:00:05.000Z,,m,d,2,\n2026-07-03T09:59:59.000Z,,m,d,3,\n", // wrong clocks
		"mqtt/date=2026-07-01/*.jsonl": `{"topic":"mqtt","partition":0,"offset":0,"time":"2026-07-01T09:59:59Z",` +
			`"key":"city/north/level/7","value":0}` + "\n",
	}, got); diff != "" {
		t.Error(diff)
	}
	r.Topic = "../outside"
	if _, err := s.Buffer([]connect.Row{{Record: r, Value: []row{}}}); !errors.As(err, new(connect.Refusal)) {
		t.Errorf("an invalid topic gives %v", err)
	}
}

// Each poll of a backlog has readings of every day. They still give one file per day.
func TestBacklogOfManyDays(t *testing.T) {
	t.Parallel()
	const days, polls = 120, 300
	s := openDirectory(t, Options{})
	r, readings := &kgo.Record{Topic: "mqtt", Timestamp: hour}, make([]payload.Reading, days)
	for poll := range polls {
		for i := range readings {
			readings[i] = payload.Reading{Time: hour.AddDate(0, 0, -i).UnixMilli(), Measure: "m", Device: "d",
				Value: payload.Float(float64(poll*days + i))}
		}
		if full, err := s.Buffer([]connect.Row{{Record: r, Value: s.ConvertReadings(r, readings)}}); full || err != nil {
			t.Fatalf("poll %d: full is %t, %v", poll, full, err)
		}
	}
	noError(t, s.Flush(context.Background(), []connect.Move{{Partition: position.Partition{Topic: "mqtt"}}}))
	files, values := len(stored(t, s, "mqtt")), slices.Compact(visible(t, s))
	if files != days || len(values) != days*polls {
		t.Errorf("%d files with %d different readings, want %d with %d", files, len(values), days, days*polls)
	}
}

// A failed poll has no value, so it is a row only where that column is nullable.
func TestFailedPoll(t *testing.T) {
	t.Parallel()
	r := &kgo.Record{Topic: "mqtt", Timestamp: hour,
		Headers: []kgo.RecordHeader{{Key: "ingest.format", Value: []byte("reading")}},
		Value: []byte(`{"time":"2026-07-01T09:00:00.000Z","device":"d","measure":"m","type":"none","value":null,` +
			`"quality":"bad"}`)}
	for want, columns := range [][]string{{"quality"}, nil} {
		s := openDirectory(t, Options{Columns: columns})
		value, err := s.Convert(r)
		noError(t, err, s.Write(t.Context(), []connect.Row{{Record: r, Topic: "id", Value: value}}))
		if got := len(visible(t, s)); got != want {
			t.Errorf("the columns %v give %d rows, want %d", columns, got, want)
		}
	}
}
