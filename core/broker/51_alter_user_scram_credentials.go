package broker

import (
	"context"
	"crypto/rand"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/auth"
	"sluice/core/controller"
	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

// AlterUserScramCredentials (51), version 0 (KIP-554): sets and deletes passwords of users, one of each user in a request. Clients salt them; the cluster never gets
// the password itself. The answer comes when every live node knows the change.
func init() { register(51, 0, 0, needs{{toAlter, theCluster}}, (*Broker).handleAlterUsers) }

func (b *Broker) handleAlterUsers(_ context.Context, r *kafka.Request) kafka.Reply {
	req := r.Body.(*kmsg.AlterUserSCRAMCredentialsRequest)
	return func(ctx context.Context) kafka.Response {
		if asksForCredentials(req) {
			return tellCredentials(b.ctl.Image())
		}
		change := newUserChange(req)
		ctx, cancel := adminContext(ctx, 0)
		defer cancel()
		before := b.ctl.Image()
		change.make(ctx, b)
		b.dropTokensOf(ctx, before, change)
		b.recordUsers(r, change)
		return change.answer()
	}
}

// refuseUsers answers a request of which nothing is done.
func refuseUsers(req *kmsg.AlterUserSCRAMCredentialsRequest, why *kcode.Refusal) kafka.Response {
	change := newUserChange(req)
	for _, name := range change.users {
		change.refused[name] = why
	}
	return change.answer()
}

// userChange is a request with what of it is refused.
type userChange struct {
	meta.AlterCredentials
	users   []string // in the order of the request
	refused map[string]*kcode.Refusal
}

func newUserChange(req *kmsg.AlterUserSCRAMCredentialsRequest) *userChange {
	c := &userChange{refused: make(map[string]*kcode.Refusal)}
	count := make(map[string]int)
	add := func(name string) {
		if count[name]++; count[name] == 1 {
			c.users = append(c.users, name)
			return
		}
		c.refused[name] = kcode.Refuse(kcode.DuplicateResource, "A user credential cannot be altered twice in the same request")
	}
	for _, d := range req.Deletions {
		add(d.Name)
	}
	for _, u := range req.Upsertions {
		add(u.Name)
	}
	for _, d := range req.Deletions {
		switch {
		case c.refused[d.Name] != nil:
		case d.Mechanism != meta.ScramSHA256 && d.Mechanism != meta.ScramSHA512:
			c.refused[d.Name] = kcode.Refuse(kcode.UnsupportedSaslMechanism, "Unknown SCRAM mechanism")
		default:
			c.Delete = append(c.Delete, meta.CredentialName{User: d.Name, Mechanism: d.Mechanism})
		}
	}
	for _, u := range req.Upsertions {
		if c.refused[u.Name] != nil {
			continue
		}
		credential, refused := auth.NewCredential(u.Name, u.Mechanism, u.Iterations, u.Salt, u.SaltedPassword)
		if refused != nil {
			c.refused[u.Name] = refused
			continue
		}
		c.Put = append(c.Put, withKeys(credential, &u))
	}
	return c
}

func (c *userChange) answer() *kmsg.AlterUserSCRAMCredentialsResponse {
	resp := kmsg.NewPtrAlterUserSCRAMCredentialsResponse()
	for _, name := range c.users {
		out := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		out.User = name
		c.refused[name].Put(&out.ErrorCode, &out.ErrorMessage)
		resp.Results = append(resp.Results, out)
	}
	return resp
}

// make has the metadata leader make the change.
func (c *userChange) make(ctx context.Context, b *Broker) {
	var names []string
	for _, d := range c.Delete {
		names = append(names, d.User)
	}
	for _, p := range c.Put {
		names = append(names, p.User)
	}
	if len(names) == 0 {
		return
	}
	errs, err := b.alterCredentials(ctx, &c.AlterCredentials)
	for i, name := range names {
		switch {
		case err != nil:
			c.refused[name] = refusalOf(err)
		case i < len(errs):
			c.refused[name] = errs[i]
		}
	}
}

// alterCredentials makes a change of users.
func (b *Broker) alterCredentials(ctx context.Context, c *meta.AlterCredentials) ([]*kcode.Refusal, error) {
	res, err := b.ctl.Submit(ctx, b.withLoginSecret(c))
	return res.Errors, controller.OneError(res, err)
}

// withLoginSecret adds a login secret to c if the cluster has none.
func (b *Broker) withLoginSecret(c *meta.AlterCredentials) *meta.AlterCredentials {
	if b.ctl.Image().LoginSecret() == nil {
		secret := make([]byte, loginSecretBytes)
		_, _ = rand.Read(secret) // never fails
		c.Put = append(c.Put, meta.NewLoginSecret(secret))
	}
	return c
}

const loginSecretBytes = 32
