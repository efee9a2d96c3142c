package replica

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"sluice/core/internal/memnet"
	"sluice/core/partition"
)

func TestCorruptCheckpointOfAnOnlyReplica(t *testing.T) {
	const longLog, shortLog = 0, 4 << 10
	both := []string{"checkpoint", "checkpoint.copy.tmp"}
	for name, c := range map[string]struct {
		checkpointBytes int64
		corrupt         []string
		served          bool
	}{
		"its copy is intact": {shortLog, both[:1], true},
		"the log is whole":   {longLog, both, true},
		"nothing is left":    {shortLog, both, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o, network := options(1), new(memnet.Network)
				o.OpenListener, o.Dial, o.CheckpointBytes = network.Listen, network.Dial, c.checkpointBytes
				m := start(t, o)
				id := createOn(t, []*member{m}, 1)
				key := partition.Key{Topic: m.Image().Topic("t").ID}
				fill(t, []*member{m}, "t", 100)
				m.stop()
				for _, file := range c.corrupt {
					flipByte(t, o.FS, fmt.Sprintf("/data/shards/%d/%s", id, file), 50)
				}
				m = m.restart()
				if !c.served {
					m.eventually("a failed health check", func() bool { return m.Health() != nil })
					if err := m.Health(); !strings.Contains(err.Error(), "corrupt replica") {
						t.Errorf("the health check does not name the cause: %v", err)
					}
					return
				}
				m.eventually("all records", func() bool {
					return m.servingTerm(id) > 0 && m.replica(id).set.Whole() && m.end(key) == 100
				})
			})
		})
	}
}
