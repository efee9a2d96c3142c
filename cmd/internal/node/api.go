package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/cmd/internal/buildinfo"
	"sluice/core/admin"
	"sluice/core/broker"
	"sluice/core/rest"
	"sluice/core/rest/api"
	"sluice/core/rest/routes"
)

// api returns the API of a node.
func (n *instance) api() *api.API {
	node := routes.Node{Host: n.host, Authorize: n.authorizeCluster, Describe: n.describeCaller, Principal: n.principalOf}
	if n.schemas != nil {
		node.Schemas = n.schemas.registry
	}
	return api.New(api.Options{
		Routes: routes.All(node, reports{}),
		Dial:   n.dialAs, Seed: n.broker.RelayAddr(), Version: buildinfo.Version(), Hint: admin.KafkaHint,
	})
}

// statusError gives an error an HTTP status.
type statusError struct {
	error
	code int
}

func (e statusError) Status() int   { return e.code }
func (e statusError) Unwrap() error { return e.error }

func (n *instance) authorizeCluster(who rest.Caller, alter bool) (err error) {
	if who.Principal, err = n.principalOf(who); err != nil {
		return err
	}
	return n.allow(who, "HTTP", alter)
}

func (n *instance) describeCaller(who rest.Caller) (routes.CallerInfo, error) {
	principal, err := n.principalOf(who)
	if err != nil {
		return routes.CallerInfo{}, err
	}
	out := routes.CallerInfo{
		User: admin.UserName(who.Principal), Node: int32(n.host.Self()), Cluster: n.host.ClusterID(),
		Version:  buildinfo.Version(),
		Describe: n.broker.May(principal, who.Host, kmsg.ACLOperationDescribe),
		Alter:    n.broker.May(principal, who.Host, kmsg.ACLOperationAlter),
	}
	if out.Describe {
		out.Warnings = slices.Concat(n.broker.Warnings(), n.revocations.Alarms())
	}
	return out, nil
}

func hostOf(addr string) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return host
}

// errStarting is returned while this node's users and ACLs may be out of date.
var errStarting = statusError{
	errors.New("the node is starting: it has not caught up with the cluster's metadata"), http.StatusServiceUnavailable,
}

// principalOf returns the principal of a caller. It checks again whether authentication is required, because the guard
// may have decided that before the node had caught up.
func (n *instance) principalOf(who rest.Caller) (string, error) {
	select {
	case <-n.host.Ready():
	default:
		return "", errStarting
	}
	if who.Principal == "" && n.needsLogin() {
		return "", statusError{errors.New("authentication required"), http.StatusUnauthorized}
	}
	return cmp.Or(who.Principal, anonymous), nil
}

func (n *instance) dialAs(ctx context.Context, who rest.Caller, addr string) (net.Conn, error) {
	principal, err := n.principalOf(who)
	if err != nil {
		return nil, err
	}
	return n.broker.Dial(ctx, broker.Client{Principal: principal, Host: who.Host}, addr)
}
