package topiclog

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Versioned is a Handler of a topic with one partition, in which the first record of each version counts.
type Versioned interface {
	Handler
	// Accept is Apply, and reports whether the record has become the version that counts.
	Accept(*kgo.Record) bool
	// Obsolete returns keys that compaction may remove, in the order in which it may.
	Obsolete() []string
}

// VersionKey returns the key of an attempt to write a version. Each attempt has its own, so that compaction never
// removes a winner in favour of a loser.
func VersionKey(name string, version int64) []byte {
	return fmt.Appendf(nil, "%s/%d/%s", name, version, rand.Text()[:8])
}

// WriteVersions appends records with keys from VersionKey to one topic, reads them back into the handler, and reports
// for each whether it won. After an error, they may still count.
func WriteVersions(
	ctx context.Context, client *kgo.Client, at *Position, h Versioned, records ...*kgo.Record,
) (won []bool, err error) {
	if len(records) == 0 {
		return nil, nil
	}
	if err := Append(ctx, client, records...).FirstErr(); err != nil {
		return nil, err
	}
	last, j := records[len(records)-1], &jury{h, map[string]int{}, make([]bool, len(records))}
	for i, r := range records {
		j.index[string(r.Key)] = i
	}
	if err := Refresh(ctx, client, last.Topic, at, j); err != nil {
		return nil, err
	}
	if element(at.Offsets, 0) <= last.Offset {
		return nil, fmt.Errorf("the records written to topic %s cannot be read back: "+
			"it has an open transaction, or was recreated", last.Topic)
	}
	var tombstones []*kgo.Record
	for _, key := range h.Obsolete() {
		tombstones = append(tombstones, &kgo.Record{Topic: last.Topic, Key: []byte(key)})
	}
	Append(ctx, client, tombstones...) // the next write repeats those that fail
	return j.won, nil
}

// jury notes which of some records a handler accepts.
type jury struct {
	Versioned
	index map[string]int // by key
	won   []bool
}

func (j *jury) Apply(r *kgo.Record) {
	i, own := j.index[string(r.Key)]
	accepted := j.Accept(r)
	if own && accepted {
		j.won[i] = true
	}
}

func (j *jury) Reset(reason Reason) {
	clear(j.won)
	j.Versioned.Reset(reason)
}
