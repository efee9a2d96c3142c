package routes

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"sluice/core/admin"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/replica"
	"sluice/core/rest"
	"sluice/core/rest/api"
	"sluice/core/schema/registry"
)

// Node is the node that serves the API. Operations on nodes and shards are not Kafka requests, so it authorizes them.
type Node struct {
	Host *replica.Host
	// Authorize returns an error unless the caller may describe the cluster or, with alter, change it.
	Authorize func(who rest.Caller, alter bool) error
	// Describe returns the caller's identity and permissions.
	Describe func(who rest.Caller) (CallerInfo, error)
	// Principal returns the principal whose ACLs apply to a caller.
	Principal func(who rest.Caller) (string, error)
	Schemas   *registry.Registry // nil if the schema registry is off
}

// CallerInfo is the response of GET me.
type CallerInfo struct {
	User    string `json:"user"` // "" if authentication is not required
	Node    int32  `json:"node"`
	Cluster string `json:"cluster"`
	Version string `json:"version"`
	// Describe and Alter are the user's permissions on the cluster.
	Describe bool `json:"describe"`
	Alter    bool `json:"alter"`
	// Warnings are this node's security warnings, for users who may describe the cluster.
	Warnings []string `json:"warnings,omitempty"`
}

// clusterChange is an operation that is served both below api.Prefix and at /cluster/NAME.
type clusterChange struct {
	api  api.Route
	rest rest.Route
}

func clusterChanges(n Node) []clusterChange {
	h := n.Host
	return []clusterChange{
		newClusterChange(n, "drain", "Move all replicas off a node, or let it hold replicas again",
			func(ctx context.Context, b *admin.DrainBody) error { return h.Drain(ctx, meta.NodeID(b.Node), b.Off) }),
		newClusterChange(n, "remove", "Remove a node", func(ctx context.Context, b *admin.RemoveBody) error {
			return h.RemoveNode(ctx, meta.NodeID(b.Node), b.Force, b.LoseData)
		}),
		newClusterChange(n, "move", "Move the replicas of a shard", func(ctx context.Context, b *admin.MoveBody) error {
			return h.MoveShard(ctx, meta.ShardID(b.Shard), admin.NodeIDs(b.To))
		}),
		newClusterChange(n, "recover", "Recreate a shard that has lost all replicas (loses data)",
			func(ctx context.Context, b *admin.RecoverBody) error {
				return h.RecoverShard(ctx, meta.ShardID(b.Shard), b.LoseCopy)
			}),
		newClusterChange(n, "balance", "Balance replicas and leaders",
			func(ctx context.Context, _ *struct{}) error { return h.Balance(ctx) }),
		newClusterChange(n, "finalize", "Finalize an upgrade",
			func(ctx context.Context, _ *struct{}) error { return h.Finalize(ctx) }),
	}
}

func newClusterChange[B any](n Node, name, summary string, do func(context.Context, *B) error) clusterChange {
	return clusterChange{
		api: api.Change("POST", "cluster/"+name, summary, func(ctx context.Context, c *api.Call, b *B) (changedItem, error) {
			if err := n.Authorize(c.Who, true); err != nil {
				return changedItem{}, err
			}
			return changedItem{name}, withStatus(do(ctx, b))
		}),
		rest: rest.Route{Post: func(ctx context.Context, raw []byte) (any, error) {
			var body B
			if err := decodeStrictly(raw, &body); err != nil {
				return nil, err
			}
			return nil, withStatus(do(ctx, &body))
		}},
	}
}

func decodeStrictly(raw []byte, body any) error {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(body); err != nil {
		return api.BodyError(err)
	}
	return nil
}

// withStatus gives a change that the cluster rejected its HTTP status.
func withStatus(err error) error {
	rejected, ok := errors.AsType[*kcode.Refusal](err)
	switch {
	case !ok:
		return err
	case rejected.Code == kcode.RequestTimedOut:
		return api.Refuse(http.StatusGatewayTimeout, "%s", rejected.Message)
	}
	return api.Refuse(http.StatusConflict, "%s", rejected.Message)
}

// Cluster returns /cluster and the routes below it, which `sluice cluster` uses. The server's guard authorizes them.
func Cluster(host *replica.Host) map[string]rest.Route {
	out := map[string]rest.Route{
		"/cluster":       {Get: func(ctx context.Context) (any, error) { return host.Overview(ctx), nil }},
		"/cluster/links": {Get: func(ctx context.Context) (any, error) { return host.Links(ctx), nil }},
		"/cluster/verify": {Post: func(ctx context.Context, raw []byte) (any, error) {
			var body replica.TierVerification
			if err := decodeStrictly(raw, &body); err != nil {
				return nil, err
			}
			found, err := host.VerifyTier(ctx, body)
			return found, withStatus(err)
		}},
	}
	for _, c := range clusterChanges(Node{Host: host}) {
		out["/"+c.api.Path] = c.rest
	}
	return out
}

func clusterRoutes(n Node) []api.Route {
	out := []api.Route{
		api.Get("me", "Show the authenticated user and the node that responds",
			func(_ context.Context, c *api.Call) (CallerInfo, error) { return n.Describe(c.Who) }),
		api.Get("cluster", "Show nodes, shards and the progress of replica moves",
			func(ctx context.Context, c *api.Call) (*replica.Overview, error) {
				if err := n.Authorize(c.Who, false); err != nil {
					return nil, err
				}
				return n.Host.Overview(ctx), nil
			}),
		get("disks", "Show the disk usage of the nodes",
			func(ctx context.Context, c call) (admin.DiskList, error) { return c.admin.ListDisks(ctx) }),
		get("moves", "List partition reassignments in progress", listMoves, api.Paged...),
	}
	for _, c := range clusterChanges(n) {
		out = append(out, c.api)
	}
	return out
}

type movePage struct {
	Moves []admin.PartitionMove `json:"moves"`
	Total int                   `json:"total"`
}

func listMoves(ctx context.Context, c call) (out movePage, err error) {
	list, err := c.admin.ListMoves(ctx)
	out.Moves, out.Total = api.Page(c.Call, list, func(m admin.PartitionMove) string { return m.Topic })
	return out, err
}
