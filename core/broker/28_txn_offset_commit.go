package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/coordinator"
	"sluice/core/group"
	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/txn"
)

// TxnOffsetCommit (28), versions 0 to 5: a group's positions that count when the producer's transaction is committed (KIP-98). From 3 on the producer names the member that it works for,
// which is fenced like the member itself (KIP-447). To 4 the group's partition has joined the transaction by AddOffsetsToTxn. From 5 on it joins with the first offset (KIP-890).
func init() {
	registerSince(meta.LevelTransactions, 28, 0, 5, needs{{toWrite, theTransactionalID}, {toRead, theGroup}, {toRead, theTopics}}, (*Broker).handleTxnOffsetCommit)
}

const (
	// joinsByItself is the version from which on the group's partition joins the transaction with the first offset.
	joinsByItself = 5
	// txnOffsetAbortable is the version from which on clients know TRANSACTION_ABORTABLE here.
	txnOffsetAbortable = 4
)

func (b *Broker) handleTxnOffsetCommit(_ context.Context, r *kafka.Request) kafka.Reply {
	req := r.Body.(*kmsg.TxnOffsetCommitRequest)
	resp, e, places := b.txnOffsetCommit(req)
	if len(e.Offsets) == 0 {
		return reply(resp)
	}
	return func(ctx context.Context) kafka.Response {
		a := b.commitWithin(ctx, r.Version, req, e)
		for i, at := range places {
			code := a.Code
			if code == kcode.None {
				code = a.Codes[i]
			}
			resp.Topics[at.topic].Partitions[at.partition].ErrorCode = code
			b.metrics.failed("TxnOffsetCommit", code)
		}
		return resp
	}
}

// txnOffsetCommit returns what offsetCommit does.
func (b *Broker) txnOffsetCommit(req *kmsg.TxnOffsetCommitRequest) (*kmsg.TxnOffsetCommitResponse, group.Commit, []place) {
	resp := kmsg.NewPtrTxnOffsetCommitResponse()
	e := group.Commit{
		Group: req.Group, Generation: req.Generation, MemberID: req.MemberID, InstanceID: text(req.InstanceID), Retention: -1, NotFoundCode: kcode.IllegalGeneration,
		Within: &coordinator.Transaction{ProducerID: req.ProducerID, Epoch: req.ProducerEpoch},
	}
	var places []place
	for _, t := range req.Topics {
		topic, code := b.topic(t.Topic, meta.TopicID{})
		out := kmsg.NewTxnOffsetCommitResponseTopic()
		out.Topic = t.Topic
		for _, p := range t.Partitions {
			partition := kmsg.NewTxnOffsetCommitResponseTopicPartition()
			partition.Partition, partition.ErrorCode = p.Partition, code
			switch {
			case code != kcode.None:
			case p.Partition < 0 || int(p.Partition) >= len(topic.Partitions):
				partition.ErrorCode = kcode.UnknownTopicOrPartition
			default:
				places = append(places, place{len(resp.Topics), len(out.Partitions)})
				e.Offsets = append(e.Offsets, group.CommitOffset{
					Partition: group.Partition{Topic: topic.Name, Index: p.Partition}, TopicID: group.TopicID(topic.ID),
					Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: text(p.Metadata),
					Truncation: topic.Partitions[p.Partition].TruncationEpoch(),
				})
			}
			out.Partitions = append(out.Partitions, partition)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp, e, places
}

// commitWithin stages the offsets and waits until that is committed.
func (b *Broker) commitWithin(ctx context.Context, version int16, req *kmsg.TxnOffsetCommitRequest, e group.Commit) group.CommitResponse {
	refused := func(code int16) group.CommitResponse { return group.CommitResponse{Code: code} }
	pending, code := b.stageOffsets(ctx, version, req, e)
	if code != kcode.None {
		return refused(code)
	}
	return answerOf(ctx, pending, refused)
}

// stageOffsets passes the offsets to the group coordinator once the transaction coordinator knows that the group's
// partition is in the transaction. Otherwise no marker would end it there.
//
// The group coordinator's term is chosen first. While this node waits for the transaction coordinator, another leader
// may write the marker. In a later term the offsets would follow that marker and join the next transaction.
func (b *Broker) stageOffsets(
	ctx context.Context, version int16, req *kmsg.TxnOffsetCommitRequest, e group.Commit,
) (*coordinator.Request, int16) {
	partition, err := b.offsetsPartition(ctx, req.Group)
	if err != nil {
		return nil, kcode.CoordinatorNotAvailable
	}
	term, err := b.groups().At(partition.Index)
	if err == nil && b.groups().full(term.Index) {
		err = errDiskFull
	}
	if err != nil {
		return coordinator.Refused(err), kcode.None
	}
	t, verify := b.transactions(), version < joinsByItself
	if verify { // a late request must not come behind the marker, see joinedPartitions
		if !t.joined.beginWrite(req.ProducerID) {
			return nil, kcode.CoordinatorLoadInProgress
		}
		defer t.joined.endWrite(req.ProducerID)
	}
	codes, stamp := t.join(ctx, joinRequest{
		ID: req.TransactionalID, ProducerID: req.ProducerID, Epoch: req.ProducerEpoch,
		Partitions: joinPartitions(partition), Version: txn.ByPartition, Verify: verify,
	})
	if codes[0] != kcode.None {
		return nil, joinOffsetsCode(codes[0], version)
	}
	return term.AskWithin(ctx, *e.Within, stamp, func(ticket coordinator.Ticket) group.Event {
		e.Ticket = ticket
		return e
	}), kcode.None
}

// joinOffsetsCode is the answer to a producer when the group's partition could not join its transaction. While the transaction's coordinator cannot be asked, or is busy with the
// transaction before, clients try again after a code that they know from TxnOffsetCommit.
func joinOffsetsCode(code, version int16) int16 {
	switch code {
	case kcode.ProducerFenced:
		return kcode.InvalidProducerEpoch
	case kcode.ConcurrentTransactions, kcode.CoordinatorLoadInProgress, kcode.CoordinatorNotAvailable, kcode.NotCoordinator, kcode.RequestTimedOut, kcode.NotLeaderOrFollower:
		return kcode.CoordinatorLoadInProgress
	case kcode.TransactionAbortable:
		if version < txnOffsetAbortable {
			return kcode.InvalidTxnState
		}
	}
	return code
}
