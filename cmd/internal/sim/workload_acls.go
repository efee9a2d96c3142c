package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/wait"
)

func init() {
	register("acls", 0.1, func(w *world) workload { return &acls{w: w, denied: map[string]bool{}} })
}

// acls denies access to topics and allows it again. In the end every node must have each confirmed change.
type acls struct {
	w       *world
	options []kgo.Opt
	denied  map[string]bool // by topic; without those whose last change had no response
}

// aclTimeout allows for the 10 s after which a change is confirmed if a node responds but cannot apply it.
const aclTimeout = 12 * time.Second

func (a *acls) setup(context.Context) error {
	a.options = append(a.w.kafkaOptions("acls"), kgo.RequestRetries(0), kgo.RequestTimeoutOverhead(aclTimeout))
	return nil
}

// connect returns a new client, and takes the nodes in turn. A client that is kept would spend aclTimeout on each of
// its dead connections, and again on each of its attempts to reach a node that is still starting.
func (a *acls) connect(turn int) *kgo.Client {
	nodes := a.w.addresses(kafkaPort)
	return must(kgo.NewClient(append(slices.Clip(a.options), kgo.SeedBrokers(nodes[turn%len(nodes)]))...))
}

func (a *acls) run(ctx context.Context) {
	for n := 0; wait.Sleep(ctx, a.w.between(0, time.Second)); n++ {
		topic, deny := fmt.Sprint("guarded-", n), true
		if earlier := fmt.Sprint("guarded-", a.w.rand.IntN(n+1)); a.denied[earlier] {
			topic, deny = earlier, false
		}
		delete(a.denied, topic)
		if a.change(ctx, n, topic, deny) == nil {
			a.denied[topic] = deny
			a.w.progress("ACL changes")
			a.w.count("ACL changes")
		}
	}
}

func (a *acls) change(ctx context.Context, turn int, topic string, deny bool) error {
	ctx, cancel := context.WithTimeout(ctx, aclTimeout)
	defer cancel()
	admin := kadm.NewClient(a.connect(turn))
	defer admin.Close()
	acl := kadm.NewACLs().Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll).
		Deny("User:guest").DenyHosts("*")
	if deny {
		results, err := admin.CreateACLs(ctx, acl)
		for _, r := range results {
			err = errors.Join(err, r.Err)
		}
		return err
	}
	results, err := admin.DeleteACLs(ctx, acl)
	for _, r := range results {
		err = errors.Join(err, r.Err)
	}
	return err
}

func (a *acls) verify(ctx context.Context) error {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	client := a.connect(0)
	defer client.Close()
	return retry(ctx, func() error {
		for _, m := range a.w.nodes {
			resp, err := req.RequestWith(ctx, client.Broker(m.id))
			if err != nil {
				return err
			}
			listed := map[string]bool{}
			for _, r := range resp.Resources {
				listed[r.ResourceName] = true
			}
			for topic, want := range a.denied {
				if listed[topic] != want {
					return fmt.Errorf("node %s has the wrong ACLs for topic %s (has a deny ACL: got %v, want %v)",
						m.name, topic, listed[topic], want)
				}
			}
		}
		return nil
	})
}
