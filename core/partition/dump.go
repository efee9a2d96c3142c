package partition

import (
	"fmt"
	"io"

	"sluice/core/internal/tier"
	"sluice/core/meta"
	"sluice/core/record"
)

// DumpEntry says what an entry of a shard's log does.
type DumpEntry struct {
	Kind  string     `json:"kind"`
	Items []DumpItem `json:"items,omitempty"` // of an append
	Bytes int        `json:"bytes"`           // of its body in the log
}

// DumpItem is what an append writes to one partition.
type DumpItem struct {
	Partition string `json:"partition"` // topic id and index
	Batches   int    `json:"batches"`
	Records   int    `json:"records"`
	Bytes     int    `json:"bytes"`
}

var kindNames = map[byte]string{kindAppend: "append", kindCompressed: "compressed append", kindCreate: "create", kindDelete: "delete", kindConfigure: "configure", kindStart: "start",
	kindSwap: "swap", kindArrived: "arrived", kindFreeze: "freeze", kindUnfreeze: "unfreeze",
	kindAdopt: "adopt", kindDrop: "drop", kindTier: "tier"}

// Describe reads an entry of a shard's log, for people.
func Describe(entry []byte) (DumpEntry, error) {
	kind, body, err := splitEntry(entry)
	if err != nil {
		return DumpEntry{}, err
	}
	d := DumpEntry{Kind: kindNames[kind], Bytes: len(body)}
	switch kind {
	case kindAppend:
	case kindCompressed:
		if body, err = plainBody(body); err != nil {
			return d, err
		}
	default:
		return d, nil
	}
	items, err := decodeAppend(body)
	if err != nil {
		return d, err
	}
	for range items.count {
		a, err := items.next()
		if err != nil {
			return d, err
		}
		item := DumpItem{Partition: a.Key.String(), Bytes: len(a.Batches)}
		for rest := a.Batches; len(rest) > 0; item.Batches++ {
			b, next, err := record.Next(rest)
			if err != nil {
				return d, fmt.Errorf("%s: %w", item.Partition, err)
			}
			item.Records += int(b.Count())
			rest = next
		}
		d.Items = append(d.Items, item)
	}
	return d, nil
}

// DumpPartition is what a shard's checkpoint holds of a partition.
type DumpPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	TopicID   string `json:"topicId"`
	Start     int64  `json:"start"`
	End       int64  `json:"end"`
	Segments  int    `json:"segments"`
	Producers int    `json:"producers"`
	// Arrivals tells when the records below some offsets had arrived; what lies below the first is older than the cluster's level.
	Arrivals []arrival `json:"arrivals,omitempty"`
	// Tiered has the log start offset of a tiered partition, whose Start is that of the local segments.
	Tiered *tier.Log `json:"tiered,omitempty"`
}

// DumpCheckpoint reads what Persist wrote, and calls show for each partition.
func DumpCheckpoint(r io.Reader, shard meta.ShardID, show func(DumpPartition) error) error {
	_, sections, err := readManifest(r, shard)
	if err != nil {
		return err
	}
	for _, s := range sections {
		d := DumpPartition{Topic: s.Name, Partition: s.Index, TopicID: s.Topic.String(), Start: s.Log.Start, End: s.Log.End,
			Segments: len(s.Log.Segments), Producers: len(s.Producers), Arrivals: s.arrivals.rows, Tiered: s.tiered}
		if err := show(d); err != nil {
			return err
		}
	}
	return nil
}
