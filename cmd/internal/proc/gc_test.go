package proc

import (
	"math/bits"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"
)

func TestGCPercent(t *testing.T) {
	for live, want := range map[uint64]int{0: 100, 32 << 20: 100, 64 << 20: 50, 8 << 30: 34} {
		if got := allowance(garbageBytes).gcPercent(live, live); got != want {
			t.Errorf("%d live bytes: got %d, want %d", live, got, want)
		}
	}
	for scanned, want := range map[uint64]int{0: 20, 250 << 20: 25, 500 << 20: 34} {
		if got := allowance(garbageBytes).gcPercent(1000<<20, scanned); got != want {
			t.Errorf("%d bytes with pointers: got %d, want %d", scanned, got, want)
		}
	}
	for live, want := range map[uint64]int{12 << 20: 100, 24 << 20: 50, 128 << 20: 20, 8 << 30: 20} {
		if got := allowance(flatGarbageBytes).gcPercent(live, live/8); got != want {
			t.Errorf("%d live bytes with few pointers: got %d, want %d", live, got, want)
		}
	}
}

func TestBusyProcessMayHaveMoreGarbage(t *testing.T) {
	last := collection{at: time.Now(), allocated: 1 << 30}
	for _, c := range []struct {
		usual, want allowance
		took        time.Duration // to allocate 12 MiB
	}{
		{flatGarbageBytes, 12 << 20, time.Second},
		{flatGarbageBytes, 24 << 20, time.Second / 4},
		{garbageBytes, 32 << 20, time.Second / 4},
	} {
		now := collection{at: last.at.Add(c.took), allocated: last.allocated + 12<<20}
		if got := c.usual.between(last, now); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestLimitGarbageFollowsTheHeap(t *testing.T) {
	t.Setenv("GOGC", "")
	LimitGarbage()
	collectUntil := func(want uint64) {
		t.Helper()
		percent := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
			runtime.GC()
			if metrics.Read(percent); percent[0].Value.Uint64() == want {
				return
			}
		}
		t.Fatalf("GOGC is %d, want %d", percent[0].Value.Uint64(), want)
	}
	large := make([]*byte, 4*garbageBytes/(bits.UintSize/8))
	collectUntil(gcPercentMin)
	runtime.KeepAlive(large)
	collectUntil(gcPercentDefault)
}
