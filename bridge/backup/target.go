package backup

import (
	"context"
	"errors"
	"maps"
	"slices"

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

// settleTiered gives the tiered topics of a restore that has failed their own settings. The temporary ones would
// otherwise stay if it is abandoned. Other topics keep them, because compaction would make resuming inexact.
func (r *restore) settleTiered(ctx context.Context, s *State) {
	prepared := &State{Topics: slices.DeleteFunc(slices.Clone(s.Topics), func(t Topic) bool {
		return !t.isTiered() || r.replicas[t.Name] == 0 || r.used[t.Name]
	})}
	if len(prepared.Topics) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.timeout)
	defer cancel()
	r.failures = nil
	r.keepInherited(ctx, prepared)
	for _, t := range prepared.Topics {
		if t.Inherited == nil && r.Source == nil { // its retention may be among the cluster's settings, which come last
			own := t.Settings
			t.Settings = map[string]string{"retention.ms": lenient["retention.ms"]}
			maps.Copy(t.Settings, own)
		}
		r.restoreSettings(ctx, t)
	}
	for _, failure := range r.failures {
		r.note("%s", failure)
	}
}
