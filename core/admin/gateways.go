package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Gateway is the last report of a gateway. Its other fields belong to the implementation of Fleet.
type Gateway interface {
	Key() string    // name/id
	Health() string // alarm, silent or ok
}

// Fleet reads and deletes the reports of gateways. The core does not know their format, so the caller supplies it.
type Fleet[G Gateway] interface {
	// List returns all gateways, sorted by key. The list is empty if none has reported.
	List(ctx context.Context, kafka *kgo.Client) ([]G, error)
	// Forget deletes the report with the given key.
	Forget(ctx context.Context, kafka *kgo.Client, key string) error
}

// ListGateways returns all gateways, sorted by key or, with byHealth, those that need attention first.
func ListGateways[G Gateway](ctx context.Context, c *Client, fleet Fleet[G], byHealth bool) ([]G, error) {
	list, err := fleet.List(ctx, c.kafka)
	if byHealth {
		rank := func(g G) int { return slices.Index([]string{"alarm", "silent", "ok"}, g.Health()) }
		slices.SortStableFunc(list, func(a, b G) int { return cmp.Compare(rank(a), rank(b)) })
	}
	return list, err
}

// DescribeGateway returns the gateway with the given key, or a NotFoundError.
func DescribeGateway[G Gateway](ctx context.Context, c *Client, fleet Fleet[G], key string) (out G, err error) {
	list, err := fleet.List(ctx, c.kafka)
	if err != nil {
		return out, err
	}
	if i := slices.IndexFunc(list, func(g G) bool { return g.Key() == key }); i >= 0 {
		return list[i], nil
	}
	return out, NotFoundError(fmt.Sprintf("gateway %q has not reported its status to the cluster", key))
}

// ForgetGateway removes a gateway from the list. It reappears if it reports again.
func ForgetGateway[G Gateway](ctx context.Context, c *Client, fleet Fleet[G], key string) error {
	if _, err := DescribeGateway(ctx, c, fleet, key); err != nil {
		return err
	}
	return fleet.Forget(ctx, c.kafka, key)
}
