package history

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kgo"
	bolt "go.etcd.io/bbolt"

	"sluice/bridge/reading"
	"sluice/core/payload"
)

func open(t testing.TB, dir string, l Limits) *History {
	t.Helper()
	h, err := Open(Options{Dir: dir, Limits: l})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { h.store.close() })
	return h
}

func record(offset int64, key string, value any, at time.Time) *kgo.Record {
	return &kgo.Record{Topic: "mqtt", Offset: offset, Key: []byte(key), Value: fmt.Append(nil, value), Timestamp: at}
}

// log is a topic with one partition.
type log []*kgo.Record

// feed hands over the records behind a history's position, n at most.
func (l log) feed(h *History, n int, now time.Time) {
	p := h.topics["mqtt"]
	if p == nil {
		p = &topicPosition{TopicID: "x", Next: map[int32]int64{}}
		h.topics["mqtt"] = p
	}
	for _, r := range l[p.Next[0]:min(len(l), int(p.Next[0])+n)] {
		h.take(r, now)
		p.Next[0] = r.Offset + 1
	}
}

// Readings come early, late and in any order; saves fall anywhere, and so do kills. Each reading counts once, in its minute, hour and day.
func TestEachReadingCountsOnce(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 1))
		now := time.Date(2026, 7, 3, 12, 0, 0, 0, time.Local)
		var topic log
		want := [resolutions]map[int64]*cell{{}, {}, {}}
		for i := range 2000 {
			at := now.Add(-time.Duration(random.Int64N(int64(50 * time.Hour))))
			v := float64(random.IntN(50000)-20000) / 1000
			topic = append(topic, record(int64(i), "city/north/temperature/7", v, at))
			for r := range resolutions {
				begin := at.Truncate(r.Length()).UnixMilli()
				if r == Day {
					begin = time.Date(at.Year(), at.Month(), at.Day(), 0, 0, 0, 0, time.Local).UnixMilli()
				}
				if want[r][begin] == nil {
					want[r][begin] = &cell{}
				}
				want[r][begin].merge(cell{1, v, v, v})
			}
		}
		dir := t.TempDir()
		h := open(t, dir, Limits{})
		for h.topics["mqtt"] == nil || h.topics["mqtt"].Next[0] < int64(len(topic)) {
			topic.feed(h, random.IntN(300), now)
			switch random.IntN(4) {
			case 0:
				if err := h.save(now); err != nil {
					t.Fatal(err)
				}
			case 1: // it is killed
				if err := h.store.close(); err != nil {
					t.Fatal(err)
				}
				h = open(t, dir, Limits{})
			}
		}
		for _, name := range []Series{{"north", "temperature", "7"}, {"north", "temperature", ""}} {
			for r := range resolutions {
				got, err := h.Points(name, r, now.Add(-100*time.Hour), now)
				if err != nil {
					t.Fatal(err)
				}
				if len(got) != len(want[r]) {
					t.Fatalf("seed %d: %v has %d points of %v, want %d", seed, name, len(got), r.Length(), len(want[r]))
				}
				for _, p := range got {
					w := want[r][p.Time]
					if w == nil || p.Count != w.count || p.Min != w.min || p.Max != w.max || math.Abs(p.Average-w.sum/float64(w.count)) > 1e-9 {
						t.Fatalf("seed %d: %v of %v is %+v, want %+v", seed, name, r.Length(), p, w)
					}
				}
			}
		}
	}
}

