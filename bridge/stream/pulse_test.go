package stream

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"sluice/bridge/position"
)

func TestASlowProcessIsNotSuspended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pulse
		ctx, stop := context.WithCancel(t.Context())
		go p.run(ctx)
		turn := time.Now()
		time.Sleep(10 * sessionTimeout)
		if p.stoppedSince(turn) {
			t.Error("a long turn counts as a suspension")
		}
		stop() // as if the process stood still
		time.Sleep(sessionTimeout + time.Second)
		if !p.stoppedSince(turn) {
			t.Error("the suspension is not noticed")
		}
		if p.stoppedSince(time.Now()) {
			t.Error("the suspension also ends the next turn")
		}
	})
}

// A partition that seems stalled lets the time advance, and all devices with records in its backlog become silent.
func TestALongTurnIsNoStalledPartition(t *testing.T) {
	stream, err := Open(Options{Brokers: cluster(t)})
	must(t, err)
	defer stream.client.Close()
	s := source{s: stream, topic: "readings", positions: map[int32]*position.Position{}, merge: NewMerger()}
	defer s.close()
	_, err = s.connect(t.Context())
	must(t, err)
	s.asOf = time.Now().Add(-time.Minute) // the last poll, which has left a backlog
	s.merge.parts[0].end, s.merge.parts[0].came = 100, s.asOf
	if must(t, s.poll(t.Context())); s.merge.CaughtUp(s.asOf) {
		t.Error("the partition is not waited for")
	}
	if !s.merge.CaughtUp(s.asOf.Add(waitMax)) {
		t.Error("a stalled partition is waited for")
	}
}
