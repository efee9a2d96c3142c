package broker

import (
	"testing"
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
