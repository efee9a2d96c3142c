package delivery

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/share"
)

var errRescueUnreported = errors.New("the metadata does not have the shard's rescue yet")

// rewind moves the group's position back if a recovery or a rescue has truncated the partition since the position was
// last opened. It must precede the open, which stores the new leader epoch.
func (p *sharePartition) rewind(ctx context.Context) error {
	image := p.s.opts.Host.Image()
	part := image.Partition(p.key.Topic, p.key.Index)
	if part == nil {
		return nil
	}
	if _, unreported := image.RescuedIn(part.Shard, p.log.Term()); unreported {
		return errRescueUnreported
	}
	if part.Truncated == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	positions, err := p.s.DescribePositions(ctx, p.key.group)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(positions, func(d share.Described) bool { return d.Partition == p.id() })
	if at < 0 || positions[at].Start < 0 || positions[at].LeaderEpoch >= part.TruncationEpoch() {
		return nil
	}
	// The reset also drops the acknowledgements beyond the start offset, which may refer to lost records.
	start := part.Resume(positions[at].Start, positions[at].LeaderEpoch)
	reset := share.Reset{Group: p.key.group, Offsets: []share.Offset{{Partition: p.id(), Start: start}}}
	resp, err := call[share.SaveResponse](ctx, p.s, reset)
	if err == nil && resp.Code != kcode.None {
		err = fmt.Errorf("reset the position after a truncation: %s", kcode.Name(resp.Code))
	}
	return err
}

// keepReset marks the positions that an administrator has just set as newer than their partitions' truncations, so that
// rewind leaves them.
func (s *Service) keepReset(ctx context.Context, reset share.Reset) error {
	image := s.opts.Host.Image()
	for _, o := range reset.Offsets {
		epoch := image.Partition(meta.TopicID(o.Partition.Topic), o.Partition.Index).TruncationEpoch()
		if epoch == 0 {
			continue
		}
		// The coordinator rejects this if a later leader has opened the position, which marks it too.
		open := share.Open{Group: reset.Group, Partition: o.Partition, LeaderEpoch: epoch}
		if _, err := call[share.OpenResponse](ctx, s, open); err != nil {
			return err
		}
	}
	return nil
}
