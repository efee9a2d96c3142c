package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// earliestLocal is the timestamp of ListOffsets for the first offset on disk.
	earliestLocal = -4
	// tierGapsTag is the extension of that response which core/kafka/tiers.go describes.
	tierGapsTag = 10_005
)

// lostRanges are sorted offset ranges [start, end) that tiered storage has lost.
type lostRanges [][2]int64

// skip returns the end of the range that contains an offset, or else the offset.
func (l lostRanges) skip(offset int64) int64 {
	for _, r := range l {
		if r[0] <= offset && offset < r[1] {
			return r[1]
		}
	}
	return offset
}

// next returns the start of the first range after an offset, or limit if that is lower.
func (l lostRanges) next(offset, limit int64) int64 {
	for _, r := range l {
		if r[0] > offset {
			return min(r[0], limit)
		}
	}
	return limit
}

func (l lostRanges) overlaps(s span) bool {
	return slices.ContainsFunc(l, func(r [2]int64) bool { return r[0] < s.next && s.first < r[1] })
}

// acknowledgedGaps returns the records of a partition whose loss an operator has acknowledged. A backup fails at any
// other gap, because its objects may still be put back.
func (c *cluster) acknowledgedGaps(ctx context.Context, t *Topic, i int) (lost lostRanges, err error) {
	if !t.isTiered() {
		return nil, nil
	}
	in := kmsg.NewListOffsetsRequestTopicPartition()
	in.Partition, in.Timestamp = int32(i), earliestLocal
	request := func([16]byte) kmsg.Request {
		req := kmsg.NewPtrListOffsetsRequest()
		req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: t.Name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{in}}}
		return req
	}
	_, err = c.toLeader(ctx, topicPartition{t.Name, i}, request, func(resp kmsg.Response) (err error) {
		topics := resp.(*kmsg.ListOffsetsResponse).Topics
		if len(topics) != 1 || len(topics[0].Partitions) != 1 {
			return errNoPartition
		}
		out := &topics[0].Partitions[0]
		err = kerr.ErrorForCode(out.ErrorCode)
		out.UnknownTags.Each(func(tag uint32, value []byte) {
			if tag == tierGapsTag && err == nil {
				err = json.Unmarshal(value, &lost)
			}
		})
		return err
	})
	return lost, wrap(err, "list the gaps in tiered storage")
}

// noteLost names the records that a state lacks because of acknowledged gaps.
func (n *notes) noteLost(s *State) {
	for _, t := range s.Topics {
		for i, p := range t.Partitions {
			var ranges []string
			for _, r := range p.Lost {
				ranges = append(ranges, fmt.Sprintf("%d to %d", r[0], r[1]-1))
			}
			if len(ranges) > 0 {
				n.note("%s: the backup lacks offsets %s, whose loss from tiered storage was acknowledged",
					topicPartition{t.Name, i}, abbreviate(ranges))
			}
		}
	}
}
