package uplink

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/vfs"
)

func TestBlockedPartitionFindsItsNewLeader(t *testing.T) {
	fs, c := vfs.NewMem(), cluster3(t)
	b := newBuffer(t, fs)
	fault := c.Fault(kfake.Fault{
		Keys: []kmsg.Key{kmsg.Produce}, Topic: "blocked", Err: kerr.TopicAuthorizationFailed, Count: -1,
	})
	u := start(t, b, fs, c, func(o *Options) { o.asidePatience = 100 * time.Millisecond })
	const n = 4 * openRoundsMax
	for i := range n {
		b.add(series("blocked", 1, i, i+1)...)
		b.add(series("mqtt", 1, i, i+1)...)
	}
	b.until(u.Uplink)
	eventually(t, u.Uplink, func(s Status) bool { return len(s.Blocked) == 1 })

	for _, p := range c.PartitionInfos("blocked") {
		if err := c.MoveTopicPartition("blocked", p.Partition, 1-p.Leader); err != nil {
			t.Fatal(err)
		}
	}
	fault.Remove()
	eventually(t, u.Uplink, func(s Status) bool { return len(s.Blocked) == 0 })
	wantSeries(t, read(t, c, "blocked", n), 1, n)
}
