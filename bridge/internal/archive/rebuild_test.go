package archive

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/aggregate"
	"sluice/core/vfs"
)

const renamed = `mappings: [{match: {filter: "m/+"}, device: right, fields: {t: {scale: 10}}}]`

func (r *rig) rebuilt() Report {
	r.t.Helper()
	report, err := r.rebuild(r.t.Context())
	must(r.t, err)
	r.readAll()
	return report
}

// cells returns a line "device measure time count range" for each interval with readings, sorted.
func (r *rig) cells(t Table) (lines []string) {
	r.t.Helper()
	v := r.view()
	defer v.Close()
	calendar := map[Table]aggregate.Calendar{Hours: utcHours, Days: {Step: aggregate.Day, Zone: r.o.Zone}}[t]
	for s := range v.AllSeries() {
		points, _, err := v.Place(r.t.Context(), PointQuery{
			Measure: s.Measure, Devices: [][]string{{s.DeviceID}}, From: ago(1000).UnixMilli(), To: forever,
			Calendar: calendar,
		})
		must(r.t, err)
		for _, p := range points {
			values := fmt.Sprint(p.Count, " ", p.Min)
			if p.Max != p.Min {
				values += fmt.Sprint("..", p.Max)
			}
			if p.Count > 0 {
				lines = append(lines, line(s.Device, s.Measure, time.UnixMilli(p.Start), values))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

func (r *rig) expect(t Table, want ...string) { r.t.Helper(); equal(r.t, string(t), r.cells(t), want) }

func TestRebuildEverything(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		l := newTopic()
		l.add("m/1", fmt.Sprintf(`{"ts":%d,"t":1}`, ago(72).Unix()), ago(0.2))
		l.add("m/1", `{"t":2}`, ago(0.1))
		l.add("odd", "?", ago(0.1))
		r := newRig(t, l, Options{})
		r.readAll()
		r.remap(renamed)
		equal(t, "report", r.rebuilt(),
			Report{To: noon, Records: 3, Readings: 2, Unrecognised: 1, SeriesAdded: 1, SeriesRemoved: 1})
		equal(t, "loads", r.Loads(), 1)
		r.expect(Minutes, "right t 03T11:54 1 20", "right t 30T12:00 1 10")
		r.expect(Days, "right t 03T00:00 1 20", "right t 30T00:00 1 10")
	})
}

func TestRebuildKeepsWhatTheTopicsLost(t *testing.T) {
	hours := []string{"m/1 t 01T20:00 1 3", "m/1 t 02T06:00 1 1", "m/1 t 03T06:00 2 2..4", "right t 03T10:00 1 50"}
	for zone, days := range map[*time.Location][]string{
		time.UTC: {"m/1 t 01T00:00 1 3", "m/1 t 02T00:00 1 1", "m/1 t 03T00:00 2 2..4", "right t 03T00:00 1 50"},
		// Its days do not begin on the hour.
		time.FixedZone("", 5*3600+1800): {"m/1 t 01T18:30 2 1..3", "m/1 t 02T18:30 2 2..4", "right t 02T18:30 1 50"},
	} {
		atNoon(t, func(t *testing.T) {
			l := newTopic()
			// The third record is of a backlog: it is left, but is older than the deleted ones.
			for i, age := range []float64{30, 5.5, 40, 5.25, 2} {
				l.add("m/1", fmt.Sprintf(`{"t":%d}`, i+1), ago(age))
			}
			r := newRig(t, l, Options{Zone: zone})
			r.save()
			r.remap(renamed)
			l.records = l.records[2:]
			for range 2 {
				r.settle()
				if p := r.rebuilt(); !p.From.Equal(ago(5)) || p.Readings != 1 || p.Earlier != 2 {
					t.Errorf("report: %+v", p)
				}
				r.expect(Hours, hours...)
				r.expect(Days, days...)
				for s := range r.Catalog().AllSeries() {
					equal(t, "retirement of "+s.Device, s.Retired, s.Device != "right")
				}
			}
		})
	}
}

// A fixed mapping moves a reading from its record's time to before the replaced period.
func TestRebuildMovesAReadingIntoTheKeptPeriod(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		l := newTopic()
		l.add("m/1", `{"t":1}`, ago(30))
		l.add("m/1", fmt.Sprintf(`{"t":3,"ts":%d}`, ago(30).Unix()+1), ago(2))
		r := newRig(t, l, Options{})
		r.remap(`mappings: [{match: {filter: "m/+"}, time: record}]`)
		r.readAll()
		r.remap("")
		l.records = l.records[1:]
		for range 2 {
			r.rebuilt()
			r.expectReadings("m/1 t 02T06:00 1", "m/1 t 02T06:00 3")
		}
	})
}

