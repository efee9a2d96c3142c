package controller

import (
	"context"
	"slices"
	"time"

	"sluice/core/meta"
	"sluice/core/placement"
)

// unusedAfter is how long a shard is without partitions before it is removed: a topic that is deleted and made again needs it.
const unusedAfter = 10 * time.Minute

// removeUnused removes the shards that nothing has used for long. Each costs its members a log and heartbeats. The caller holds the lock of planning.
// An unused shard that blocks a drain is removed at once.
func (l *lead) removeUnused(ctx context.Context, blocked []placement.BlockedReplica) error {
	image := l.c.Image()
	if image.Level() < meta.LevelAddresses {
		return nil
	}
	since := make(map[meta.ShardID]time.Time)
	cmd := &meta.RemoveShards{}
	for _, s := range image.Shards() {
		if !image.Unused(s) {
			continue
		}
		since[s.ID] = time.Now()
		if before, ok := l.unused[s.ID]; ok {
			since[s.ID] = before
		}
		blocksDrain := slices.ContainsFunc(blocked, func(b placement.BlockedReplica) bool {
			n, _ := image.Node(b.Node)
			return b.Shard == s.ID && n.Draining
		})
		if blocksDrain || time.Since(since[s.ID]) >= l.c.o.UnusedAfter {
			cmd.Shards = append(cmd.Shards, s.ID)
		}
	}
	l.unused = since
	if len(cmd.Shards) == 0 {
		return nil
	}
	_, err := l.propose(ctx, meta.RequestID{}, cmd)
	if err == nil {
		l.c.log.Info("removed unused shards", "shards", cmd.Shards)
	}
	return err
}
