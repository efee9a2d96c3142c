package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/devicemsg"
	"sluice/core/vfs"
)

func TestCommandsWaitForTheDeviceAndStayInOrder(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.produce(`{"id":"a"}`, `{"id":"b","reply":false}`)
		r.expect("a at-gateway", "b at-gateway")
		dead := r.connect(Acknowledged)
		dead.expect("a")
		live := r.connect(Acknowledged)
		live.expect("a")
		dead.Close()
		r.answer("a", devicemsg.Delivered, "")
		live.expect("a", "b")
		r.answer("b", devicemsg.Delivered, "")
		r.answer("a", devicemsg.Failed, "no bulb")
		r.answer("a", devicemsg.Succeeded, "the response to the repeat")
		r.expect("a delivered", "b delivered", "a failed no bulb")
		if s := r.status(); s != (Status{}) {
			t.Errorf("the status is %+v", s)
		}
	})
}

func TestExpiryAndTimeout(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.produce(`{"id":"old","expires":"1999-01-01T00:00:00Z"}`, `{"id":"sent","ttl":5}`, `{"id":"behind","ttl":4}`,
			`{"id":"next"}`)
		r.expect("old expired", "sent at-gateway", "behind at-gateway", "next at-gateway")
		r.connect(Acknowledged).Close()
		time.Sleep(6 * time.Second)
		r.connect(Acknowledged).expect("next")
		r.answer("next", devicemsg.Delivered, "")
		r.expect("behind expired", "next delivered")
		time.Sleep(2 * time.Minute)
		r.expect("sent unknown", "next unknown")
		r.answer("next", devicemsg.Succeeded, "late")
		r.expect("next succeeded late")
	})
}

func TestWithoutAcknowledgementACommandIsSentOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		first := r.connect(Unacknowledged)
		r.produce(`{"id":"a","topic":"t"}`, `{"id":"b","topic":"t","response_topic":"r"}`, `{"id":"c"}`)
		first.expect("a", "b")
		first.Close()
		second := r.connect(Unacknowledged)
		r.Observe("d", "other", []byte("reading"))
		r.Observe("other", "r", []byte("reading"))
		second.expect()
		r.Observe("d", "r", []byte("ON"))
		second.expect("c")
		r.expect("a at-gateway", "b at-gateway", "c at-gateway", "a unknown", "b succeeded ON")
	})
}

func TestCancel(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		c := r.connect(Acknowledged)
		r.produce(`{"id":"a"}`, `{"id":"b"}`, `{"id":"c"}`, `{"cancel":"a"}`)
		r.expect("a cancelled", "b at-gateway", "c at-gateway")
		c.expect("b")
		c.Close()
		r.produce(`{"cancel":"b"}`, `{"cancel":"c"}`, `{"cancel":"c"}`, `{"id":"x","cancel":"nothing"}`)
		r.expect("b at-gateway", "c cancelled", "x refused")
		r.connect(Acknowledged).expect()
		time.Sleep(2 * time.Minute)
		r.expect("b unknown")
	})
}

func TestBacklogIsHeldUntilItsCancellationsAreRead(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.sync()
		c := r.connect(Acknowledged)
		r.core.records = []devicemsg.Record{{Appended: time.Now(), Value: []byte(`{"id":"a","device":"d"}`)}}
		r.must(r.Accept(t.Context(), r.core.records, 1, true))
		r.renew()
		r.produce(`{"cancel":"a"}`)
		c.expect()
		r.expect("a cancelled")
	})
}

func TestExpiredCommandsDoNotFillTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		r := start(t, fs, &core{}, "")
		r.produce(slices.Repeat([]string{`{"ttl":5}`}, 4)...)
		r.stop()
		time.Sleep(time.Minute)
		r = start(t, fs, r.core, "")
		c := r.connect(Acknowledged)
		r.produce(append(slices.Repeat([]string{`{"expires":"1999-01-01T00:00:00Z"}`}, 150), `{"id":"valid"}`)...)
		c.expect("valid")
		if got := r.stateCounter(devicemsg.Expired).Get(); got != 154 {
			t.Errorf("%d commands expired, want 154", got)
		}
	})
}

