package broker

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/acl"
	"sluice/core/audit"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

func creation(kind kmsg.ACLResourceType, pattern kmsg.ACLResourcePatternType, name, principal string, o kmsg.ACLOperation) kmsg.CreateACLsRequestCreation {
	c := kmsg.NewCreateACLsRequestCreation()
	c.ResourceType, c.ResourcePatternType, c.ResourceName, c.Principal, c.Host, c.Operation, c.PermissionType = kind, pattern, name, principal, "*", o, kmsg.ACLPermissionTypeAllow
	return c
}

const (
	onTopic   = kmsg.ACLResourceTypeTopic
	onCluster = kmsg.ACLResourceTypeCluster
	isNamed   = kmsg.ACLResourcePatternTypeLiteral
	beginsBy  = kmsg.ACLResourcePatternTypePrefixed
)

func createACLs(conn *rawConn, list ...kmsg.CreateACLsRequestCreation) (results []string) {
	req := kmsg.NewPtrCreateACLsRequest()
	req.Version, req.Creations = 3, list
	for _, r := range ask[*kmsg.CreateACLsResponse](conn, req).Results {
		text := kcode.Name(r.ErrorCode)
		if r.ErrorMessage != nil {
			text += ": " + *r.ErrorMessage
		}
		results = append(results, text)
	}
	return results
}

// describeACLs lists what a filter finds as TOPIC:name:principal.
func describeACLs(conn *rawConn, pattern kmsg.ACLResourcePatternType, name string) string {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.Version, req.ResourceType, req.ResourcePatternType, req.Operation, req.PermissionType = 3, kmsg.ACLResourceTypeAny, pattern, kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	if name != "" {
		req.ResourceName = &name
	}
	var found []string
	for _, r := range ask[*kmsg.DescribeACLsResponse](conn, req).Resources {
		for _, a := range r.ACLs {
			found = append(found, fmt.Sprintf("%s:%s:%s", r.ResourceType, r.ResourceName, a.Principal))
		}
	}
	return strings.Join(found, " ")
}

func TestACLs(t *testing.T) {
	c := startCluster(t, 1)
	conn := dialRaw(t, c.nodes[0].kafka)
	read := kmsg.ACLOperationRead
	got := createACLs(conn,
		creation(onTopic, isNamed, "orders", "User:alice", read),
		creation(onTopic, beginsBy, "ord", "User:bob", read),
		creation(onTopic, isNamed, "*", "User:carol", read),
		creation(onCluster, isNamed, "mine", "User:alice", read),
		creation(onTopic, isNamed, "", "User:alice", read),
		creation(kmsg.ACLResourceTypeAny, isNamed, "a", "User:alice", read),
		creation(onTopic, kmsg.ACLResourcePatternTypeMatch, "a", "User:alice", read),
		creation(onTopic, isNamed, "a", "User:alice", kmsg.ACLOperationAny),
		creation(onTopic, isNamed, "a", "alice", read),
	)
	want := []string{
		"NONE", "NONE", "NONE", "INVALID_REQUEST: The only valid name for the CLUSTER resource is kafka-cluster", "INVALID_REQUEST: Invalid empty resource name",
		"INVALID_REQUEST: Invalid resourceType ANY", "INVALID_REQUEST: Invalid patternType MATCH", "INVALID_REQUEST: Invalid operation ANY",
		"INVALID_REQUEST: Could not parse principal from `alice` (no colon is present separating the principal type from the principal name)",
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("created:\n%s", strings.Join(got, "\n"))
	}
	for _, f := range []struct {
		pattern    kmsg.ACLResourcePatternType
		name, want string
	}{
		{isNamed, "orders", "TOPIC:orders:User:alice"},
		{kmsg.ACLResourcePatternTypeAny, "ord", "TOPIC:ord:User:bob"},
		{kmsg.ACLResourcePatternTypeMatch, "orders", "TOPIC:*:User:carol TOPIC:orders:User:alice TOPIC:ord:User:bob"},
		{beginsBy, "", "TOPIC:ord:User:bob"},
		{kmsg.ACLResourcePatternTypeMatch, "other", "TOPIC:*:User:carol"},
	} {
		if got := describeACLs(conn, f.pattern, f.name); got != f.want {
			t.Errorf("%s %q finds %s, not %s", f.pattern, f.name, got, f.want)
		}
	}

	// Kafka's own client deletes by filters.
	deleted, err := c.admin().DeleteACLs(testContext(t), kadm.NewACLs().Topics("orders").ResourcePatternType(kadm.ACLPatternMatch).Operations(kadm.OpRead).Allow().AllowHosts().Deny().DenyHosts())
	if err != nil || len(deleted) == 0 {
		t.Fatalf("deleted: %+v, %v", deleted, err)
	}
	if left := describeACLs(conn, kmsg.ACLResourcePatternTypeAny, ""); left != "" {
		t.Errorf("left are %s", left)
	}
}

