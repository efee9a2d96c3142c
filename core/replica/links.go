package replica

import (
	"context"
	"slices"
	"sync"
	"time"

	"sluice/core/meta"
)

// linkTimeout is how long a node waits for another one's response in a link test. It is twice the controller's timeout
// for a ping, so that a link which fails the test is too slow for the cluster too.
const linkTimeout = 2 * time.Second

// NodeLinks is the result of one node's attempts to reach each other node.
type NodeLinks struct {
	Node meta.NodeID `json:"node"`
	// Tested is false if the node did not return a result.
	Tested bool `json:"tested"`
	// Unreachable has the error for each node that did not respond.
	Unreachable map[meta.NodeID]string `json:"unreachable,omitempty"`
}

// Links has every node try to reach every other node, and returns the results by node.
func (h *Host) Links(ctx context.Context) []NodeLinks {
	ctx, cancel := context.WithTimeout(ctx, linkTimeout+overviewTimeout)
	defer cancel()
	nodes := append(h.others(), h.Self())
	slices.Sort(nodes)
	out := make([]NodeLinks, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		l := &out[i]
		l.Node = node
		wg.Go(func() {
			if node == h.Self() {
				l.Tested, l.Unreachable = true, h.unreachable(ctx)
				return
			}
			l.Tested = h.Peers().Call(ctx, node, "links", nil, &l.Unreachable) == nil
		})
	}
	wg.Wait()
	return out
}

func (h *Host) unreachable(ctx context.Context) map[meta.NodeID]string {
	ctx, cancel := context.WithTimeout(ctx, linkTimeout)
	defer cancel()
	out := make(map[meta.NodeID]string)
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, node := range h.others() {
		wg.Go(func() {
			if err := h.Peers().Call(ctx, node, "ping", nil, nil); err != nil {
				mu.Lock()
				defer mu.Unlock()
				out[node] = err.Error()
			}
		})
	}
	wg.Wait()
	return out
}
