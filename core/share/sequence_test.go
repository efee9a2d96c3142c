package share

import (
	"testing"
	"time"
)

func TestDelayedSaveIsIgnored(t *testing.T) {
	c, now := New(Config{}), time.Now()
	open := func(leader int32) OpenResponse {
		return c.Step(now, Open{Group: "g", LeaderEpoch: leader}).Answers[0].Response.(OpenResponse)
	}
	for _, step := range []struct {
		leader      int32
		sequence    uint64
		start, want int64
	}{{1, 7, 70, 70}, {1, 3, 30, 70}, {2, 1, 80, 80}, {2, 0, 90, 90}} {
		c.Step(now, Save{
			Group: "g", LeaderEpoch: step.leader, Epoch: open(step.leader).Epoch, Sequence: step.sequence,
			Position: Position{Start: step.start},
		})
		if got := open(step.leader).Position.Start; got != step.want {
			t.Errorf("after %+v the position is %d", step, got)
		}
	}
}