// TestFirstRight: the first ACLs on an open cluster leave those alone who have not authenticated, and nobody can lock himself out.
func TestFirstRight(t *testing.T) {
	c := startClusterWith(t, 1, func(n *testNode) { n.rights.SuperUsers = []string{acl.Anonymous} })
	c.create("orders", 1, nil)
	conn := dialRaw(t, c.nodes[0].kafka)
	list := []kmsg.CreateACLsRequestCreation{
		creation(onTopic, isNamed, "orders", "User:alice", kmsg.ACLOperationRead), creation(onCluster, isNamed, clusterName, "User:alice", kmsg.ACLOperationAlter),
	}
	if got := createACLs(conn, list...); got[0] != "NONE" || got[1] != "NONE" {
		t.Fatal(got)
	}
	c.fill("orders", 1) // as ANONYMOUS

	var file lockedBuffer
	c = startClusterWith(t, 1, func(n *testNode) { n.audit.File = &file }) // without super users
	conn = dialRaw(t, c.nodes[0].kafka)
	if got := createACLs(conn, list...); !strings.HasPrefix(got[1],
		"POLICY_VIOLATION: This change would remove the permission of User:ANONYMOUS to change ACLs.") {
		t.Errorf("locking oneself out is answered %v", got)
	}
	own := creation(onCluster, isNamed, clusterName, acl.Anonymous, kmsg.ACLOperationAlter)
	if got := createACLs(conn, append(list, own)...); got[1] != "NONE" || got[2] != "NONE" {
		t.Errorf("beside a right of one's own: %v", got)
	}
	c.await("the ACL in the audit log", func() bool {
		return slices.ContainsFunc(file.events(t), func(e audit.Event) bool {
			return e.Action == "CreateACLs" && e.Name == "orders" && e.Detail == "ALLOW User:alice READ from *"
		})
	})
}

// lockedBuffer is a file that is read while it is written.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) events(t *testing.T) (all []audit.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range bytes.Lines(l.b.Bytes()) {
		var e audit.Event
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		all = append(all, e)
	}
	return all
}

// TestAudit: changes and denials are in the log with who and from where, reads and writes once, and sluice.audit has it all.
func TestAudit(t *testing.T) { simulated(t, testAudit) }

func testAudit(t *testing.T) {
	var file lockedBuffer
	c := startClusterWith(t, 3, func(n *testNode) {
		n.audit = AuditOptions{File: &file, Topic: true}
		n.rights.SuperUsers = []string{"User:admin"}
	})
	c.create("orders", 1, nil)
	c.create("secret", 1, nil)
	c.grant(denied(kmsg.ACLOperationWrite, onTopic, "secret"))
	c.fill("orders", 3)
	c.await("the write to be refused", func() bool {
		leader := c.node(c.steady("secret", 0))
		conn := dialRaw(t, leader.kafka)
		defer conn.nc.Close()
		return conn.produce(produceRequest(9, "secret", [16]byte{}, 0, batch(0, "a"))).ErrorCode == kcode.TopicAuthorizationFailed
	})
	text := func(e audit.Event) string {
		return fmt.Sprintf("%s %s %s %s %s %t", e.Principal, e.Host, e.Action, e.Operation, e.Name, e.Allowed)
	}
	count := make(map[string]int)
	c.await("the last denial in the file", func() bool {
		clear(count)
		for _, e := range file.events(t) {
			count[text(e)]++
		}
		return count["User:ANONYMOUS 127.0.0.1 Produce WRITE secret false"] > 0
	})
	for _, want := range []string{
		"User:ANONYMOUS 127.0.0.1 CreateTopics CREATE orders true", "User:ANONYMOUS 127.0.0.1 Produce WRITE orders true", "User:ANONYMOUS 127.0.0.1 Produce WRITE secret false",
	} {
		if count[want] != 1 {
			t.Errorf("%d times %q in %v", count[want], want, count)
		}
	}
	cl := c.client(kgo.ConsumeTopics(meta.AuditTopic))
	for found := false; !found; {
		fetches := cl.PollFetches(testContext(t))
		if err := fetches.Err0(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			var e audit.Event
			if err := json.Unmarshal(r.Value, &e); err != nil {
				t.Fatalf("%q: %v", r.Value, err)
			}
			found = found || text(e) == "User:ANONYMOUS 127.0.0.1 Produce WRITE secret false"
		})
	}
	if r := dialRaw(t, c.nodes[0].kafka).produce(produceRequest(9, meta.AuditTopic, [16]byte{}, 0, batch(0, "a"))); r.ErrorCode != kcode.InvalidTopic {
		t.Errorf("a client writes to the audit log: %s", errorName(r.ErrorCode))
	}
}

// TestRightsBeforeTheLevel: what a cluster does not have yet is answered as Kafka answers for what is switched off.
func TestRightsBeforeTheLevel(t *testing.T) {
	c := startClusterWith(t, 1, func(n *testNode) { n.level = meta.LevelIdentities - 1 })
	conn := dialRaw(t, c.nodes[0].kafka)
	got := createACLs(conn, creation(onTopic, isNamed, "orders", "User:alice", kmsg.ACLOperationRead))
	if len(got) != 1 || !strings.Contains(got[0], "SECURITY_DISABLED") {
		t.Errorf("an ACL is answered with %q", got)
	}
	if refused := c.nodes[0].broker.alterTokens(testContext(t), &meta.AlterTokens{}); refused == nil || refused.Code != kcode.DelegationTokenAuthDisabled {
		t.Errorf("a token is answered with %v", refused)
	}
}
