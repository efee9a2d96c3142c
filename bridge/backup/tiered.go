package backup

import (
	"context"
	"iter"
	"maps"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Source has records to restore that are not in a backup, such as those in the store of tiered storage.
type Source struct {
	// State needs only Time and Topics. Time identifies it when an interrupted restore resumes.
	State *State
	// Read returns committed batches that begin at or before offset, and the offset to read next.
	Read func(ctx context.Context, topic string, partition int, offset int64) (batches []byte, next int64, err error)
	// Partition is the only one to restore of the only topic, unless it is nil. An existing topic keeps its settings.
	Partition *int32
}

// piece is a run of batches, after which a partition's checkpoint is saved.
type piece struct {
	name    string
	batches []byte
	next    int64
}

// pieces yields the records of a partition from an offset on.
func (r *restore) pieces(ctx context.Context, t *Topic, i int, from int64) iter.Seq2[piece, error] {
	p, name := &t.Partitions[i], t.Name
	if r.As != "" {
		name = r.Topics[0]
	}
	return func(yield func(piece, error) bool) {
		for at := from; r.Source != nil && at < p.End; {
			batches, next, err := r.Source.Read(ctx, name, i, at)
			if at = next; !yield(piece{topicPartition{t.Name, i}.String(), batches, next}, err) {
				return
			}
		}
		spans, _ := p.chain(r.copies[dirOf(t, i)+"/"+p.Copy], from)
		for _, s := range spans {
			batches, err := r.Store.Get(ctx, s.object.Name)
			if !yield(piece{s.object.Name, batches, s.next}, err) {
				return
			}
		}
	}
}

// whileTiered are added to the lenient settings of a tiered topic, whose records may not fit on the target's disks.
var whileTiered = map[string]string{"remote.storage.enable": "true", "local.retention.ms": "1"}

func (t *Topic) isTiered() bool {
	return strings.EqualFold(strings.TrimSpace(t.Settings["remote.storage.enable"]), "true")
}

// temporarySettings returns the settings that a topic has during its restore.
func (t *Topic) temporarySettings() map[string]string {
	all := maps.Clone(lenient)
	if t.isTiered() {
		maps.Copy(all, whileTiered)
	}
	return all
}

// beginTiering is separate from the lenient settings, because a target without tiered storage rejects it.
func (r *restore) beginTiering(ctx context.Context, t *Topic) {
	if !t.isTiered() || r.used[t.Name] {
		return
	}
	settings := maps.Clone(whileTiered)
	// Only closed segments leave the disk, so the default size would need room for 1 GiB in each partition.
	for _, name := range [...]string{"segment.bytes", "internal.segment.bytes", "segment.ms"} {
		if value, ok := t.Settings[name]; ok {
			settings[name] = value
		}
	}
	if err := r.alter(ctx, kmsg.ConfigResourceTypeTopic, t.Name, settingsOf(settings), nil); err != nil {
		r.note("all records of the tiered topic %s must fit on the cluster's disks: %v", t.Name, err)
	}
}
