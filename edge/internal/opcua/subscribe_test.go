package opcua

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gopcua/opcua/ua"

	"sluice/edge/internal/opcua/opcuatest"
)

func TestAcknowledgementFollowsTheSync(t *testing.T) {
	r := newRig(t, onePoint)
	r.linger = 200 * time.Millisecond // longer than the server takes to see an early acknowledgement
	r.open()
	var acknowledged atomic.Uint32
	r.server.SetFaults(opcuatest.Faults{Intercept: func(request ua.Request, response ua.Response) ua.Response {
		if p, ok := request.(*ua.PublishRequest); ok {
			for _, ack := range p.SubscriptionAcknowledgements { // message n has the n-th value
				if synced := len(r.values("a")); synced < int(ack.SequenceNumber) {
					t.Errorf("message %d is acknowledged with %d on disk", ack.SequenceNumber, synced)
				}
				acknowledged.Store(ack.SequenceNumber)
			}
		}
		return response
	}})
	r.run()
	for n := range uint32(3) {
		await(t, "the acknowledgement", func() bool { return acknowledged.Load() == n+1 })
		r.set(int32(n + 1))
	}
	r.awaitValues("a", "0", "1", "2", "3")
	await(t, "the last acknowledgement", func() bool { return acknowledged.Load() == 4 })
	_, _, kept := r.server.Counts()
	equal(t, kept, 0)
}

func TestRecovery(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(r *rig)
		gap       string
		want      []string
	}{
		"lost response":   {func(*rig) {}, "", []string{"0", "1", "2"}},
		"expired session": {func(r *rig) { r.server.ExpireSessions() }, "", []string{"0", "1", "2"}},
		"dropped message": {func(r *rig) { r.server.Forget(); r.set(2) }, causeMessage, []string{"0", "2"}},
		"server restart":  {func(r *rig) { r.set(2); r.server.Restart() }, causeSubscription, []string{"0", "2"}},
		"silent subscription": {
			func(r *rig) { r.server.SetFaults(opcuatest.Faults{Silent: true}); r.server.Forget(); r.set(2) },
			causeSubscription, []string{"0", "2"},
		},
	} {
		for _, crash := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/crash=%v", name, crash), func(t *testing.T) {
				r := newRig(t, onePoint+"\nconstant,ns=1;s=constant")
				if strings.HasPrefix(name, "silent") {
					r.config.Timeout = 2 * time.Second
				}
				r.server.Set("constant", true)
				r.running()
				lostAt := time.Now()
				r.loseResponse(func() {
					if c.meanwhile(r); crash {
						r.crash()
					}
				}, 1)
				if c.gap == "" {
					r.set(2)
				}
				if crash {
					r.start()
				}
				r.awaitValues("a", c.want...)
				r.expectGap(c.gap, lostAt)
				equal(t, r.values("constant"), []string{"true"})
				sessions, subscriptions, _ := r.server.Counts()
				equal(t, []int{sessions, subscriptions}, []int{1, 1})
			})
		}
	}
}

func TestCheckpointKeepsTheSubscriptionAndTheLastValues(t *testing.T) {
	r := newRig(t, onePoint)
	r.running()
	must(t, r.journal.Checkpoint(context.Background()))
	r.crash()
	r.set(1, 2)
	r.start()
	r.awaitValues("a", "0", "1", "2")
	r.expectGap("", time.Time{})
	must(t, r.journal.Checkpoint(context.Background()))
	r.crash()
	r.server.Restart()
	r.start()
	await(t, "the client is online", func() bool { return r.status().Online })
	r.set(3)
	r.awaitValues("a", "0", "1", "2", "3")
}

// After a restart, a server can give the ids of the old session and subscription to another client.
func TestIdsOfARestartedServerAreNotTrusted(t *testing.T) {
	r := newRig(t, onePoint)
	r.running()
	r.crash()
	r.server.Restart()
	r.server.Set("b", int32(7))
	other := &rig{t: t, server: r.server, config: r.config}
	other.prepare("name,node\na,ns=1;s=b")
	other.start()
	other.awaitValues("a", "7")
	other.stop()
	r.server.Set("b", int32(8))
	r.set(1)
	r.start()
	r.awaitValues("a", "0", "1")
}

func TestQueueOverflowIsAGap(t *testing.T) {
	for size, want := range map[uint32][]string{1: {"0", "4"}, 2: {"0", "3", "4"}} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			r := newRig(t, onePoint)
			r.server.SetFaults(opcuatest.Faults{QueueMax: size})
			r.running()
			r.crash()
			lostAt := time.Now()
			r.set(1, 2, 3, 4)
			r.start()
			r.awaitValues("a", want...)
			r.expectGap(causeOverflow, lostAt)
			equal(t, r.status().QueueSize, size)
		})
	}
}

// asyncua drops the oldest values of a full queue without a flag.
func TestFullQueueAfterAnOutageIsAGap(t *testing.T) {
	for cause, size := range map[string]uint32{causeOverflow: 3, "": 5} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			r := newRig(t, onePoint)
			r.server.SetFaults(opcuatest.Faults{QueueMax: size, NoOverflowFlag: true})
			r.running()
			r.crash()
			lostAt := time.Now()
			r.set(1, 2, 3, 4)
			r.start()
			await(t, "a is 4", func() bool { return slices.Contains(r.values("a"), "4") })
			r.expectGap(cause, lostAt)
		})
	}
}

