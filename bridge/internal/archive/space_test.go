package archive

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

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
