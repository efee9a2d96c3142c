package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
)

// RemoveRaftVoter v0 (KIP-853). A node loses its vote when it is drained or dead for long, and another gets it: see AddRaftVoter.
func init() { register(81, 0, 0, needs{{toAlter, theCluster}}, (*Broker).handleRemoveRaftVoter) }

func (b *Broker) handleRemoveRaftVoter(_ context.Context, r *kafka.Request) kafka.Reply {
	req := r.Body.(*kmsg.RemoveRaftVoterRequest)
	return func(ctx context.Context) kafka.Response {
		refused := b.otherCluster(req.ClusterID)
		switch {
		case refused != nil:
		case votes(b.ctl.Quorum(ctx), req.VoterID):
			refused = kcode.Refuse(kcode.PolicyViolation,
				"Voters cannot be removed directly. Run `sluice cluster drain %d` "+
					"to move the voter role and all replicas off the node.", req.VoterID)
		default:
			refused = kcode.Refuse(kcode.VoterNotFound, "Node %d is not a voter.", req.VoterID)
		}
		resp := req.ResponseKind().(*kmsg.RemoveRaftVoterResponse)
		refused.Put(&resp.ErrorCode, &resp.ErrorMessage)
		return resp
	}
}
