package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/acl"
	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/wait"
)

const (
	// catchUpAttemptTimeout limits the wait for one metadata leader, which may have been replaced.
	catchUpAttemptTimeout = 3 * time.Second
	// catchUpRetryDelay separates the attempts during an election.
	catchUpRetryDelay = 50 * time.Millisecond
)

// DeleteAcls v1 to v3. Each filter is answered with the ACLs that it found. All of them are deleted together, or none.
func init() { register(31, 1, 3, needs{{toAlter, theCluster}}, (*Broker).handleDeleteACLs) }

func (b *Broker) handleDeleteACLs(_ context.Context, r *kafka.Request) kafka.Reply {
	req := r.Body.(*kmsg.DeleteACLsRequest)
	return func(ctx context.Context) kafka.Response {
		resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
		resp.Results = make([]kmsg.DeleteACLsResponseResult, len(req.Filters))
		change, found := &meta.AlterRights{}, make([][]meta.Right, len(req.Filters))
		stale := b.awaitCurrentMetadata(ctx) // otherwise the filters could miss an ACL, which would stay in force
		for i, f := range req.Filters {
			filter := &acl.Filter{
				Kind: f.ResourceType, Pattern: f.ResourcePatternType, Name: f.ResourceName,
				Principal: f.Principal, Host: f.Host, Operation: f.Operation, Permission: f.PermissionType,
			}
			if refused := filter.Validate(); refused != nil {
				refused.Put(&resp.Results[i].ErrorCode, &resp.Results[i].ErrorMessage)
				continue
			}
			if stale != nil {
				stale.Put(&resp.Results[i].ErrorCode, &resp.Results[i].ErrorMessage)
				continue
			}
			found[i] = filter.Find(b.ctl.Image())
			change.Remove = append(change.Remove, found[i]...)
		}
		refused := b.alterRights(ctx, r, change)
		for i, rights := range found {
			for _, right := range rights {
				resp.Results[i].MatchingACLs = append(resp.Results[i].MatchingACLs, deletedACL(right, refused))
			}
		}
		return resp
	}
}

// awaitCurrentMetadata waits until this node has every metadata change that was committed before the call.
func (b *Broker) awaitCurrentMetadata(ctx context.Context) *kcode.Refusal {
	ctx, cancel := adminContext(ctx, 0)
	defer cancel()
	for {
		attempt, cancel := context.WithTimeout(ctx, catchUpAttemptTimeout)
		err := b.ctl.CatchUp(attempt)
		cancel()
		if err == nil {
			return nil
		}
		if !wait.Sleep(ctx, catchUpRetryDelay) {
			return kcode.Refuse(kcode.RequestTimedOut, "Node %d cannot get the current metadata (%v). "+
				"Try again, and check `sluice cluster status`.", b.self(), err)
		}
	}
}

func deletedACL(r meta.Right, refused *kcode.Refusal) kmsg.DeleteACLsResponseResultMatchingACL {
	a := kmsg.NewDeleteACLsResponseResultMatchingACL()
	a.ResourceType, a.ResourcePatternType, a.ResourceName = kmsg.ACLResourceType(r.ResourceType), kmsg.ACLResourcePatternType(r.PatternType), r.Name
	a.Principal, a.Host, a.Operation, a.PermissionType = r.Principal, r.Host, kmsg.ACLOperation(r.Operation), kmsg.ACLPermissionType(r.Permission)
	refused.Put(&a.ErrorCode, &a.ErrorMessage)
	return a
}
