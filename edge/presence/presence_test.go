package presence

import (
	"fmt"
	"log/slog"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/devicemsg"
	"sluice/core/vfs"
	"sluice/edge/internal/replicated"
)

// The core's clock is decades ahead of the gateway's, which shows the year 2000 in a bubble.
var noon = time.Date(2027, 1, 31, 12, 0, 0, 0, time.UTC)

func open(t *testing.T, fs vfs.FS) *Tracker {
	clock := &devicemsg.Clock{}
	clock.Observe(noon, time.Now())
	tracker, err := Open(Default(), Options{
		FS: fs, File: FileName, Gateway: "gw", Clock: clock, Logger: slog.New(slog.DiscardHandler),
		Registered: func(name string) bool { return name == "lamp" || name == "fleet" },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(tracker.Close)
	return tracker
}

// expect waits, and then reports the pending records. Each is "DEVICE STATE SINCE", with the time since noon.
func expect(t *testing.T, tracker *Tracker, after time.Duration, want ...string) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	records := tracker.Pending(100)
	tracker.Reported(records)
	var got []string
	for _, p := range records {
		got = append(got, fmt.Sprint(p.Device, " ", p.State, " ", p.Since.Sub(noon).Truncate(time.Second)))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("reported %q, want %q", got, want)
	}
}

func TestNoClientTakesTheNameOfAUser(t *testing.T) {
	tracker := open(t, vfs.NewMem())
	for _, c := range []struct{ identity, user, client, want string }{
		{ByUser, "lamp", "random", "lamp"}, {ByUser, "", "plug", "plug"}, {ByUser, "", "lamp", ""},
		{ByClient, "fleet", "plug", "plug"}, {ByClient, "fleet", "lamp", "fleet"}, {ByClient, "lamp", "lamp", "lamp"},
	} {
		tracker.config.Identity = c.identity
		if got := tracker.Name(c.user, c.client); got != c.want {
			t.Errorf("%+v: the name is %q", c, got)
		}
	}
}

func TestFastReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := open(t, vfs.NewMem())
		endOld := tracker.Connect("a", "a")
		expect(t, tracker, 0, "a online 0s")
		endNew := tracker.Connect("a", "a")
		endOld("taken over")
		expect(t, tracker, time.Minute)
		endNew("lost")
		expect(t, tracker, time.Second)
		end := tracker.Connect("a", "a")
		expect(t, tracker, time.Minute)
		end("lost")
		expect(t, tracker, time.Minute, "a offline 2m1s")
		if len(tracker.devices) != 0 {
			t.Error("an offline device is still in memory")
		}
	})
}

func TestChangeDuringAReportIsNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := open(t, vfs.NewMem())
		tracker.Set("meter", "modbus", true, "")
		inFlight := tracker.Pending(100)
		tracker.Set("meter", "modbus", false, "timeout")
		tracker.Reported(inFlight)
		expect(t, tracker, 0, "meter offline 0s")
		tracker.Set("meter", "modbus", false, "timeout")
		expect(t, tracker, time.Hour)
	})
}

func TestHTTPDeviceStaysOnlineBetweenRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := open(t, vfs.NewMem())
		tracker.Request("a")
		expect(t, tracker, 10*time.Minute, "a online 0s")
		tracker.Request("a")
		tracker.Connect("a", "a")("disconnected")
		expect(t, tracker, 14*time.Minute)
		expect(t, tracker, time.Minute, "a offline 10m0s")
	})
}

func TestCrashClosesWhatMayHaveBeenReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		tracker := open(t, fs)
		tracker.Connect("gone", "")
		tracker.Connect("back", "")
		tracker.Pending(100) // the power fails before the core's response
		tracker = open(t, fs.CrashClone(nil))
		expect(t, tracker, time.Second)
		tracker.Connect("back", "")
		expect(t, tracker, time.Minute, "back online 1s", "gone offline 0s")
		tracker.Stop()
		expect(t, tracker, 0, "back offline 1m1s")
	})
}

func TestOnlyAReplacedServerStopsReporting(t *testing.T) {
	for cause, want := range map[error][]string{syscall.ENOSPC: {"late online 0s"}, replicated.ErrDeposed: nil} {
		synctest.Test(t, func(t *testing.T) {
			fs := vfs.NewFault(vfs.NewMem())
			tracker := open(t, fs)
			fs.SetHook(func(vfs.Op, string) error { return cause })
			tracker.Connect("late", "")
			expect(t, tracker, time.Second, want...)
			expect(t, tracker, time.Second)
		})
	}
}

func TestMaxDevices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := open(t, vfs.NewMem())
		tracker.config.MaxDevices = 1
		tracker.Connect("a", "a")
		tracker.Connect("b", "b")
		expect(t, tracker, 0, "a online 0s")
	})
}
