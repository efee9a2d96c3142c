package archive

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"sluice/bridge/internal/aggregate"
	"sluice/bridge/internal/iceberg"
	"sluice/core/vfs"
)

// sendDays adds two readings of a counter for each day, from some days ago up to others.
func (r *rig) sendDays(from, to int) {
	for day := from; day > to; day-- {
		r.send("meter", ago(float64(24*day)), float64(10_000-2*day), "kWh")
		r.send("meter", ago(float64(24*day-6)), float64(10_001-2*day), "kWh")
	}
}

// readingsIn returns the number of readings in the hours or days.
func (r *rig) readingsIn(step aggregate.Step) (n int64) {
	q := PointQuery{Measure: "m", To: forever, From: ago(24 * 2000).UnixMilli()}
	q.Calendar = aggregate.Calendar{Step: step, Zone: r.o.Zone}
	for _, p := range r.points("z", "meter", q) {
		n += p.Count
	}
	return n
}

func TestSparseYearsTakeFewFilesAndExpireByTheDay(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{Zone: zoneNamed(t, "Europe/Paris")})
		r.sendDays(1826, 0)
		r.save()
		equal(t, "files of the flush", len(r.filesIn(Readings)), 5+2)
		r.settle()
		r.kill()
		r.readAll()
		equal(t, "readings", len(r.readings()), 2*90)
		equal(t, "readings in hours", r.readingsIn(aggregate.Hour), 2*400)
		equal(t, "readings in days", r.readingsIn(aggregate.Day), 2*1826)
		equal(t, "files", [...]int{len(r.filesIn(Readings)), len(r.filesIn(Hours))}, [...]int{3, 4})

		time.Sleep(dayLength)
		r.settle()
		equal(t, "readings a day later", len(r.readings()), 2*89)
		equal(t, "readings in hours a day later", r.readingsIn(aggregate.Hour), 2*399)
	})
}

func TestSmallDaysAreJoinedAndCanBeRepaired(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{Dir: t.TempDir(), FS: vfs.OS})
		for day := 20; day > 4; day -= 4 {
			r.sendDays(day, day-4)
			r.save()
		}
		want := r.readings()
		equal(t, "files before", len(r.filesIn(Readings)), 16)
		r.settle()
		files := r.filesIn(Readings)
		equal(t, "files", [...]int{len(files), len(r.filesIn(Hours))}, [...]int{1, 1})
		equal(t, "readings in hours", r.readingsIn(aggregate.Hour), 32)

		must(t, os.Remove(filepath.Join(r.o.Dir, DirName, files[0].Name)))
		r.kill()
		r.readAll()
		r.readings()
		r.settle()
		equal(t, "readings after the repair", r.readings(), want)

		r.send("meter", ago(24*10-3), 9980.5, "kWh")
		r.save()
		r.settle()
		equal(t, "readings in days with a late one", r.readingsIn(aggregate.Day), 33)
		equal(t, "files with a late one", len(r.filesIn(Readings)), 1)
	})
}

func TestFlushIntoADayThatWasJoinedMeanwhileIsRejected(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{})
		for day := 20; day > 4; day -= 4 {
			r.sendDays(day, day-4)
			r.save()
		}
		r.send("meter", ago(24*10-3), 9980.5, "kWh")
		r.readAll()
		b, err := r.seal(t.Context(), true)
		must(t, err)
		err = r.writing(t.Context(), func(v *View) error {
			r.settle()
			return r.commitBatch(t.Context(), v, b)
		})
		if !errors.Is(err, errOutdated) || !errors.Is(err, iceberg.ErrGone) {
			t.Fatalf("the flush returned %v", err)
		}
		r.save()
		equal(t, "readings", len(r.readings()), 33)
	})
}

func TestRebuildAfterALongerRetentionBringsHoursBack(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{})
		r.sendDays(500, 498)
		r.sendDays(1, 0)
		r.save()
		r.settle()
		equal(t, "readings in hours", r.readingsIn(aggregate.Hour), 2)
		r.o.Limits.Readings, r.o.Limits.Hours = 1000*dayLength, 1000*dayLength
		r.kill()
		r.readAll()
		r.rebuilt()
		r.settle()
		equal(t, "readings in hours after the rebuild", r.readingsIn(aggregate.Hour), 6)
		equal(t, "readings after the rebuild", len(r.readings()), 6)
		v := r.view()
		defer v.Close()
		equal(t, "expired", v.Expired(Readings), 0)
	})
}
