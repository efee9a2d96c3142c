package archive

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"sluice/bridge/internal/aggregate"
	"sluice/core/vfs"
)

// sendNoise adds the readings of some hours, which take about 25 kB an hour, and advances the clock to their end.
func sendNoise(r *rig, random *rand.Rand, hours int) {
	r.topic.records = nil
	for range hours * 60 {
		var fields []string
		for m := range 10 {
			fields = append(fields, fmt.Sprintf(`"m%d":%v`, m, random.Float64()))
		}
		for range 5 {
			r.topic.add("pump", "{"+strings.Join(fields, ",")+"}", time.Now())
			time.Sleep(12 * time.Second)
			for m := range fields {
				fields[m] = fmt.Sprintf(`"m%d":%v`, m, random.Float64())
			}
		}
	}
	r.save()
}

func sizeOnDisk(r *rig) (bytes int64) {
	for o, err := range r.store.AllFiles(r.t.Context(), "") {
		must(r.t, err)
		bytes += o.Size
	}
	return bytes
}

func TestAlertComesBeforeEarlyDeletion(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		const limit = 3 << 20
		r, random := newRig(t, newTopic(), Options{Limits: Limits{Size: limit}}), rand.New(rand.NewPCG(1, 1))
		var predicted time.Time
		for r.view().expiredAndClose(Readings) == 0 {
			if sendNoise(r, random, 12); time.Since(noon) > 10*dayLength {
				t.Fatal("nothing is deleted")
			}
			if r.settle(); time.Since(noon) == 2*dayLength {
				predicted = r.Status().Full
			}
			if err := r.Space(); !strings.Contains(fmt.Sprint(err), "history.bytes (3145728) at about 2026-07-0") {
				t.Fatalf("the alert is %v", err)
			}
			if used := sizeOnDisk(r); used > limit {
				t.Fatalf("the history has %d bytes", used)
			}
		}
		if time.Since(predicted).Abs() > dayLength {
			t.Errorf("the space ran out at %v, and the forecast was %v", time.Now(), predicted)
		}
		equal(t, "hours that are left", len(r.cells(Hours)), 10*int(time.Since(noon).Hours()))
		if minutes := r.cells(Minutes); len(minutes) < 10*24*60 {
			t.Errorf("%d minutes are left", len(minutes))
		}
	})
}

func (v *View) expiredAndClose(t Table) int64 {
	defer v.Close()
	return v.Expired(t)
}

func TestBacklogThatFillsTheSpaceIsAnnouncedToo(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{Limits: Limits{Size: 600 << 10}})
		sendNoise(r, rand.New(rand.NewPCG(1, 1)), 30)
		r.settle()
		if r.Space() == nil || r.checkRoom() == nil || r.view().expiredAndClose(Readings) != 0 {
			t.Fatalf("at first the alert is %v, and commits get %v", r.Space(), r.checkRoom())
		}
		time.Sleep(noticeMin)
		r.settle()
		if used := sizeOnDisk(r); used > 600<<10 || r.checkRoom() != nil {
			t.Errorf("then the history has %d bytes, and commits get %v", used, r.checkRoom())
		}
	})
}

func TestForecast(t *testing.T) {
	for want, o := range map[string]struct {
		Limits
		free uint64
	}{
		"":               {Limits{Size: 3 << 20, Readings: dayLength}, 1 << 40}, // the retention ends the growth first
		"history.bytes ": {Limits{Size: 3 << 20}, 1 << 40},
		"will be full":   {Limits{}, 1 << 20},
	} {
		atNoon(t, func(t *testing.T) {
			disk := vfs.NewMem()
			disk.SetFree(o.free)
			r := newRig(t, newTopic(), Options{FS: disk, Limits: o.Limits})
			sendNoise(r, rand.New(rand.NewPCG(1, 1)), 12)
			r.settle()
			if err := r.Space(); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("the alert is %v, want %q", err, want)
			}
		})
	}
}