func TestLimits(t *testing.T) {
	now := time.Date(2026, 7, 3, 12, 0, 0, 0, time.UTC)
	h := open(t, t.TempDir(), Limits{Minutes: 24 * time.Hour, Hours: 72 * time.Hour, Days: 240 * time.Hour})
	var topic log
	for hour := range 400 {
		topic = append(topic, record(int64(hour), "city/north/noise/1", hour, now.Add(-time.Duration(400-hour)*time.Hour)))
	}
	topic.feed(h, len(topic), now)
	if err := h.saveAndCut(now); err != nil {
		t.Fatal(err)
	}
	for r, want := range map[Resolution]int{Minute: 24, Hour: 72, Day: 11} {
		got, err := h.Points(Series{"north", "noise", "1"}, r, now.Add(-1000*time.Hour), now)
		if err != nil || len(got) < want-1 || len(got) > want+1 {
			t.Errorf("%d points of %v, want about %d (%v)", len(got), r.Length(), want, err)
		}
	}
	for age, want := range map[time.Duration]Resolution{time.Hour: Minute, 40 * time.Hour: Hour, 200 * time.Hour: Day, 1000 * time.Hour: Day} {
		if got := h.Reaching(Minute, now.Add(-age)); got != want {
			t.Errorf("what was %v ago is shown by %v, want %v", age, got.Length(), want.Length())
		}
	}
	h.take(record(400, "city/north/noise/1", 0, now.Add(2*aheadMax)), now)
	if h.leftOut.Get() != 400-240+1 {
		t.Errorf("%d readings were left out", h.leftOut.Get())
	}
	later := now.Add(241 * time.Hour)
	if err := h.saveAndCut(later); err != nil || len(h.mu.series) != 0 {
		t.Errorf("%d series are left of a device that is long gone (%v)", len(h.mu.series), err)
	}
	if all, _, _, err := h.store.load(); err != nil || len(all) != 0 {
		t.Errorf("the file has %d series (%v)", len(all), err)
	}
}

func TestRetentionBeyond1970(t *testing.T) {
	h := open(t, t.TempDir(), Limits{Days: 876000 * time.Hour})
	h.store.calendar.place = time.UTC
	h.take(record(0, "m/1/t", 1, noon), noon)
	if err := h.saveAndCut(noon); err != nil {
		t.Fatal(err)
	}
	expect(t, h, Day, "m/1 t 03T00:00 1 1")
}

// A full file makes room from its oldest end, and keeps the last day whole.
func TestSizeIsBounded(t *testing.T) {
	now := time.Date(2026, 7, 10, 0, 0, 0, 0, time.UTC)
	h := open(t, t.TempDir(), Limits{Size: 1 << 20})
	for hour := range 24 * 7 {
		at := now.Add(time.Duration(hour-24*7) * time.Hour)
		for minute := range 60 {
			for d := range 10 {
				value := float64(hour*minute+d) / 7
				h.take(record(0, fmt.Sprint("city/a/b/", d), value, at.Add(time.Duration(minute)*time.Minute)), now)
			}
		}
		if err := h.saveAndCut(at.Add(time.Hour)); err != nil {
			t.Fatal(err)
		}
	}
	if used := h.store.bytes(); used > 1<<20 {
		t.Errorf("the file has %d bytes in use", used)
	}
	minutes, err := h.Points(Series{"a", "b", "3"}, Minute, now.Add(-24*time.Hour), now)
	if err != nil || len(minutes) != 24*60 {
		t.Errorf("%d minutes of the last day are left (%v)", len(minutes), err)
	}
	if hours, err := h.Points(Series{"a", "b", "3"}, Hour, now.Add(-7*24*time.Hour), now); err != nil || len(hours) != 24*7 {
		t.Errorf("%d hours are left (%v)", len(hours), err)
	}
	if first, _ := h.store.first(Minute); h.store.calendar.begin(Minute, first) < now.Add(-6*24*time.Hour).UnixMilli() {
		t.Error("nothing was deleted")
	}
}