func TestRefusalsAndDuplicates(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.produce(`{"id":"a","topic":"t"}`, `{"id":"a","topic":"t"}`, `{"id":"a","payload":1}`, `on`,
			`{"id":"b"}`, `{"id":"c"}`, `{"id":"d"}`, `{"id":"full"}`)
		r.expect("946684800000-2 refused", "946684800000-3 refused", "full refused",
			"a at-gateway", "b at-gateway", "c at-gateway", "d at-gateway")
		if reason := r.core.statuses[2].Reason; !strings.HasPrefix(reason, "the device already has 4 unfinished") {
			t.Errorf("the reason is %q", reason)
		}
		r.produce(`{"cancel":"b"}`, `{"cancel":"c"}`, `{"cancel":"d"}`)
		r.connect(NotPermitted).Close()
		r.produce(`{"id":"full"}`)
		r.expect("b cancelled", "c cancelled", "d cancelled", "a refused", "full at-gateway")
	})
}

func TestOnlyTheRecipientMayAnswer(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.connect(Acknowledged)
		r.produce(`{"id":"sent"}`, `{"id":"waiting"}`)
		for _, a := range []Answer{
			{ID: "sent", Device: "other", User: "other"}, {ID: "sent"}, {ID: "waiting", Device: "d", User: "u"},
		} {
			if a.State = devicemsg.Succeeded; !errors.Is(r.Answer(a), ErrNoCommand) {
				t.Errorf("%+v was accepted", a)
			}
		}
	})
}

func TestHandler(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.Handle("d", func(_ context.Context, c devicemsg.Command) ([]byte, error) {
			return nil, map[string]error{
				"b": fmt.Errorf("%w: writes are off", ErrRefused), "c": ErrNoAnswer, "d": errors.New("exception 2"),
			}[c.ID]
		})
		impostor := r.connect(Acknowledged)
		r.produce(`{"id":"a"}`, `{"id":"b"}`, `{"id":"c"}`, `{"id":"d"}`)
		r.expect("a at-gateway", "b at-gateway", "c at-gateway", "d at-gateway",
			"a succeeded", "b refused", "c unknown", "d failed")
		impostor.expect()
	})
}

func TestRestartHoldsCommandsUntilTheClockIsVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		r := start(t, fs, &core{}, "")
		r.produce(`{"id":"short","ttl":5}`, `{"id":"long"}`)
		r = start(t, fs.CrashClone(nil), r.core, "")
		c := r.connect(Acknowledged)
		r.fetch()
		time.Sleep(time.Minute)
		c.expect()
		if held := r.status().Held; held != "the clock has not been verified against the core" {
			t.Errorf("held because %q", held)
		}
		r.o.Clock.Observe(time.Now(), time.Now())
		c.expect("long")
	})
}

func TestWallClockStepHoldsCommands(t *testing.T) {
	for step, want := range map[time.Duration][]string{
		time.Hour:        {"long"}, // as after a suspension, which the monotonic clock does not count
		-time.Hour:       {"short", "long"},
		-2 * time.Second: {"short", "long"},
	} {
		inBubble(t, func(t *testing.T, r *rig) {
			r.produce(`{"id":"short","ttl":600}`, `{"id":"long","ttl":7200}`)
			r.wallStep.Store(int64(step))
			c := r.connect(Unacknowledged)
			time.Sleep(time.Minute)
			c.expect()
			if held := r.status().Held; held != "the clock has not been verified against the core" {
				t.Errorf("after a step of %v, held because %q", step, held)
			}
			r.o.Clock.Observe(time.Now().Add(max(0, step)), time.Now())
			time.Sleep(5 * time.Minute)
			c.expect(want...)
		})
	}
}

func TestAnswerThatNamesAnotherDeviceIsRejected(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.produce(`{"id":"a"}`)
		r.connect(Acknowledged).expect("a")
		a := Answer{ID: "a", Device: "other", User: "u", State: devicemsg.Succeeded, Exact: true}
		if err := r.Answer(a); !errors.Is(err, ErrNoCommand) {
			t.Fatalf("got %v, want %v", err, ErrNoCommand)
		}
		a.Device = "d"
		r.must(r.Answer(a))
	})
}

