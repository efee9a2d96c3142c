package shard

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// The library puts about half of these entries into a channel that it no longer reads after its shutdown.
func TestProposalsEndWhenRaftStops(t *testing.T) {
	simulated(t, func(t *testing.T) error {
		g := newCluster(t, 1, nil).leader().group
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		g.cur.Load().stop()
		for i := range 64 {
			held, err := g.queue.acquire(ctx, FlowNone, 1)
			if err != nil {
				return err
			}
			_, err = g.submit(ctx, held, func(r *raft.Raft) raft.Future { return r.Apply([]byte("a"), 0) }).Wait(ctx)
			if !errors.Is(err, ErrUnknown) || !errors.Is(err, raft.ErrRaftShutdown) {
				return fmt.Errorf("entry %d: got %w, want an unknown outcome because of the shutdown", i, err)
			}
		}
		return nil
	})
}
