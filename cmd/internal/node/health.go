package node

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"sluice/core/meta"
	"sluice/core/replica"
)

// health returns why the node cannot serve clients.
func (n *instance) health() error {
	select {
	case <-n.broker.Ready():
		return n.host.Health()
	default:
		if err := n.host.Alone(); err != nil {
			return fmt.Errorf("the node is starting: %w", err)
		}
		return errStarting
	}
}

// ready serves /readyz: the node is healthy and all its replicas are in sync. A rolling restart waits for it before the
// next node. It queries the other nodes, so it is meant for the time after a start. Later, use /healthz: a replica that
// lags for a moment is no reason to keep clients away from the node.
func (n *instance) ready(ctx context.Context) (any, error) {
	err := n.health()
	if err == nil {
		err = allInSync(n.host.Self(), n.host.Overview(ctx))
	}
	if err != nil {
		return nil, statusError{err, http.StatusServiceUnavailable}
	}
	return map[string]bool{"ready": true}, nil
}

// allInSync returns why a node's replicas are not all in sync. It ignores lost shards, which wait for an operator.
func allInSync(node meta.NodeID, o *replica.Overview) error {
	for _, s := range o.Shards {
		if s.Lost || !slices.Contains(s.Replicas, node) {
			continue
		}
		copying := slices.ContainsFunc(s.Copies, func(x replica.CopyOverview) bool { return x.Node == node })
		switch {
		case s.Leader == meta.NoNode:
			return fmt.Errorf("shard %d has no leader (a shard is a Raft group that replicates partitions)", s.ID)
		case copying || slices.Contains(s.Adding, node) || !slices.Contains(s.InSync, node):
			return fmt.Errorf("this node's replica of shard %d is not in sync with the shard's leader", s.ID)
		}
	}
	return nil
}