func TestRetention(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		limits := Limits{Readings: dayLength, Minutes: 2 * dayLength, Hours: 4 * dayLength, Days: 10 * dayLength}
		r := newRig(t, newTopic(), Options{Limits: limits})
		for hour := range 400 {
			r.topic.add("city/north/noise/1", hour, ago(float64(400-hour)))
		}
		r.topic.add("city/north/noise/1", 0, noon.Add(2*aheadMax))
		r.save()
		r.settle()
		equal(t, "left out", r.Status().LeftOut, LeftOut{Ahead: 1, TooOld: 160})
		equal(t, "readings, minutes, hours and days",
			[]int{len(r.readings()), len(r.cells(Minutes)), len(r.cells(Hours)), len(r.cells(Days))},
			[]int{12 + 24, 12 + 48, 12 + 96, 11})
		v := r.view()
		for age, want := range map[float64]aggregate.Step{
			1: aggregate.Minute, 70: aggregate.Hour, 200: aggregate.Day, 1000: aggregate.Day,
		} {
			equal(t, fmt.Sprint("step that reaches back ", age, " hours"), v.Reaching(0, ago(age).UnixMilli()), want)
		}
		v.Close()

		time.Sleep(40 * dayLength)
		r.settle()
		equal(t, "series of a device that is long gone", r.Status().Series, 0)
		equal(t, "files of days", len(r.filesIn(Days)), 0)
	})
}

func TestRetentionBeyond1970(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		const century = 876000 * time.Hour
		r := newRig(t, newTopic(), Options{Limits: Limits{Readings: century, Hours: century, Days: century}})
		r.topic.add("m/1/t", 1, noon)
		r.save()
		r.settle()
		r.expect(Days, "m/1 t 03T00:00 1 1")
	})
}

func TestClockThatIsFarAheadDeletesNothing(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{})
		r.topic.add("m/1/t", 1, noon)
		r.save()
		time.Sleep(500 * dayLength) // by the clock of the next start
		r.kill()
		r.settle()
		r.topic.add("m/1/t", 2, noon.Add(time.Minute))
		r.save()
		r.settle()
		r.expectReadings("m/1 t 03T12:00 1", "m/1 t 03T12:01 2")
	})
}

// Each day has its own files and metadata, which are far larger than its two readings.
func TestSparseBackfillTakesFewCommitsAndStaysWithinTheLimit(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		const days, limit = 100, 4 << 20
		disk := vfs.NewFault(vfs.NewMem())
		r := newRig(t, newTopic(), Options{FS: disk, Limits: Limits{Size: limit, Readings: 20 * dayLength}})
		for i := 2 * days; i > 0; i-- {
			r.topic.add("m/1/t", i, ago(float64(12*i)))
		}
		var peak, commits int64
		disk.SetHook(func(op vfs.Op, name string) error {
			if op == vfs.OpCreate && strings.Contains(name, "pointer-copy") {
				peak, commits = max(peak, r.used()), commits+1
			}
			return nil
		})
		r.save()
		r.settle()
		if peak > limit || commits > days/2 || r.Space() != nil {
			t.Errorf("%d commits have used up to %d bytes, and the alert is %v", commits, peak, r.Space())
		}
		var counts []int64
		for _, step := range []aggregate.Step{aggregate.Minute, aggregate.Hour, aggregate.Day} {
			n, q := int64(0), PointQuery{Measure: "t", Calendar: aggregate.Calendar{Step: step}, To: forever}
			for _, p := range r.points("", "m/1", q) {
				n += p.Count
			}
			counts = append(counts, n)
		}
		equal(t, "readings in minutes, hours and days", counts, []int64{41, 2 * days, 2 * days})
		equal(t, "readings", len(r.readings()), 41)
	})
}

func TestFilesOfOthersDisplaceNoHistory(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{Limits: Limits{Size: 1 << 20}})
		_, err := r.store.Put(t.Context(), "backups/one", make([]byte, 2<<20))
		must(t, err)
		r.topic.add("m/1/t", 1, ago(48))
		r.save()
		for range 3 {
			r.settle()
			time.Sleep(noticeMin)
		}
		r.expectReadings("m/1 t 01T12:00 1")
		must(t, r.checkRoom())
	})
}

func TestLongerRetentionAppliesToReadingsOfExpiredDays(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{Limits: Limits{Readings: dayLength}})
		r.topic.add("m/1/t", 1, ago(48))
		r.topic.add("m/1/t", 2, noon)
		r.save()
		r.settle()
		r.o.Limits.Readings = 10 * dayLength
		r.kill()
		r.topic.add("m/1/t", 3, ago(47))
		r.save()
		r.settle()
		r.expectReadings("m/1 t 01T13:00 3", "m/1 t 03T12:00 2")
		equal(t, "hours", len(r.cells(Hours)), 3)
	})
}
