package command

import (
	"maps"
	"testing"
	"time"

	"sluice/core/devicemsg"
)

// confirm does the downlink's work for devices that have connected.
func (r *rig) confirm() {
	if token, _ := r.Arrivals(); token != 0 {
		r.Confirm(token, r.Position().TopicID, int64(len(r.core.records)))
	}
}

func TestRoamingDeviceReturnsBeforeTheCancellationIsRead(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.config.Roaming = true
		r.produce(`{"id":"unlock"}`, `{"id":"other"}`)
		r.core.records = append(r.core.records, // the gateway has lost its link
			devicemsg.Record{Offset: 2, Appended: time.Now(), Value: []byte(`{"cancel":"unlock"}`)})
		c := r.connect(Acknowledged)
		time.Sleep(time.Minute)
		c.expect()
		r.collect()
		if s := r.core.statuses[len(r.core.statuses)-1]; s.Reason != reasonUnconfirmed {
			t.Errorf("the last status is %+v", s)
		}
		r.confirm()
		c.expect()
		r.sync()
		time.Sleep(tickEvery)
		c.expect("other")

		again := r.connect(Acknowledged) // an attempt is not repeated without a confirmation either
		again.expect()
		r.confirm()
		again.expect("other")
	})
}

func TestRoamingDeviceWithoutWaitingCommandsNeedsNoConfirmation(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.config.Roaming = true
		c := r.connect(Acknowledged)
		if token, _ := r.Arrivals(); token != 0 {
			t.Error("the queue asks for a confirmation")
		}
		r.produce(`{"id":"a"}`)
		c.expect("a")
	})
}

func TestSilentDeviceBehindAHubDelaysOnlyItsOwnCommands(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		c := r.connect(Unacknowledged)
		r.produce(`{"id":"a1","topic":"hub/a/set","response_topic":"hub/a"}`, `{"id":"a2","topic":"hub/a/set"}`,
			`{"id":"b1","topic":"hub/b/set","response_topic":"hub/b"}`, `{"id":"ab","topic":"hub/ab/set"}`)
		c.expect("a1", "b1", "ab")
		r.Observe("d", "hub/b", []byte("ON"))
		r.produce(`{"id":"hub"}`, `{"id":"b2","topic":"hub/b/set"}`)
		c.expect("a1", "b1", "ab") // a command for the connection itself keeps its place
		time.Sleep(devicemsg.DefaultTimeout + tickEvery)
		c.expect("a1", "b1", "ab", "a2", "hub", "b2")
	})
}

func TestOtherResponseTopicsDelayAllCommands(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		c := r.connect(Unacknowledged)
		r.produce(`{"id":"a","topic":"cmnd/x/POWER","response_topic":"stat/x/RESULT"}`,
			`{"id":"b","topic":"cmnd/x/Dimmer"}`)
		c.expect("a")
		r.Observe("d", "stat/x/RESULT", []byte("ON"))
		c.expect("a", "b")
	})
}

func TestFailedResponses(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		c := r.connect(Unacknowledged)
		r.produce(`{"id":"a","topic":"hub/a/set","response_topic":"hub/a"}`,
			`{"id":"b","topic":"hub/b/set","response_topic":"hub/b"}`)
		c.expect("a", "b")
		r.Observe("d", "hub/bridge/logging", []byte(`{"level":"error","message":"Entity 'b' is unknown"}`))
		r.Observe("d", "hub/a", []byte(`{"state":"ON"}`))
		r.produce(`{"id":"c","topic":"cmnd/x/POWDER","response_topic":"stat/x/RESULT"}`)
		c.expect("a", "b", "c")
		r.Observe("d", "stat/x/RESULT", []byte(`{"Command":"Unknown"}`))
		r.collect()
		got := map[string]string{}
		for _, s := range r.core.statuses {
			got[s.ID] = string(s.State) + " " + s.Reason
		}
		want := map[string]string{
			"a": "succeeded ", "b": "failed Entity 'b' is unknown", "c": "failed the device responded: Command Unknown",
		}
		if !maps.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
