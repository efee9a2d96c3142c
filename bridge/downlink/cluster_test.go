package downlink

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/devicemsg"
	"sluice/internal/testkit"
)

const commandTopic = "sluice.commands.depot"

// newLink returns a link that has only its connection to a fake cluster. It needs a synctest bubble.
func newLink(t *testing.T, partitions int32) (*Link, *testkit.Cluster) {
	fake := testkit.NewVirtualCluster(t, new(kfake.VirtualNetwork), kfake.SeedTopics(partitions, commandTopic))
	l := new(Link)
	if err := l.cluster.use(fake.ListenAddrs(), fake.Options()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.cluster.close)
	return l, fake
}

func TestTopicWithSeveralPartitionsIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := newLink(t, 2)
		_, err := l.cluster.topic(t.Context(), commandTopic)
		if !strings.Contains(fmt.Sprint(err), "has 2 partitions and must have 1") {
			t.Errorf("got %v", err)
		}
	})
}

// A restored disk keeps the topic's id, so only the records show that the log has changed.
func TestRollbackIsDetected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fake := newLink(t, 1)
		now := time.Now().UnixMilli()
		first := &kgo.Record{Topic: commandTopic, Timestamp: time.UnixMilli(now - 1)}
		second := &kgo.Record{Topic: commandTopic, Timestamp: time.UnixMilli(now)}
		if err := fake.Client().ProduceSync(t.Context(), first, second).FirstErr(); err != nil {
			t.Fatal(err)
		}
		commands, err := l.cluster.topic(t.Context(), commandTopic)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			name string
			read devicemsg.Position
			same bool
		}{
			{"nothing was read", devicemsg.Position{}, true},
			{"one command was read", devicemsg.Position{Next: 1, Last: 0, LastMs: now - 1}, true},
			{"both were read", devicemsg.Position{Next: 2, Last: 1, LastMs: now}, true},
			{"a command is gone", devicemsg.Position{Next: 3, Last: 2, LastMs: now}, false},
			{"a command was replaced", devicemsg.Position{Next: 2, Last: 1, LastMs: now - 1}, false},
			{"an aborted record is gone", devicemsg.Position{Next: 3, Last: 1, LastMs: now}, false},
			{"an aborted record was replaced", devicemsg.Position{Next: 2, Last: 0, LastMs: now - 1}, false},
		} {
			c.read.TopicID = commands.idText()
			same, err := l.hasHistory(t.Context(), commands, c.read)
			if err != nil || same != c.same {
				t.Errorf("%s: got %t, %v; want %t", c.name, same, err, c.same)
			}
		}
	})
}