func TestCommandsEndWithTheirDevice(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		set := func(to Registration) {
			r.mu.Lock()
			r.o.Registration = func(string) Registration { return to }
			r.mu.Unlock()
			time.Sleep(2 * tickEvery)
		}
		r.produce(`{"id":"early"}`)
		set(Registration{Instance: "1"}) // a command may precede its device
		r.produce(`{"id":"a"}`)
		set(Registration{Unreadable: true})
		r.expect("early at-gateway", "a at-gateway")
		set(Registration{Instance: "2"})
		r.expect("a refused")
		r.connect(Acknowledged).expect("early")
		set(Registration{Revoked: true})
		r.produce(`{"id":"b"}`)
		r.expect("early unknown", "b refused")
	})
}

func TestWaitingCommandsSayWhy(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.produce(`{"id":"a","topic":"cmd/x"}`, `{"id":"b"}`)
		time.Sleep(time.Minute)
		r.expect("a at-gateway", "b at-gateway")
		r.connect(NotReady)
		time.Sleep(time.Minute)
		r.expect("a at-gateway", "b at-gateway")
		if a, b := r.core.progress("a").Reason, r.core.progress("b").Reason; b != "waiting for the earlier command a" ||
			a != `the device is connected, but it is not ready or not subscribed to "cmd/x"` {
			t.Errorf("the reasons are %q and %q", a, b)
		}
	})
}

func TestStatesAreReportedAgainAfterARestore(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.produce(`{"id":"saved","ttl":1}`)
		backup := r.core.claim
		time.Sleep(time.Minute)
		r.produce(`{"id":"done"}`, `{"id":"open"}`)
		c := r.connect(Acknowledged)
		r.answer("done", devicemsg.Succeeded, "ok")
		r.collect()
		r.seen = len(r.core.statuses)
		r.Rewind("restored", backup.LastMs)
		r.sync()
		r.expect("done succeeded", "open at-gateway")
		c.expect("done", "open")
	})
}

func TestCopiesDoNotReplay(t *testing.T) {
	for _, kind := range []string{"disk image", "other machine", "no file"} {
		synctest.Test(t, func(t *testing.T) {
			fs := vfs.NewMem()
			r := start(t, fs, &core{}, "")
			r.produce(`{"id":"done"}`, `{"id":"sent"}`)
			image, machine := fs.CrashClone(nil), ""
			r.connect(Acknowledged)
			r.answer("done", devicemsg.Succeeded, "")
			r.produce(`{"id":"waiting"}`)
			switch r.stop(); kind {
			case "other machine":
				image, machine = fs, "other"
			case "no file":
				image = vfs.NewMem()
			}
			r = start(t, image, r.core, machine)
			c := r.connect(Acknowledged)
			r.produce(`{"id":"new"}`)
			c.expect("new")
			for id, want := range map[string]devicemsg.State{
				"done": devicemsg.Succeeded, "sent": devicemsg.Unknown, "waiting": devicemsg.Unknown,
			} {
				if got := r.core.progress(id); got.State != want {
					t.Errorf("%s: %s is %s, want %s", kind, id, got.State, want)
				}
			}
		})
	}
}

func TestRestoredTopicIsNotReplayed(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		c := r.connect(Unacknowledged)
		r.produce(`{"cancel":"nothing"}`, `{}`)
		// The restore shifts the offsets, and with them the default id.
		r.core.records = r.core.records[1:]
		r.core.records[0].Offset = 0
		r.Rewind("restored", 0)
		time.Sleep(time.Second)
		r.produce(`{"id":"new"}`)
		c.expect("946684800000-1", "new")
	})
}

func (c *core) progress(id string) (p devicemsg.Progress) {
	for _, s := range c.statuses {
		if s.ID == id {
			p.Add(s)
		}
	}
	return p
}

func TestNothingIsSentWhileTheDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewFault(vfs.NewMem())
		r := start(t, fs, &core{}, "")
		r.produce(`{"id":"a"}`)
		fs.SetHook(func(vfs.Op, string) error { return syscall.ENOSPC })
		c := r.connect(Acknowledged)
		time.Sleep(time.Minute)
		if c.expect(); !errors.Is(r.Sync(t.Context()), syscall.ENOSPC) {
			t.Error("Sync does not report the full disk")
		}
		fs.SetHook(nil)
		time.Sleep(3 * tickEvery)
		c.expect("a")
	})
}
