package archive

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/vfs"
)

// bootAt runs a bridge whose clock shows a time, on the disk of its earlier runs.
func bootAt(t *testing.T, clock time.Time, l *topic, disk vfs.FS, run func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(clock))
		r := newRig(t, l, Options{FS: disk})
		run(r)
		must(t, r.Close())
	})
}

func TestWrongClockOfTheBridgeLosesNoReading(t *testing.T) {
	for _, wrong := range []time.Time{ago(3), noon.AddDate(-20, 0, 0), noon.AddDate(20, 0, 0)} {
		l, disk := newTopic(), vfs.NewMem()
		for i, clock := range []time.Time{noon, wrong} {
			l.add("m/1/t", i, noon.Add(time.Duration(i)*time.Minute))
			bootAt(t, clock, l, disk, func(r *rig) { r.save(); r.settle() })
		}
		bootAt(t, ago(-1), l, disk, func(r *rig) {
			r.save()
			r.expectReadings("m/1 t 03T12:00 0", "m/1 t 03T12:01 1")
			if floor := r.mu.intake.ledger.Floor; int64(floor)*hourMs > noon.UnixMilli() || r.Space() != nil {
				r.t.Errorf("after %v the ledger begins at hour %d, and the alert is %v", wrong, floor, r.Space())
			}
		})
	}
}

// The gateway is on the same host, so the records confirm the wrong clock.
func TestJumpOfTheClockIsAnnouncedBeforeItDeletes(t *testing.T) {
	l, disk, later := newTopic(), vfs.NewMem(), noon.AddDate(1, 0, 0)
	step := func(clock time.Time, readings int, alert string) {
		l.add("m/1/t", 1, clock)
		bootAt(t, clock, l, disk, func(r *rig) {
			r.save()
			r.settle()
			equal(r.t, fmt.Sprint("readings at ", clock), len(r.readings()), readings)
			if err := r.Space(); !strings.Contains(fmt.Sprint(err), alert) {
				r.t.Errorf("at %v the alert is %v", clock, err)
			}
		})
	}
	step(noon, 1, "<nil>")
	step(later, 2, "correct it before 2027-07-06 12:00 UTC")
	step(later.AddDate(0, 0, 2), 3, "correct it before 2027-07-06 12:00 UTC")
	step(later.AddDate(0, 0, 3), 3, "<nil>")
}
