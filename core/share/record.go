package share

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"sluice/core/coordinator"
)

// The records are Kafka's ShareSnapshotKey and ShareSnapshotValue, see FORMAT.md.
const (
	keySnapshot  = 0
	valueVersion = 0
)

func key(group string, p Partition) []byte {
	return kbin.AppendInt32(kbin.AppendUuid(kbin.AppendString(kbin.AppendInt16(nil, keySnapshot), group), p.Topic), p.Index)
}

// write records a position.
func (c *Coordinator) write(group string, p Partition, k *kept, now time.Time) {
	k.snapshot++
	k.writtenMs = now.UnixMilli()
	c.out.Records = append(c.out.Records, k.record(group, p))
}

func (k *kept) record(group string, p Partition) Record {
	v := kbin.AppendInt16(nil, valueVersion)
	v = kbin.AppendInt32(kbin.AppendInt32(kbin.AppendInt32(v, k.snapshot), k.epoch), k.leader)
	v = kbin.AppendInt64(kbin.AppendInt64(kbin.AppendInt64(v, k.Start), k.createdMs), k.writtenMs)
	v = kbin.AppendCompactArrayLen(v, len(k.Batches))
	for _, b := range k.Batches {
		v = kbin.AppendInt64(kbin.AppendInt64(v, b.First), b.Last)
		v = kbin.AppendInt16(kbin.AppendInt8(v, int8(b.State)), b.Count)
		v = append(v, 0) // no tagged fields
	}
	v = append(v, 1, 0, 4) // one tagged field, number 0, of 4 bytes
	return Record{Entity: group, Key: key(group, p), Value: kbin.AppendInt32(v, int32(k.Done()))}
}

func (c *Coordinator) bury(group string, p Partition) {
	c.out.Records = append(c.out.Records, Record{Entity: group, Key: key(group, p)})
}

// Replay takes one record of the log, in order. A nil value is a tombstone. Keys of kinds that this release does not know are skipped, as in Kafka. Key and value are not kept. The
// error wraps coordinator.ErrRecord.
func (c *Coordinator) Replay(r Record) error {
	k := kbin.Reader{Src: r.Key}
	if kind := k.Int16(); k.Ok() && kind != keySnapshot {
		return nil
	}
	group, p := k.String(), Partition{Topic: k.Uuid(), Index: k.Int32()}
	if err := k.Complete(); err != nil {
		return fmt.Errorf("%w: key: %w", coordinator.ErrRecord, err)
	}
	if c.groups[group][p] != nil {
		c.forget(group, p)
	}
	if r.Value == nil {
		return nil
	}
	position, err := readValue(r.Value)
	if err != nil {
		return fmt.Errorf("%w: decode the state of share group %q: %w", coordinator.ErrRecord, group, err)
	}
	c.keep(group, p, position)
	c.epoch = max(c.epoch, position.epoch)
	return nil
}

func readValue(value []byte) (*kept, error) {
	v := kbin.Reader{Src: value}
	v.Int16()
	k := &kept{snapshot: v.Int32(), epoch: v.Int32(), leader: v.Int32()}
	k.Start, k.createdMs, k.writtenMs = v.Int64(), v.Int64(), v.Int64()
	for n := v.CompactArrayLen(); n > 0 && v.Ok(); n-- {
		k.Batches = append(k.Batches, Batch{First: v.Int64(), Last: v.Int64(), State: State(v.Int8()), Count: v.Int16()})
		skipTags(&v)
	}
	skipTags(&v)
	return k, v.Complete()
}

func skipTags(v *kbin.Reader) {
	for n := v.Uvarint(); n > 0 && v.Ok(); n-- {
		v.Uvarint()
		v.Span(int(v.Uvarint()))
	}
}

// snapshot writes down all positions; see coordinator.Snapshot.
type snapshot struct {
	c      *Coordinator
	groups []string // that are not written down yet
}

// Snapshot begins with the groups that there are. What comes later is written later.
func (c *Coordinator) Snapshot() coordinator.Snapshot {
	return &snapshot{c: c, groups: slices.Sorted(maps.Keys(c.groups))}
}

// Next returns records of the next groups.
func (s *snapshot) Next(bytesMax int) (records []Record) {
	for bytes := 0; len(s.groups) > 0 && bytes < bytesMax; s.groups = s.groups[1:] {
		of := s.c.groups[s.groups[0]]
		for _, p := range partitions(of) {
			r := of[p].record(s.groups[0], p)
			records, bytes = append(records, r), bytes+len(r.Key)+len(r.Value)
		}
	}
	return records
}

// Done tells whether all groups are written down.
func (s *snapshot) Done() bool { return len(s.groups) == 0 }
