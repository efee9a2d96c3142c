package broker

import (
	"context"
	"time"

	"sluice/core/coordinator"
	"sluice/core/group"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/replica"
	"sluice/core/share"
	"sluice/core/wait"
)

// keepShareGroup makes sure that a share group has no members while its positions are changed. create: there may be none yet.
func (b *Broker) keepShareGroup(ctx context.Context, id string, create bool) int16 {
	return whenReady(ctx, func(ctx context.Context) int16 {
		r := b.groups().askToKeep(ctx, id, func(t coordinator.Ticket) group.Event {
			return group.KeepShareGroup{Ticket: t, Group: id, Create: create}
		})
		return answerOf(ctx, r, func(code int16) group.KeepShareGroupResponse { return group.KeepShareGroupResponse{Code: code} }).Code
	})
}

// deleteShareGroup deletes the positions of a group before the group: if this is interrupted, the group is still there, and can be deleted again.
func (b *Broker) deleteShareGroup(ctx context.Context, id string) int16 {
	if code := b.changeShares(ctx, share.Forget{Group: id, All: true}); code != kcode.None {
		return code
	}
	r := b.groups().Ask(ctx, id, func(t coordinator.Ticket) group.Event { return group.DeleteShareGroup{Ticket: t, Group: id} })
	return answerOf(ctx, r, func(code int16) group.DeleteResponse { return group.DeleteResponse{Code: code} }).Code
}

const (
	// sharesPatience is how long an administrator's request waits for a coordinator that begins, as on the first use of a cluster.
	sharesPatience = 5 * time.Second
	// sharesPause separates two tries.
	sharesPause = 50 * time.Millisecond
)

// whenReady asks until the coordinator is there.
func whenReady(ctx context.Context, ask func(ctx context.Context) int16) int16 {
	ctx, cancel := context.WithTimeout(ctx, sharesPatience)
	defer cancel()
	for {
		code := ask(ctx)
		if code != kcode.CoordinatorLoadInProgress && code != kcode.CoordinatorNotAvailable { // the latter while its topic is made
			return code
		}
		if !wait.Sleep(ctx, sharesPause) {
			return code
		}
	}
}

// changeShares has positions reset or deleted.
func (b *Broker) changeShares(ctx context.Context, q share.Question) int16 {
	return whenReady(ctx, func(ctx context.Context) int16 {
		code, err := b.shares().ChangePositions(ctx, q)
		if err != nil {
			return kcode.CoordinatorNotAvailable
		}
		return code
	})
}

// sharePosition is where a group is in a partition, as administrators see it.
type sharePosition struct {
	share.Described
	lag int64 // records that are not done; -1: not known
}

// rewound returns a position as it will be once the partition's leader has moved it back after a truncation.
func (b *Broker) rewound(d share.Described) share.Described {
	p := b.ctl.Image().Partition(meta.TopicID(d.Partition.Topic), d.Partition.Index)
	if epoch := p.TruncationEpoch(); epoch > 0 && d.LeaderEpoch < epoch {
		d.Start, d.Done = p.Resume(d.Start, d.LeaderEpoch), 0
	}
	return d
}

// sharePositions returns the positions of a group by topic.
func (b *Broker) sharePositions(ctx context.Context, id string) (map[meta.TopicID][]sharePosition, int16) {
	positions, err := b.shares().DescribePositions(ctx, id)
	if err != nil {
		return nil, kcode.CoordinatorNotAvailable
	}
	asked := make([]replica.Position, len(positions))
	for i := range positions {
		positions[i] = b.rewound(positions[i])
		d := positions[i]
		asked[i] = replica.Position{Topic: meta.TopicID(d.Partition.Topic), Index: d.Partition.Index, Offset: max(d.Start, 0)}
	}
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	lags := b.ctl.Lags(ctx, asked)
	byTopic := map[meta.TopicID][]sharePosition{}
	for i, d := range positions {
		p := sharePosition{Described: d, lag: -1}
		if lags[i].Known && d.Start >= 0 {
			p.lag = max(lags[i].Records-d.Done, 0)
		}
		byTopic[asked[i].Topic] = append(byTopic[asked[i].Topic], p)
	}
	return byTopic, kcode.None
}