func TestDevicesComeBack(t *testing.T) {
	dir, now := t.TempDir(), time.Date(2026, 7, 3, 12, 0, 0, 0, time.UTC)
	h := open(t, dir, Limits{})
	for i := range 5 {
		h.take(record(int64(i), "city/north/noise/1", fmt.Sprintf(`{"value":%d,"unit":"dB"}`, 50+i),
			now.Add(time.Duration(i)*10*time.Second)), now.Add(time.Minute))
	}
	if err := errors.Join(h.save(now), h.store.close()); err != nil {
		t.Fatal(err)
	}
	h = open(t, dir, Limits{})
	last := now.Add(40 * time.Second).UnixMilli()
	pace := reading.Pace{Last: last, Every: 10_000}
	latest := Latest{payload.Int(54), "dB", last, last, pace, true}
	want := []Device{{reading.Source{Zone: "north", Kind: "noise", Device: "1"}, "dB", 54, pace, latest}}
	if diff := cmp.Diff(want, h.Devices(now)); diff != "" || h.Unit(Series{"north", "noise", ""}) != "dB" {
		t.Error(diff)
	}
}

// A history that has just begun shows its minutes, also in a chart that begins earlier.
func TestNewHistoryShowsMinutes(t *testing.T) {
	now := time.Date(2026, 7, 3, 15, 20, 0, 0, time.UTC)
	h := open(t, t.TempDir(), Limits{})
	for range 2 {
		if got := h.Reaching(Minute, now.Add(-24*time.Hour)); got != Minute {
			t.Errorf("it shows points of %v", got.Length())
		}
		h.take(record(0, "city/north/noise/1", 1, now), now)
		if err := h.save(now); err != nil {
			t.Fatal(err)
		}
	}
}

func TestDamagedFileIsMadeAgain(t *testing.T) {
	for name, damage := range map[string]func(file string) error{
		"cut off": func(file string) error { return os.Truncate(file, 5000) },
		"other bytes": func(file string) error {
			return os.WriteFile(file, make([]byte, 1<<16), 0o600)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, now := t.TempDir(), time.Now()
			h := open(t, dir, Limits{})
			h.take(record(0, "city/north/noise/1", 1, now), now)
			if err := errors.Join(h.save(now), h.store.close(), damage(filepath.Join(dir, FileName))); err != nil {
				t.Fatal(err)
			}
			h = open(t, dir, Limits{})
			if _, err := os.Stat(filepath.Join(dir, FileName+".damaged")); err != nil || len(h.topics) != 0 ||
				h.Damage() == nil {
				t.Errorf("%v; topics %v", err, h.topics)
			}
		})
	}
}

func TestFileOfALaterRelease(t *testing.T) {
	dir := t.TempDir()
	h := open(t, dir, Limits{})
	if err := h.store.db.Update(func(tx *bolt.Tx) error { return tx.Bucket(bucketMeta).Put(keyVersion, []byte("2")) }); err != nil {
		t.Fatal(err)
	}
	if err := h.store.close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(Options{Dir: dir}); !errors.Is(err, ErrNewer) {
		t.Errorf("the error is %v", err)
	}
}

func TestNumbers(t *testing.T) {
	for _, v := range []float64{0, 1, -1, 21.375, -0.001, 1.0 / 3, 1e-9, 1e300, -1e300, math.MaxFloat64, 1 << 50, 123456789.123} {
		got, rest, ok := number(append(appendNumber(nil, v), 9))
		if got != v || !ok || len(rest) != 1 {
			t.Errorf("%v came back as %v, %v", v, got, ok)
		}
	}
	if n := len(appendNumber(nil, 21.5)); n > 3 {
		t.Errorf("21.5 takes %d bytes", n)
	}
}

func FuzzBlock(f *testing.F) {
	b := block{3: {2, 42.5, 20, 22.5}, 59: {1, 1.0 / 3, 1.0 / 3, 1.0 / 3}}
	f.Add(b.encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		var got, again block
		if got.decode(data) != nil {
			return
		}
		if err := again.decode(got.encode()); err != nil || !cmp.Equal(got, again, cmp.AllowUnexported(cell{}), cmpopts.EquateApprox(1e-11, 0)) {
			t.Errorf("%v became %v (%v)", got, again, err)
		}
	})
}
