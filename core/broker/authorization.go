package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/acl"
	"sluice/core/authorizer"
	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
)

// This file has the vocabulary in which the files of the API keys declare their permissions, and connects the broker to
// package authorizer.

const clusterName = acl.ClusterName

type (
	needs []need
	need  struct {
		operation kmsg.ACLOperation
		on        resources
	}
	resources = authorizer.Resources
)

const (
	toRead            = kmsg.ACLOperationRead
	toWrite           = kmsg.ACLOperationWrite
	toCreate          = kmsg.ACLOperationCreate
	toDelete          = kmsg.ACLOperationDelete
	toAlter           = kmsg.ACLOperationAlter
	toDescribe        = kmsg.ACLOperationDescribe
	toDescribeConfigs = kmsg.ACLOperationDescribeConfigs
	toAlterConfigs    = kmsg.ACLOperationAlterConfigs
)

var (
	theTopics    = resources{Kind: kmsg.ACLResourceTypeTopic, Field: "Topics"}
	listedTopics = resources{Kind: kmsg.ACLResourceTypeTopic, Field: "Topics", Listed: true}
	theGroup     = resources{Kind: kmsg.ACLResourceTypeGroup, Field: "Group"}
	theGroupID   = resources{Kind: kmsg.ACLResourceTypeGroup, Field: "GroupID"}
	theGroups    = resources{Kind: kmsg.ACLResourceTypeGroup, Field: "Groups"}
	listedGroups = resources{Kind: kmsg.ACLResourceTypeGroup, Field: "Groups", Listed: true, Overview: true}
	theCluster   = resources{Kind: kmsg.ACLResourceTypeCluster}
	theConfigs   = resources{Field: "Resources"}

	theTransactionalID     = resources{Kind: kmsg.ACLResourceTypeTransactionalId, Field: "TransactionalID"}
	theTransactionalIDs    = resources{Kind: kmsg.ACLResourceTypeTransactionalId, Field: "TransactionalIDs"}
	listedTransactionalIDs = resources{
		Kind: kmsg.ACLResourceTypeTransactionalId, Field: "TransactionStates", Listed: true,
	}
)

func (all needs) policy(key int16) authorizer.Policy {
	var requirements []authorizer.Requirement
	for _, n := range all {
		requirements = append(requirements, authorizer.Requirement{Operation: n.operation, On: n.on})
	}
	return authorizer.NewPolicy(key, requirements)
}

func (b *Broker) newAuthorizer() *authorizer.Authorizer {
	return authorizer.New(authorizer.Options{
		Rules: b.opts.Rights, Image: b.ctl.Image, Audit: b.record, SessionTopics: b.sessions.topics,
		Reject: func(req kmsg.Request, why *kcode.Refusal) kafka.Response {
			switch r := req.(type) {
			case *kmsg.AlterUserSCRAMCredentialsRequest:
				return refuseUsers(r, why)
			case *kmsg.AlterReplicaLogDirsRequest:
				return alteredLogDirs(r, func(string, string, int32) int16 { return why.Code })
			}
			return nil
		},
	})
}

// admit authorizes a request and passes the allowed part to its handler.
func (b *Broker) admit(ctx context.Context, r *kafka.Request, a api) kafka.Reply {
	handle := func(ctx context.Context, r *kafka.Request) kafka.Reply { return a.handle(b, ctx, r) }
	return b.authorizer.Serve(ctx, r, a.policy, b.looksAtUsage(r), handle)
}

func accessOf(r *kafka.Request, o kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) acl.Access {
	return acl.Access{Principal: r.Principal, Host: r.Conn.Host(), Operation: o, Kind: kind, Name: name}
}

func clusterAccess(principal, host string, o kmsg.ACLOperation) acl.Access {
	return acl.Access{Principal: principal, Host: host, Operation: o, Kind: theCluster.Kind, Name: clusterName}
}

// may checks an operation on a resource that the request does not name.
func (b *Broker) may(r *kafka.Request, o kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	return b.authorizer.Allows(accessOf(r, o, kind, name))
}

// granted is like may, but the absence of ACLs on the resource is not enough.
func (b *Broker) granted(r *kafka.Request, o kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	return b.authorizer.ACLs().Grants(accessOf(r, o, kind, name))
}

// operations returns the subset of a bit set of operations that the sender may perform on a resource.
func (b *Broker) operations(r *kafka.Request, all int32, kind kmsg.ACLResourceType, name string) int32 {
	return b.authorizer.Operations(accessOf(r, 0, kind, name), all)
}

func notAuthorized(kind kmsg.ACLResourceType) *kcode.Refusal { return authorizer.Denied(kind) }

// Allowed authorizes an operation on the cluster that is not a Kafka request. The audit log records it as action.
func (b *Broker) Allowed(principal, host, action string, o kmsg.ACLOperation) bool {
	a := clusterAccess(principal, host, o)
	allowed := b.authorizer.Allows(a)
	if !allowed || authorizer.IsChange(o) {
		b.record(a, "", action, allowed)
	}
	return allowed
}

// May is like Allowed, but writes nothing to the audit log.
func (b *Broker) May(principal, host string, o kmsg.ACLOperation) bool {
	return b.authorizer.Allows(clusterAccess(principal, host, o))
}

// hasIdentities reports whether the cluster has users, ACLs or roles.
func (b *Broker) hasIdentities() bool {
	return !b.authorizer.ACLs().Empty() || hasUsers(b.ctl.Image()) || len(b.opts.Rights.Roles) > 0
}

// NeedsLogin reports whether the cluster has users, or restricts anonymous clients.
func (b *Broker) NeedsLogin() bool {
	return hasUsers(b.ctl.Image()) || !b.authorizer.ACLs().Super(acl.Anonymous)
}

// EveryoneAdministers is the warning for a cluster that authenticates its clients but does not restrict them.
const EveryoneAdministers = "any authenticated user can administer the cluster. " +
	"Run `sluice acl add ADMIN --allow all --cluster --close`, with the administrator's user name as ADMIN. " +
	"Then remove any ACLs that allow User:* to alter the cluster"

// Warnings returns the current security warnings of the node.
func (b *Broker) Warnings() []string {
	warnings := slices.Clip(b.opts.Warnings)
	if b.everyoneAdministers() {
		warnings = append(warnings, EveryoneAdministers)
	}
	return warnings
}

func (b *Broker) everyoneAdministers() bool {
	return b.authorizer.EveryoneAdministers() && (b.opts.Authenticates || hasUsers(b.ctl.Image()))
}

// watchAdministrators logs whenever EveryoneAdministers begins or ceases to apply.
func (b *Broker) watchAdministrators(ctx context.Context) {
	for warned := false; ; {
		changed := b.ctl.Changed()
		switch open := b.everyoneAdministers(); {
		case open && !warned:
			b.log.Warn(EveryoneAdministers, "see", "docs/operate/security.md")
			warned = true
		case !open && warned:
			b.log.Info("administration of the cluster is now restricted to authorized users")
			warned = false
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
