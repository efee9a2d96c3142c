package broker

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/acl"
	"sluice/core/vfs"
)

func TestDeleteACLsOnNodeWithStaleMetadata(t *testing.T) {
	t.Parallel()
	c := startClusterWith(t, 3, func(n *testNode) { n.fs = vfs.NewFault(n.fs) })
	follower := c.nodes[slices.IndexFunc(c.nodes, func(n *testNode) bool {
		leader, _ := n.ctl.Leader()
		return leader != n.id
	})]
	other := c.nodes[int(follower.id)%len(c.nodes)]

	// The follower cannot apply the ACL while its disk is stalled.
	stalled := make(chan struct{})
	resume := sync.OnceFunc(func() { close(stalled) })
	defer resume()
	follower.fs.(*vfs.Fault).SetHook(func(op vfs.Op, _ string) error {
		if op == vfs.OpWrite || op == vfs.OpSync {
			<-stalled
		}
		return nil
	})
	create := kmsg.NewPtrCreateACLsRequest()
	create.Version = 3
	create.Creations = append(create.Creations, creation(onTopic, isNamed, "orders", "User:alice", kmsg.ACLOperationRead))
	dialRaw(t, other.kafka).send(create)
	all := acl.Filter{
		Kind: onTopic, Pattern: isNamed, Operation: kmsg.ACLOperationAny, Permission: kmsg.ACLPermissionTypeAny,
	}
	c.await("the ACL is committed", func() bool { return len(all.Find(other.ctl.Image())) == 1 })

	req := kmsg.NewPtrDeleteACLsRequest()
	req.Version, req.Filters = 3, []kmsg.DeleteACLsRequestFilter{{
		ResourceType: all.Kind, ResourcePatternType: all.Pattern, Operation: all.Operation, PermissionType: all.Permission,
	}}
	conn := dialRaw(t, follower.kafka)
	defer time.AfterFunc(200*time.Millisecond, resume).Stop() // any delay gives the same result
	got := ask[*kmsg.DeleteACLsResponse](conn, req).Results[0]
	if got.ErrorCode != 0 || len(got.MatchingACLs) != 1 || got.MatchingACLs[0].ErrorCode != 0 {
		t.Fatalf("got %+v, want one deleted ACL", got)
	}
	c.await("the ACL is deleted", func() bool { return len(all.Find(other.ctl.Image())) == 0 })
}
