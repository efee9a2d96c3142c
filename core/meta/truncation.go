package meta

import "slices"

// truncationsMax limits the truncations kept for one partition. Older ones are merged, which makes a consumer that was
// away for all of them read more records again, but never skip one.
const truncationsMax = 8

// Truncation records that a partition lost its records from Offset on, by a recovery or a rescue, and that new records
// reuse those offsets. A position that was stored earlier is valid only up to Offset.
type Truncation struct {
	// Epoch is above the leader epochs of the lost records, and not above those of the new ones. It is positive.
	Epoch  int32       `cbor:"1,keyasint"`
	Offset int64       `cbor:"2,keyasint,omitempty"`
	Before *Truncation `cbor:"3,keyasint,omitempty"` // the previous truncation
}

// TruncationEpoch returns the epoch of the partition's last truncation, or 0 if there was none or p is nil.
func (p *Partition) TruncationEpoch() int32 {
	if p == nil || p.Truncated == nil {
		return 0
	}
	return p.Truncated.Epoch
}

// Resume returns where a consumer continues that stored offset in an epoch: at the lowest offset to which the
// partition has been truncated since, if that is below offset. p may be nil.
func (p *Partition) Resume(offset int64, epoch int32) int64 {
	if p == nil {
		return offset
	}
	for x := p.Truncated; x != nil && x.Epoch > epoch; x = x.Before {
		offset = min(offset, x.Offset)
	}
	return offset
}

// truncate adds a truncation to a partition that the caller has copied.
func (p *Partition) truncate(epoch int32, offset int64) {
	epoch = max(epoch, p.TruncationEpoch()+1)
	p.Truncated = &Truncation{Epoch: epoch, Offset: offset, Before: p.Truncated.newest(truncationsMax - 1)}
}

// newest returns a copy of the newest n truncations, of which the last also covers all older ones.
func (x *Truncation) newest(n int) *Truncation {
	if x == nil {
		return nil
	}
	out := Truncation{Epoch: x.Epoch, Offset: x.Offset}
	if n > 1 {
		out.Before = x.Before.newest(n - 1)
		return &out
	}
	for ; x != nil; x = x.Before {
		out.Offset = min(out.Offset, x.Offset)
	}
	return &out
}

// rescueTerms tells a rescue from an election. A rescue raises the survivor's term by twice as much
// (shard.survivorTerms), and the survivor may have missed some elections.
const rescueTerms = 500

// RescuedIn returns the term from which a shard's entries follow a rescue, if a leader has the given term and the
// metadata has yet to record the rescue.
func (i *Image) RescuedIn(id ShardID, term uint64) (from uint64, ok bool) {
	s := i.Shard(id)
	if s == nil || i.Level() < LevelRecovery || term < s.Term+rescueTerms {
		return 0, false
	}
	return s.Term + rescueTerms, true
}

// ReportRescue is the first report of a shard's leader after a rescue. It is ignored if the shard has reported another
// term since the leader computed it.
type ReportRescue struct {
	Report ReportShard `cbor:"1,keyasint"`
	From   uint64      `cbor:"2,keyasint"` // as returned by RescuedIn
	// Ends has, by topic and partition, the end offsets of the records that the survivor had. A missing one is 0.
	Ends map[TopicID]map[int32]int64 `cbor:"3,keyasint,omitempty"`
}

func (c *ReportRescue) apply(t *transition) Result {
	id := c.Report.Shard
	if from, ok := t.RescuedIn(id, c.Report.Term); !ok || from != c.From {
		return Result{}
	}
	for _, topic := range slices.Collect(t.ShardTopics(id)) {
		next := *topic
		next.Partitions = slices.Clone(topic.Partitions)
		for i := range next.Partitions {
			if p := &next.Partitions[i]; p.Shard == id && !p.Unled {
				p.truncate(p.EpochBase+int32(c.From), c.Ends[topic.ID][p.Index])
			}
		}
		t.putTopic(&next)
	}
	return c.Report.apply(t)
}
