package broker

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/meta"
)

func TestRefusedInternalTopicIsLoggedOnceAMinute(t *testing.T) {
	var u unmadeTopics
	start := time.Now()
	for _, step := range []struct {
		topic string
		after time.Duration
		due   bool
	}{{meta.OffsetsTopic, 0, true}, {meta.OffsetsTopic, 59 * time.Second, false}, {meta.AuditTopic, 59 * time.Second, true}, {meta.OffsetsTopic, time.Minute, true}} {
		if u.due(step.topic, start.Add(step.after)) != step.due {
			t.Errorf("want %+v", step)
		}
	}
}

func TestInternalTopicWaiterKeepsItsDeadline(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := startCluster(t, 3)
		if err := errors.Join(c.nodes[1].stop(), c.nodes[2].stop()); err != nil {
			t.Fatal(err)
		}
		b := c.nodes[0].broker
		c.await("the controller to step down", func() bool { _, ok := b.ctl.Leader(); return !ok })
		go func() { _, _ = b.internalTopic(t.Context(), meta.OffsetsTopic) }() // waits for a majority
		synctest.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_, err := b.internalTopic(ctx, meta.SchemaTopic)
		if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || took != time.Second {
			t.Errorf("got %v after %v, want a timeout after 1s", err, took)
		}
	})
}
