package replica

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"time"

	"sluice/core/meta"
	"sluice/core/partition"
)

// slowStart is how long a starting node waits for the metadata before it acts so that its shards work without it. It
// is longer than the first election after a power loss, so an ordinary start never gets that far.
const slowStart = 5 * time.Second

// isStarting reports whether this node has not yet registered and caught up with the metadata. Until then it accepts
// no clients.
func (h *Host) isStarting() bool {
	select {
	case <-h.Ready():
		return false
	default:
		return true
	}
}

// unlistedShards returns a placeholder for each replica on disk whose shard is missing from the image. After a crash
// the image is that of the last checkpoint until the controller is reached, and newer shards may need this node's vote
// meanwhile. A placeholder has no founders, so nothing is bootstrapped or discarded because of it.
func (h *Host) unlistedShards(image *meta.Image) []*meta.Shard {
	waiting := h.startIsSlow && !h.isCurrent()
	var out []*meta.Shard
	for _, id := range slices.Sorted(maps.Keys(h.onDisk)) {
		// A replica that has failed is due for a retry until it is opened or removed.
		if id != meta.MetadataShard && image.Shard(id) == nil && (waiting || h.Recoveries().Cause(id) != nil) {
			out = append(out, &meta.Shard{ID: id})
		}
	}
	return out
}

// unknownPeers stands for the other members of such a shard. A replica without peers would conclude that it is the only
// one, and give up the segments that it lacks.
var unknownPeers = []partition.Peer{{Name: "unknown", Dial: func(context.Context) (net.Conn, error) {
	return nil, errors.New("this node's metadata does not list the shard's replicas yet")
}}}

// leadsWhileStarting reports whether this replica has led for slowStart on a node that accepts no clients. Nothing else
// would replace it: the node may still answer the controller's pings, and without writes a hung disk goes unnoticed.
func (r *replica) leadsWhileStarting() bool {
	return r.h.isStarting() && r.hasLedFor(slowStart)
}

// leadsWithoutMetadata reports whether this replica has led for slowStart on a node whose metadata replica has failed.
// Such a leader creates no partitions and completes no moves, and nothing replaces it while its shard has no writes.
func (r *replica) leadsWithoutMetadata() bool {
	return r.hasLedFor(slowStart) && r.h.Recoveries().Cause(meta.MetadataShard) != nil
}

func (r *replica) hasLedFor(d time.Duration) bool {
	return !r.servingSince.IsZero() && time.Since(r.servingSince) >= d
}
