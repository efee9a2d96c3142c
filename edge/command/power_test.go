package command

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/devicemsg"
	"sluice/core/vfs"
)

// powerCut is the world at the moment of a power cut.
type powerCut struct {
	disk     *vfs.Mem
	core     *core
	received []string // by the device, and by the handler
	answered []string // responses that the gateway has confirmed
}

// After a cut at any system call, every command ends truthfully, the order holds, a confirmed response is kept, and a
// handler is not called twice.
func TestPowerCutAtEveryCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cuts := cutsOfOneRun(t)
		if len(cuts) < 30 {
			t.Fatalf("only %d cuts", len(cuts))
		}
		for i, cut := range cuts {
			resume(t, i, cut)
		}
	})
}

func cutsOfOneRun(t *testing.T) (cuts []powerCut) {
	mem, random := vfs.NewMem(), rand.New(rand.NewPCG(1, 2))
	fs := vfs.NewFault(mem)
	r := start(t, fs, &core{}, "")
	c := r.connect(Acknowledged)
	var written, answered []string
	r.Handle("meter", func(context.Context, devicemsg.Command) ([]byte, error) {
		r.core.change(func() { written = append(written, "write") })
		return nil, nil
	})
	fs.SetHook(func(vfs.Op, string) error {
		r.core.mu.Lock()
		defer r.core.mu.Unlock()
		for _, keep := range []func() bool{nil, func() bool { return random.IntN(2) == 0 }} {
			then := &core{records: r.core.records, claim: r.core.claim, statuses: slices.Clone(r.core.statuses)}
			cuts = append(cuts, powerCut{mem.CrashClone(keep), then, slices.Concat(c.got, written), answered})
		}
		return nil
	})
	r.produce(`{"id":"a","ttl":"7d"}`, `{"id":"b","ttl":"7d"}`, `{"id":"write","device":"meter","ttl":"7d"}`,
		`{"id":"c","ttl":"7d"}`, `{"id":"bad","ttl":0}`)
	for _, id := range []string{"a", "b", "c"} {
		r.answer(id, devicemsg.Delivered, "")
		r.answer(id, devicemsg.Succeeded, "first")
		r.must(r.Sync(t.Context()))
		r.core.change(func() { answered = append(answered, id) })
		r.sync()
	}
	r.stop()
	return cuts
}

func resume(t *testing.T, i int, cut powerCut) {
	r := start(t, cut.disk, cut.core, "")
	defer r.stop()
	r.Handle("meter", func(context.Context, devicemsg.Command) ([]byte, error) {
		if slices.Contains(cut.received, "write") {
			t.Errorf("cut %d: the handler was called twice", i)
		}
		return nil, nil
	})
	c := r.connect(Acknowledged)
	r.sync()
	for n := 0; n < len(c.got); n++ {
		r.answer(c.got[n], devicemsg.Succeeded, "second")
	}
	time.Sleep(2 * devicemsg.DefaultTimeout)
	r.sync()
	all := slices.DeleteFunc(slices.Concat(cut.received, c.got), func(id string) bool { return id == "write" })
	if !slices.Equal(slices.Compact(all), []string{"a", "b", "c"}) {
		t.Errorf("cut %d: the device received %q, then %q", i, cut.received, c.got)
	}
	for _, id := range []string{"a", "b", "c", "write", "bad"} {
		p := r.core.progress(id)
		lost := slices.Contains(cut.answered, id) && string(p.Response) != "first"
		if !p.Final || lost || (p.Attempts == 0) != (id == "bad") {
			t.Errorf("cut %d: %s ended as %+v", i, id, p)
		}
	}
}
