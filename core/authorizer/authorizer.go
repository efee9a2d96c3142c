// Package authorizer authorizes Kafka requests before they reach their handlers.
//
// Each API key declares the permissions that it needs as a [Policy]. [Authorizer.Serve] removes the resources that the
// client may not use from the request, and adds an authorization error for each of them to the handler's response. It
// also filters responses that list resources. A handler therefore checks only resources that the request does not name.
//
// In addition to the ACLs, only an administrator may change, truncate or delete one of Sluice's own topics, or create
// it with other than its standard settings.
package authorizer

import (
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/acl"
	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/systopic"
)

// Options configure an Authorizer. All are required.
type Options struct {
	Rules acl.Rules
	Image func() *meta.Image // returns the newest metadata
	// Audit records a decision in the audit log.
	Audit func(a acl.Access, clientID, action string, allowed bool)
	// SessionTopics returns the topics of an incremental fetch session.
	SessionTopics func(id int32) (topics []kmsg.FetchRequestTopic, found bool)
	// Reject builds the error response for requests whose responses have an irregular shape. It returns nil for others.
	Reject func(req kmsg.Request, why *kcode.Refusal) kafka.Response
}

// An Authorizer checks permissions against the newest metadata. It is safe for concurrent use.
type Authorizer struct {
	opts     Options
	latest   atomic.Pointer[versionedIndex]
	building sync.Mutex // held while an index is built, which is slow with many ACLs
}

type versionedIndex struct {
	version uint64 // log index of the last ACL change
	*acl.Index
}

// New returns an authorizer.
func New(o Options) *Authorizer { return &Authorizer{opts: o} }

// ACLs returns the index of the current ACLs.
func (z *Authorizer) ACLs() *acl.Index {
	if now := z.latest.Load(); now != nil && now.version == z.opts.Image().RightsIndex() {
		return now.Index
	}
	z.building.Lock()
	defer z.building.Unlock()
	image, now := z.opts.Image(), z.latest.Load()
	if now == nil || now.version != image.RightsIndex() {
		now = &versionedIndex{image.RightsIndex(), acl.New(z.opts.Rules, image.Rights())}
		z.latest.Store(now)
	}
	return now.Index
}

// Allows reports whether an access is allowed. It writes nothing to the audit log.
func (z *Authorizer) Allows(a acl.Access) bool { return allows(z.ACLs(), a) }

func allows(acls *acl.Index, a acl.Access) bool {
	if needsAdministrator(a) && !isAdministrator(acls, a) {
		return false
	}
	if acls.Allows(a) {
		return true
	}
	switch {
	case a.Operation == kmsg.ACLOperationCreate && a.Kind == kmsg.ACLResourceTypeTopic:
		return acls.Allows(onCluster(a, kmsg.ACLOperationCreate)) // covers all topics
	case a.Operation == kmsg.ACLOperationIdempotentWrite: // implied by Write on any topic (KIP-679)
		a.Operation, a.Kind = kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic
		return acls.AllowsAny(a)
	case isRestores(a) && (a.Operation == kmsg.ACLOperationRead || a.Operation == kmsg.ACLOperationDescribe):
		denied := acls.Denies(a)
		a.Operation = kmsg.ACLOperationRead // implied by Read on any topic, so that ACLs need not name it
		return !denied && acls.AllowsAny(a)
	}
	return false
}

// needsAdministrator reports whether an access could damage one of Sluice's own topics.
func needsAdministrator(a acl.Access) bool {
	enrolment := a.Kind == kmsg.ACLResourceTypeTopic && a.Name == systopic.Enrolment
	if (isRestores(a) || enrolment) && a.Operation == kmsg.ACLOperationWrite {
		return true
	}
	if a.Scope == acl.OldRecords && systopic.IsState(a.Name) {
		return false
	}
	return a.Kind == kmsg.ACLResourceTypeTopic && IsChange(a.Operation) && a.Scope != acl.StandardSettings &&
		systopic.Is(a.Name)
}

func isRestores(a acl.Access) bool {
	return a.Kind == kmsg.ACLResourceTypeTopic && a.Name == systopic.Restores
}

// isAdministrator reports whether the principal may alter the cluster, and could thus grant itself any permission.
func isAdministrator(acls *acl.Index, who acl.Access) bool {
	return acls.Allows(onCluster(who, kmsg.ACLOperationAlter))
}

func onCluster(who acl.Access, o kmsg.ACLOperation) acl.Access {
	return acl.Access{
		Principal: who.Principal, Host: who.Host, Operation: o, Kind: kmsg.ACLResourceTypeCluster, Name: acl.ClusterName,
	}
}

// EveryoneAdministers reports whether a user who is named in no ACL is an administrator.
func (z *Authorizer) EveryoneAdministers() bool { return isAdministrator(z.ACLs(), acl.Access{}) }

// IsChange reports whether an operation changes the cluster. The audit log records every such operation.
func IsChange(o kmsg.ACLOperation) bool {
	return o == kmsg.ACLOperationCreate || o == kmsg.ACLOperationDelete || o == kmsg.ACLOperationAlter ||
		o == kmsg.ACLOperationAlterConfigs || o == kmsg.ACLOperationClusterAction
}

// Operations returns the subset of operations, a bit set of Kafka's AclOperation, that is allowed on a's resource.
func (z *Authorizer) Operations(a acl.Access, operations int32) int32 {
	acls := z.ACLs()
	if acls.Super(a.Principal) {
		return operations
	}
	for left := uint32(operations); left != 0; left &= left - 1 {
		a.Operation = kmsg.ACLOperation(bits.TrailingZeros32(left))
		if !acls.Allows(a) || needsAdministrator(a) && !isAdministrator(acls, a) {
			operations &^= 1 << a.Operation
		}
	}
	return operations
}

// CheckLockout rejects an ACL change that its sender could not undo.
func (z *Authorizer) CheckLockout(sender acl.Access, change *meta.AlterRights) *kcode.Refusal {
	removed := make(map[meta.Right]bool, len(change.Remove))
	for _, r := range change.Remove {
		removed[r] = true
	}
	left := slices.Clone(change.Add)
	for r := range z.opts.Image().Rights() {
		if !removed[r] {
			left = append(left, r)
		}
	}
	if isAdministrator(acl.New(z.opts.Rules, slices.Values(left)), sender) {
		return nil
	}
	return kcode.Refuse(kcode.PolicyViolation, "This change would remove the permission of %s to change ACLs. First "+
		"grant that user ALTER on the cluster, or set acl.superUsers in the nodes' configuration.", sender.Principal)
}

// Denied returns Kafka's authorization error for a resource type.
func Denied(kind kmsg.ACLResourceType) *kcode.Refusal {
	switch kind {
	case kmsg.ACLResourceTypeTopic:
		return kcode.Refuse(kcode.TopicAuthorizationFailed, "Topic authorization failed.")
	case kmsg.ACLResourceTypeGroup:
		return kcode.Refuse(kcode.GroupAuthorizationFailed, "Group authorization failed.")
	case kmsg.ACLResourceTypeTransactionalId:
		return kcode.Refuse(kcode.TransactionalIDAuthorizationFailed, "Transactional Id authorization failed.")
	}
	return kcode.Refuse(kcode.ClusterAuthorizationFailed, "Cluster authorization failed.")
}