// A large message takes several entries, and the power can fail between them.
func TestPartlyStoredMessageIsCompletedOnce(t *testing.T) {
	r := newRig(t, onePoint)
	var want []string
	changes := &ua.DataChangeNotification{}
	for n := range entryReadingsMax + 10 {
		want = append(want, fmt.Sprint(n))
		changes.MonitoredItems = append(changes.MonitoredItems,
			&ua.MonitoredItemNotification{ClientHandle: 1, Value: &ua.DataValue{Value: ua.MustVariant(int32(n))}})
	}
	m := &ua.NotificationMessage{
		SequenceNumber: 1, NotificationData: []*ua.ExtensionObject{ua.NewExtensionObject(changes)},
	}
	for lastHandle, stored := range []int{entryReadingsMax, len(want)} { // an invalid handle interrupts the first try
		changes.MonitoredItems[len(want)-1].ClientHandle = uint32(lastHandle)
		r.open()
		device := r.client.devices[0]
		r.client.devices = nil // the test delivers the message
		r.run()
		c := &collector{device: device, conn: &session{}, now: time.Now()}
		c.load()
		c.attach()
		equal(t, c.store(t.Context(), &c.subs[0], m, true) == nil, stored == len(want))
		must(t, c.sync(t.Context()))
		equal(t, r.values("a"), want[:stored])
		r.crash()
	}
}

func TestRejectedPointIsRetriedAndSparesTheOthers(t *testing.T) {
	r := newRig(t, onePoint+"\nlate,ns=1;s=late\nforeign,nsu=urn:other;s=a")
	r.config.Heartbeat = time.Second
	r.server.SetFaults(opcuatest.Faults{BatchMax: 2})
	r.start()
	await(t, "the client is online", r.present.Load)
	equal(t, r.client.Alarms(), []string{"OPC UA server plc rejects 2 of its points; " +
		"test the list with `sluice-edge opcua read`, or set poll: true"})
	equal(t, r.status().BadPoint, "foreign: BadNodeIdUnknown")
	r.server.Set("late", 1.5)
	await(t, "the point is monitored", func() bool { return r.status().RejectedPoints == 1 })
	await(t, "its value is stored", func() bool { return slices.Contains(r.values("late"), "1.5") })
	equal(t, slices.Compact(r.values("late")), []string{"badNodeIdUnknown", "1.5"})
	equal(t, r.status().BadPoints, 1)
}

func TestServerWithoutSpareItemsIsAnAlarm(t *testing.T) {
	r := newRig(t, onePoint)
	r.open()
	r.server.SetFaults(opcuatest.Faults{Intercept: func(request ua.Request, response ua.Response) ua.Response {
		if _, ok := request.(*ua.CreateMonitoredItemsRequest); ok {
			return opcuatest.Fault(ua.StatusBadTooManyMonitoredItems)
		}
		return response
	}})
	r.run()
	await(t, "there is an alarm", func() bool { return len(r.client.Alarms()) > 0 })
	equal(t, []any{r.status().RejectedPoints, r.status().Error}, []any{1, ""})
}

func TestUnchangedValueHasHeartbeats(t *testing.T) {
	for _, poll := range []bool{false, true} {
		t.Run(fmt.Sprint("poll=", poll), func(t *testing.T) {
			r := newRig(t, onePoint)
			r.config.Heartbeat, r.config.Interval, r.config.Poll = time.Second, 100*time.Millisecond, poll
			r.start()
			await(t, "two heartbeats", func() bool { return len(r.readings("a")) >= 3 })
			all := r.readings("a")
			if d := all[2].Time - all[1].Time; d < 800 || all[2].Interval != 1100 {
				t.Errorf("heartbeats are %d ms apart, with the interval %d", d, all[2].Interval)
			}
		})
	}
}

func TestWrongClockIsAnAlarmUnlessCorrected(t *testing.T) {
	for correct, ahead := range map[bool]time.Duration{false: -24 * time.Hour, true: 0} {
		t.Run(fmt.Sprint(correct), func(t *testing.T) {
			r := newRig(t, onePoint)
			r.config.CorrectClock = correct
			r.server.SetFaults(opcuatest.Faults{Clock: -24 * time.Hour})
			r.set(0)
			r.running()
			equal(t, time.Until(r.readings("a")[0].At()).Round(time.Hour), ahead)
			equal(t, len(r.client.Alarms()) == 0, correct)
		})
	}
}

func TestSequenceNumbersWrapToOne(t *testing.T) {
	equal(t, successor(math.MaxUint32), 1)
	equal(t, []bool{precedes(math.MaxUint32, 1), precedes(1, math.MaxUint32), precedes(1, 1)},
		[]bool{true, false, false})
}

func FuzzApplyNote(f *testing.F) {
	d := &device{config: Server{Name: "plc"}, memory: memory{marks: map[uint64]mark{}}}
	f.Add(d.named(state{Subscription: 1}.note()))
	f.Add(d.named(appendMark(position{1, 2, 3}.note(), 4, 5)))
	f.Fuzz(func(_ *testing.T, note []byte) { _ = ledger{&Client{devices: []*device{d}}}.Apply(note) })
}
