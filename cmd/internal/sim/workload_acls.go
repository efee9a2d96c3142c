package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/cmd/internal/conf"
	"sluice/core/wait"
)

func init() {
	register("acls", 0.1, func(w *world) workload { return &acls{w: w, denied: map[string]bool{}} })
}

// acls denies access to topics and allows it again. In the end every node must enforce each confirmed change.
type acls struct {
	w      *world
	client *kgo.Client
	denied map[string]bool // by topic; without those whose last change had no response
}

// configureNode makes ACLs apply to the clients. Resources without an ACL stay open.
func (*acls) configureNode(c *conf.Core, _ string) { c.ACL.SuperUsers = nil }

func (a *acls) setup(context.Context) error {
	a.client = a.w.kafka("acls", kgo.RequestRetries(0))
	return nil
}

func (a *acls) run(ctx context.Context) {
	for n := 0; wait.Sleep(ctx, a.w.between(0, time.Second)); n++ {
		topic, deny := fmt.Sprint("guarded-", n), true
		if earlier := fmt.Sprint("guarded-", a.w.rand.IntN(n+1)); a.denied[earlier] {
			topic, deny = earlier, false
		}
		delete(a.denied, topic)
		if a.change(ctx, topic, deny) == nil {
			a.denied[topic] = deny
			a.w.progress("ACL changes")
			a.w.count("ACL changes")
		}
	}
}

func (a *acls) change(ctx context.Context, topic string, deny bool) error {
	admin := kadm.NewClient(a.client)
	acl := kadm.NewACLs().Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll).
		Deny("User:ANONYMOUS").DenyHosts("*")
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
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	for topic := range a.denied {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	return retry(ctx, func() error {
		for _, m := range a.w.nodes {
			resp, err := req.RequestWith(ctx, a.client.Broker(m.id))
			if err != nil {
				return err
			}
			for _, t := range resp.Topics {
				if want := a.denied[*t.Topic]; want != (t.ErrorCode == kerr.TopicAuthorizationFailed.Code) {
					return fmt.Errorf("%s returns code %d for %s; access is denied: %v", m.name, t.ErrorCode, *t.Topic, want)
				}
			}
		}
		return nil
	})
}
