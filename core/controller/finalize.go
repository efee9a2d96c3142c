package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

// finalizeRequest asks for the cluster to get a level.
type finalizeRequest struct {
	Level meta.Level `cbor:"1,keyasint"`
}

// Finalize ends an upgrade: from then on the nodes write formats that the release before cannot read. It is refused with the reason while a registered node
// is not ready, a dead one too, for it could not come back with that release.
func (c *Controller) Finalize(ctx context.Context) error {
	if c.Image().Level() >= c.level {
		return nil
	}
	// Asked here first: a leader that still runs the release before does not know the command.
	if refused := c.notReady(ctx, c.level); refused != nil {
		return refused
	}
	return OneError(c.Submit(ctx, &finalizeRequest{Level: c.level}))
}

func (x *execution) finalize(ctx context.Context, q *finalizeRequest) (meta.Result, error) {
	if q.Level > x.c.level {
		return meta.Result{Err: kcode.Refuse(kcode.UnsupportedVersion,
			"Node %d is the metadata leader and supports formats only up to level %d. Upgrade it first.",
			x.c.Self(), x.c.level)}, nil
	}
	if refused := x.c.notReady(ctx, q.Level); refused != nil {
		return meta.Result{Err: refused}, nil
	}
	res, err := x.commit(ctx, &meta.SetLevel{Level: q.Level})
	if err == nil && res.Err == nil {
		x.c.log.Info("upgrade finalized; earlier releases can no longer open this cluster's data", "level", q.Level)
	}
	return res, err
}

// notReady says which registered nodes cannot read a level, nil when all can.
func (c *Controller) notReady(ctx context.Context, level meta.Level) *kcode.Refusal {
	nodes := c.Image().Nodes()
	why := make([]string, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		if n.ID != c.Self() {
			wg.Go(func() { why[i] = c.whyNotReady(ctx, n, level) })
		}
	}
	wg.Wait()
	why = slices.DeleteFunc(why, func(text string) bool { return text == "" })
	if len(why) == 0 {
		return nil
	}
	return kcode.Refuse(kcode.UnsupportedVersion, "The upgrade cannot be finalized yet. %s", strings.Join(why, " "))
}

func (c *Controller) whyNotReady(ctx context.Context, n meta.Node, level meta.Level) string {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	var pong pingAnswer
	switch err := c.peers.Call(ctx, n.ID, "ping", nil, &pong); {
	case err != nil, pong.Server != n.Server():
		return fmt.Sprintf("Node %d is not responding: start it with the new release, or remove it from the cluster.", n.ID)
	case pong.Level < level:
		return fmt.Sprintf("Node %d runs an older release: upgrade it.", n.ID)
	}
	return ""
}

// errNotFinalised refuses a command that the cluster's level does not allow.
func errNotFinalised(need meta.Level, image *meta.Image) *kcode.Refusal {
	return kcode.Refuse(kcode.UnsupportedVersion,
		"This operation requires data format level %d, but the cluster is at level %d. Run `sluice cluster finalize` when "+
			"all nodes run the new release.", need, image.Level())
}
