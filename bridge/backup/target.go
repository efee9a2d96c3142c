package backup

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Unfinished returns the restore that has been interrupted in a cluster, or nil.
func Unfinished(ctx context.Context, client *kgo.Client) (*UnfinishedError, error) {
	checkpoints, err := newCluster(client, 0).readCheckpoints(ctx)
	if err != nil || len(checkpoints) == 0 {
		return nil, err
	}
	return unfinishedOf(checkpoints), nil
}

// rename applies RestoreOptions.As. The copy gets no consumer groups, and earlier restores do not concern it.
func (r *restore) rename(s *State) error {
	if r.As == "" {
		return nil
	}
	if len(r.Topics) != 1 || len(s.Topics) != 1 {
		return errors.New("only one topic at a time can be restored under another name")
	}
	original, renamed := s.Topics[0], &s.Topics[0]
	renamed.Name, s.Groups, r.mappings = r.As, nil, nil
	copies := map[string][]span{}
	for i, p := range original.Partitions {
		copies[dirOf(renamed, i)+"/"+p.Copy] = r.copies[dirOf(&original, i)+"/"+p.Copy]
	}
	r.copies = copies
	return nil
}

// onePartition reports whether the restore leaves the other partitions of its topic as they are.
func (r *restore) onePartition() bool { return r.Source != nil && r.Source.Partition != nil }

// partitionsTo returns those of a topic's partitions that the restore writes to.
func (r *restore) partitionsTo(count int) (indexes []int) {
	for i := range count {
		if !r.onePartition() || i == int(*r.Source.Partition) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// settleTopics gives the topics of a restore that has failed their own settings. The temporary ones would otherwise
// stay if it is abandoned.
func (r *restore) settleTopics(ctx context.Context, s *State) {
	prepared := &State{Topics: slices.DeleteFunc(slices.Clone(s.Topics), func(t Topic) bool {
		return r.replicas[t.Name] == 0 || r.used[t.Name]
	})}
	if len(prepared.Topics) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.timeout)
	defer cancel()
	checkpoints, err := r.readCheckpoints(ctx)
	if err != nil {
		r.note("the restored topics keep temporary settings, such as unlimited retention, until you resume: %v", err)
		return
	}
	r.failures = nil
	r.keepInherited(ctx, prepared)
	for _, t := range prepared.Topics {
		own := t.Settings
		t.Settings = map[string]string{}
		if t.Inherited == nil && r.Source == nil { // its retention may be among the cluster's settings, which come last
			t.Settings["retention.ms"] = lenient["retention.ms"]
		}
		maps.Copy(t.Settings, own)
		if strings.Contains(own["cleanup.policy"], "compact") && r.endsInsideObject(ctx, &t, checkpoints) {
			r.note("topic %s is not compacted until you resume the restore. If you abandon it and keep the topic, set "+
				"cleanup.policy=%s and the retention again", t.Name, own["cleanup.policy"])
			for _, name := range []string{"cleanup.policy", "retention.ms", "retention.bytes"} {
				t.Settings[name] = lenient[name]
			}
		}
		r.restoreSettings(ctx, t)
	}
	for _, failure := range r.failures {
		r.note("%s", failure)
	}
}

// endsInsideObject reports whether a topic may have records after a checkpoint. Resuming counts those, so compaction
// must not remove any.
func (r *restore) endsInsideObject(ctx context.Context, t *Topic, checkpoints map[topicPartition]checkpoint) bool {
	for i, p := range t.Partitions {
		of := topicPartition{t.Name, i}
		m, begun := checkpoints[of]
		if !begun || m.Offset >= p.End {
			continue
		}
		if end, err := r.offsetOf(ctx, of, latest, 0); err != nil || end != m.End {
			return true
		}
	}
	return false
}
