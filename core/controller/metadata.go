package controller

import (
	"context"
	"errors"
	"fmt"

	"sluice/core/meta"
	"sluice/core/shard"
	"sluice/core/wait"
)

// openMetadata opens this node's replica of the metadata at the start. A damaged one begins anew if there are other nodes;
// until one of them leads, it waits.
func (c *Controller) openMetadata(ctx context.Context) error {
	for {
		g, err := c.groups.Open(meta.MetadataShard, c.machine)
		if err == nil {
			c.metadata.Store(g)
			c.recoveries.Done(meta.MetadataShard)
			return nil
		}
		if cause := c.machine.Err(); errors.Is(cause, meta.ErrNewer) { // Raft does not pass it on
			return fmt.Errorf("open the metadata raft group: %w", cause)
		}
		if !errors.Is(err, shard.ErrDamaged) {
			return fmt.Errorf("open the metadata raft group: %w", err)
		}
		if len(c.othersOf(meta.MetadataShard)) == 0 {
			return fmt.Errorf(
				"open the metadata raft group: %w: this cluster has no other node from which to repair the metadata; "+
					"keep %s and restore from a backup", err, c.o.DataDir)
		}
		c.recoveries.Failed(meta.MetadataShard, err, true, RecoveryWait)
		c.log.Error("local metadata replica is corrupt and will be rebuilt", "err", err)
		c.machine.rewind()
		if !c.Renew(ctx, meta.MetadataShard, func() bool { return true }) {
			return nil // ctx has ended
		}
	}
}

// reopenMetadata brings this node's replica of the metadata back after it has stopped. The image stays as it was meanwhile.
func (c *Controller) reopenMetadata(ctx context.Context, cause error) error {
	c.log.Error("local metadata replica stopped and will be reopened", "err", cause)
	if errors.Is(cause, shard.ErrContradicts) {
		c.machine.distrust()
	}
	first, backoff := FirstWait(c.Metadata()), wait.Backoff(0)
	for ctx.Err() == nil {
		delay := backoff.Next(first, recoveryWaitMax)
		c.recoveries.Failed(meta.MetadataShard, cause, true, delay)
		c.groups.Stop(meta.MetadataShard)
		wait.Sleep(ctx, delay)
		for !c.replicas.HasSpace(cause) && ctx.Err() == nil {
			if !c.recoveries.Postpone(meta.MetadataShard) {
				c.replicas.UseSpare()
				break
			}
			wait.Sleep(ctx, RecoveryWait)
		}
		c.machine.rewind()
		if cause = c.openMetadata(ctx); cause == nil {
			if ctx.Err() == nil {
				c.log.Info("local metadata replica reopened")
			}
			return nil
		}
		if errors.Is(cause, shard.ErrDamaged) || errors.Is(cause, shard.ErrClosed) {
			return cause
		}
	}
	return nil
}

// watchMetadata opens this node's replica of the metadata again when it has stopped, and ends the node when it was removed.
func (c *Controller) watchMetadata(ctx context.Context) error {
	for {
		g := c.Metadata()
		tick, changed := c.tick.Wait(), g.Changed()
		if err := g.Err(); err != nil && ctx.Err() == nil {
			if err := c.reopenMetadata(ctx, err); err != nil {
				return err
			}
			continue
		}
		if c.Image().Unregistered(c.Server()) {
			return ErrRemoved
		}
		if c.machine.distrusted() {
			c.trustLeader(ctx)
		}
		select {
		case <-c.removed:
			return ErrRemoved
		case <-g.Failed():
		case <-changed:
		case <-tick:
		case <-ctx.Done():
			return nil
		}
	}
}

// trustLeader publishes images again from where the leader is.
func (c *Controller) trustLeader(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	if index, err := c.readIndex(ctx); err == nil {
		c.machine.trust(index)
	}
}
