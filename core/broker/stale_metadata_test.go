package broker

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/acl"
	"sluice/core/kafka/kcode"
	"sluice/core/vfs"
)

// stallFollower stalls the disk of a node that is not the controller, so that it applies no metadata until resume.
func stallFollower(c *testCluster) (follower, other *testNode, resume func()) {
	follower = c.nodes[slices.IndexFunc(c.nodes, func(n *testNode) bool {
		leader, _ := n.ctl.Leader()
		return leader != n.id
	})]
	return follower, c.nodes[int(follower.id)%len(c.nodes)], stallDisk(follower)
}

// stallDisk blocks all writes of a node until resume.
func stallDisk(n *testNode) (resume func()) {
	stalled := make(chan struct{})
	n.fs.(*vfs.Fault).SetHook(func(op vfs.Op, _ string) error {
		if op == vfs.OpWrite || op == vfs.OpSync {
			<-stalled
		}
		return nil
	})
	return sync.OnceFunc(func() { close(stalled) })
}

func TestAppendConfigOnNodeWithStaleMetadata(t *testing.T) {
	t.Parallel()
	c := startClusterWith(t, 3, func(n *testNode) { n.fs = vfs.NewFault(n.fs) })
	c.create("orders", 1, nil)
	follower, other, resume := stallFollower(c)
	defer resume()
	alter := func(op kmsg.IncrementalAlterConfigOp, value string) *kmsg.IncrementalAlterConfigsRequest {
		return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "cleanup.policy", Op: op, Value: &value}},
		}}}
	}
	policy := func(n *testNode) string {
		return n.ctl.Image().Config(int8(kmsg.ConfigResourceTypeTopic), "orders")["cleanup.policy"]
	}
	dialRaw(t, other.kafka).send(alter(kmsg.IncrementalAlterConfigOpSet, "compact"))
	c.await("the change is committed", func() bool { return policy(other) == "compact" })

	conn := dialRaw(t, follower.kafka)
	defer time.AfterFunc(200*time.Millisecond, resume).Stop() // any delay gives the same result
	got := ask[*kmsg.IncrementalAlterConfigsResponse](conn, alter(kmsg.IncrementalAlterConfigOpAppend, "delete"))
	if code := got.Resources[0].ErrorCode; code != 0 {
		t.Fatalf("error code %d", code)
	}
	c.await("the list has both values", func() bool { return policy(follower) == "compact,delete" })
}

func TestDeleteACLsOnNodeWithStaleMetadata(t *testing.T) {
	t.Parallel()
	c := startClusterWith(t, 3, func(n *testNode) { n.fs = vfs.NewFault(n.fs) })
	follower, other, resume := stallFollower(c)
	defer resume()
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

func TestDeleteTopicsOnNodeWithStaleMetadata(t *testing.T) {
	t.Parallel()
	c := startClusterWith(t, 3, func(n *testNode) { n.fs = vfs.NewFault(n.fs) })
	follower, other, resume := stallFollower(c)
	defer resume()
	create := kmsg.NewPtrCreateTopicsRequest()
	for _, name := range []string{"by-name", "by-id"} {
		create.Topics = append(create.Topics,
			kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 3})
	}
	dialRaw(t, other.kafka).send(create)
	c.await("the topics are committed", func() bool { return other.ctl.Image().Topic("by-id") != nil })

	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Version, req.TimeoutMillis = 6, 60_000
	req.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: new("by-name")}, {TopicID: other.ctl.Image().Topic("by-id").ID}}
	conn := dialRaw(t, follower.kafka)
	defer time.AfterFunc(200*time.Millisecond, resume).Stop() // any delay gives the same result
	got := ask[*kmsg.DeleteTopicsResponse](conn, req).Topics
	if got[1].ErrorCode == kcode.NotController {
		req.Topics = req.Topics[1:]
		got[1] = ask[*kmsg.DeleteTopicsResponse](conn, req).Topics[0]
	}
	if got[0].ErrorCode != 0 || got[1].ErrorCode != 0 {
		t.Fatalf("error codes %d and %d, want both topics deleted", got[0].ErrorCode, got[1].ErrorCode)
	}
}