// Records vanish anywhere, as by retention, compaction or a recreated topic. With unchanged mappings, a rebuild then
// changes nothing, also where only aggregates are left.
func TestRebuildLosesNothing(t *testing.T) {
	for seed := range uint64(2) {
		atNoon(t, func(t *testing.T) {
			random, l := rand.New(rand.NewPCG(seed, 2)), newTopic()
			for i := range 200 {
				at := ago(1 + random.Float64()*90)
				if record := l.add(fmt.Sprint("city/north/t/", i%3), i, at); i%4 == 0 {
					record.Value = fmt.Appendf(nil, `[{"v":%d,"t":%d}]`, i, at.Unix()+random.Int64N(20*3600)-19*3600)
				}
			}
			r := newRig(t, l, Options{Limits: Limits{Readings: time.Duration(seed%2) * dayLength}})
			r.save()
			r.settle()
			all := func() [][]string {
				return [][]string{r.readings(), r.cells(Minutes), r.cells(Hours), r.cells(Days)}
			}
			before := all()
			for _, age := range []float64{100, 60, 20} {
				l.records = slices.DeleteFunc(l.records, func(r *kgo.Record) bool {
					return r.Timestamp.Before(ago(age)) && random.IntN(3) == 0
				})
				if p := r.rebuilt(); p.From.After(ago(age-2)) || p.From.IsZero() != (age == 100) {
					t.Errorf("seed %d: records older than %v hours were lost, and the report is %+v", seed, age, p)
				}
				equal(t, "aggregates before the rollup", all()[1:], before[1:])
				r.settle()
				equal(t, "history", all(), before)
			}
		})
	}
}

func TestFailedRebuildChangesNothing(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		l, disk := newTopic(), vfs.NewMem()
		l.add("m/1", `{"t":1}`, ago(3))
		l.add("m/1", `{"t":2}`, noon)
		r := newRig(t, l, Options{FS: disk})
		r.readAll()
		r.remap(renamed)
		var killed *vfs.Mem
		passes := 0
		l.replaying = func() {
			if passes++; passes == 2 {
				l.records, killed = l.records[:1], disk.CrashClone(nil)
			}
		}
		for _, want := range []string{"deleted during the rebuild", "nothing to rebuild"} {
			if _, err := r.rebuild(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		for _, r := range []*rig{r, newRig(t, l, Options{FS: killed})} {
			r.settle()
			r.expectReadings("m/1 t 03T09:00 1", "m/1 t 03T12:00 2")
		}
	})
}

func TestOtherBridgeCommitsDuringARebuild(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		l, bucket := newTopic(), vfs.NewMem()
		a, b := sharing(t, l, bucket, "a"), sharing(t, l, bucket, "b")
		l.add("m/1", `{"t":1}`, ago(3))
		must(t, b.heartbeat(t.Context()))
		a.save()
		a.remap(renamed)
		b.remap(renamed)
		want := []string{"right t 03T09:00 10"}
		l.replaying = func() {
			l.add("m/1", `{"t":2}`, noon)
			want = append(want, "right t 03T12:00 20")
			a.save()
			a.settle() // it would be the keeper
		}
		b.rebuilt()
		must(t, a.heartbeat(t.Context()))
		for _, r := range []*rig{a, b} {
			r.save()
			r.expectReadings(want...)
			equal(t, "series", r.Status().Series, 1)
		}
	})
}
