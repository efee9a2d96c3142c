package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice/bridge/internal/iceberg"
)

const (
	heartbeatInterval = time.Minute
	// memberTimeout is how long after its last heartbeat a bridge loses its partitions. Queries do not depend on it,
	// because every bridge buffers all uncommitted readings.
	memberTimeout = 3 * heartbeatInterval
)

// Ownership only divides the work. Commits check their own preconditions, so bridges may disagree about it.

func alive(heartbeat int64) bool { return time.Since(time.UnixMilli(heartbeat)).Abs() < memberTimeout }

// members returns the bridges that share the history, sorted.
func (a *Archive) members(s *state) []string {
	all := []string{a.o.Member}
	if s == nil || !a.shared() {
		return all
	}
	for name, heartbeat := range s.Members {
		if name != a.o.Member && alive(heartbeat) {
			all = append(all, name)
		}
	}
	slices.Sort(all)
	return all
}

// owns reports whether this bridge writes a partition, by rendezvous hashing.
func (a *Archive) owns(members []string, p partition) bool {
	if len(members) == 1 {
		return true
	}
	owner, highest := "", [sha256.Size]byte{}
	for _, name := range members {
		weight := sha256.Sum256(fmt.Appendf(nil, "%s/%d/%s", p.Topic, p.ID, name))
		if bytes.Compare(weight[:], highest[:]) > 0 {
			owner, highest = name, weight
		}
	}
	return owner == a.o.Member
}

// keeper returns the member that maintains the tables.
func (a *Archive) keeper(s *state) string {
	members := a.members(s)
	if slices.Contains(members, s.Rebuilder) {
		return s.Rebuilder
	}
	return members[0]
}

// heartbeat reads the commits of other bridges, and renews this one's membership.
func (a *Archive) heartbeat(ctx context.Context) error {
	if !a.shared() {
		return nil
	}
	err := a.update(ctx, func(_ *iceberg.Tx, s *state) error {
		if s.Version == 0 {
			return errOutdated
		}
		if time.Since(time.UnixMilli(s.Members[a.o.Member])).Abs() >= heartbeatInterval {
			s.Members[a.o.Member] = time.Now().UnixMilli()
			maps.DeleteFunc(s.Members, func(_ string, heartbeat int64) bool { return !alive(heartbeat) })
		}
		return nil
	})
	if failure := a.sync(); err == nil {
		err = failure
	}
	if err != nil {
		return fmt.Errorf("update the history in %s: %w", a.store, err)
	}
	return nil
}

// leave gives this bridge's partitions to the others at once.
func (a *Archive) leave(ctx context.Context) error {
	if !a.shared() || a.restarting() {
		return nil
	}
	return a.update(ctx, func(_ *iceberg.Tx, s *state) error {
		delete(s.Members, a.o.Member)
		return nil
	})
}
