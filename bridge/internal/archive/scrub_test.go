package archive

import (
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice/core/vfs"
)

func TestScrubFindsDamageWithoutAReader(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		l := newTopic()
		r := newRig(t, l, Options{})
		want := scatter(l, rand.New(rand.NewPCG(1, 1)), 40)
		r.save()
		r.settle()
		time.Sleep(scrubInterval)
		r.settle()
		files := r.filesIn(Readings)
		for i, f := range files {
			r.harm(f.Name, harms[i%len(harms)])
		}
		r.settle()
		equal(t, "repairs before the next pass", r.Status().Repaired, 0)
		time.Sleep(scrubInterval)
		r.settle()
		equal(t, "repairs", r.Status().Repaired, int64(len(files)))
		r.expectReadings(want...)
	})
}

func TestScrubIsPacedAndResumes(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		l, disk := newTopic(), vfs.NewFault(vfs.NewMem())
		r := newRig(t, l, Options{FS: disk})
		for day := range 6 {
			l.add("city/north/temperature/1", day, ago(float64(24*day)))
		}
		r.save()
		var opened atomic.Int64
		disk.SetHook(func(op vfs.Op, name string) error {
			if op == vfs.OpOpen && strings.HasSuffix(name, ".parquet") {
				opened.Add(1)
			}
			return nil
		})
		scrub := func(wantOpened int64) {
			t.Helper()
			for more := true; more; {
				must(t, r.writing(t.Context(), func(v *View) (err error) {
					more, err = r.scrub(t.Context(), v)
					return err
				}))
			}
			equal(t, "files read", opened.Swap(0), wantOpened)
		}
		r.scrubber.paid = time.Now()
		scrub(0)
		time.Sleep(time.Second)
		scrub(scrubRateMin / scrubFileBytes)
		must(t, r.saveScrub(t.Context()))
		r.kill()
		scrub(6 - scrubRateMin/scrubFileBytes)
		r.kill()
		scrub(0)
		time.Sleep(scrubInterval)
		scrub(6)
	})
}
