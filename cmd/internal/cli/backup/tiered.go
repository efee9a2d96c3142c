package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/backup"
	"sluice/cmd/internal/cli"
	"sluice/core/admin"
	"sluice/core/hint"
	"sluice/core/objstore"
)

// tieredOut is what a restore from tiered storage has brought back of a partition, in the source's offsets.
type tieredOut struct {
	Topic        string    `json:"topic"`
	Partition    int       `json:"partition"`
	Start        int64     `json:"start"`
	End          int64     `json:"end"` // the first offset that is not restored
	Arrived      time.Time `json:"arrived,omitzero"`
	MaxTimestamp time.Time `json:"max_timestamp,omitzero"`
	// Complete is a time by which no later record had arrived.
	Complete time.Time         `json:"complete_until,omitzero"`
	Gaps     []admin.TieredGap `json:"gaps,omitempty"`
}

// tieredRestore is the part of a restore that reads the store of tiered storage.
type tieredRestore struct {
	store *objstore.Store
	query admin.TieredQuery
	note  func(string)
	found admin.TieredContents
}

// openTiered selects the records that --tiered restores, and makes them the source of the options.
func (o *restoreRun) openTiered(c *cobra.Command, options *backup.RestoreOptions) (*tieredRestore, error) {
	ctx := c.Context()
	r := &tieredRestore{store: options.Store, note: options.Note,
		query: admin.TieredQuery{Cluster: o.cluster, Topics: o.topics, At: options.At, Deleted: o.deleted}}
	if c.Flags().Changed("partition") {
		r.query.Partition = &o.partition
	}
	unfinished, err := backup.Unfinished(ctx, options.Client)
	if err != nil {
		return nil, err
	}
	if unfinished != nil && options.At.IsZero() { // what was restored so far may be in the same store by now
		r.query.At = unfinished.Backup
	}
	if err := r.search(ctx); err != nil {
		if unfinished != nil && len(r.found.Topics) == 0 {
			return nil, errors.Join(unfinished, err)
		}
		return nil, err
	}
	var target *admin.DescribedTopic
	if r.query.Partition != nil {
		if target, err = o.selectLost(c, r); err != nil {
			return nil, err
		}
	}
	r.explain(ctx)
	options.Source = r.source()
	if target != nil && o.as == "" { // the other partitions stay as they are
		t := &options.Source.State.Topics[0]
		t.Replicas = 1
		for len(t.Partitions) < len(target.Partitions) {
			t.Partitions = append(t.Partitions, backup.Partition{})
		}
	}
	return r, nil
}

// search fails unless the store has records for the query, and all topics that it names.
func (r *tieredRestore) search(ctx context.Context) (err error) {
	r.found, err = admin.SearchTiered(ctx, r.store, r.query)
	if errors.Is(err, admin.ErrTieredClusters) {
		return hint.With(err, "select one with --source-cluster. A running cluster renews \"last running\" every "+
			"5 minutes, and `sluice cluster status` shows the id of the one that you restore into")
	} else if err != nil {
		return err
	}
	what := "tiered records"
	if i := slices.IndexFunc(r.query.Topics, func(name string) bool { return r.topic(name) == nil }); i >= 0 {
		what += " of topic " + r.query.Topics[i]
	} else if len(r.found.Topics) > 0 {
		return nil
	}
	if r.query.Partition != nil {
		what += fmt.Sprintf(", partition %d", *r.query.Partition)
	}
	fix := "pass the tiering.location of the lost cluster; only closed segments of tiered topics are there"
	switch {
	case r.query.Deleted:
		fix = "--deleted finds a topic from about 10 seconds after its deletion until its objects are removed, " +
			"15 minutes later"
	case len(r.found.Deleted) > 0:
		fix = r.deletedNote()
	}
	return hint.With(errors.Join(fmt.Errorf("%s has no %s", r.store, what), errors.Join(r.found.Corrupt...)), fix)
}

func (r *tieredRestore) topic(name string) *admin.TieredTopic {
	i := slices.IndexFunc(r.found.Topics, func(t admin.TieredTopic) bool { return t.Name == name })
	if i < 0 {
		return nil
	}
	return &r.found.Topics[i]
}

func (r *tieredRestore) deletedNote() string {
	return "these topics were deleted, but still have objects, which --deleted --topics NAME restores: " +
		strings.Join(r.found.Deleted, ", ")
}

// selectLost passes over the records that a recreated partition has uploaded itself. It returns the partition's topic
// in the cluster, or nil.
func (o *restoreRun) selectLost(c *cobra.Command, r *tieredRestore) (*admin.DescribedTopic, error) {
	var target admin.DescribedTopic
	var cluster kadm.Metadata
	err := o.WithClient(c, func(ctx context.Context, kafka *kgo.Client) (err error) {
		client := admin.New(kafka, o.Timeout)
		if target, err = client.DescribeTopic(ctx, o.topics[0], false); err != nil {
			return err
		}
		client.AddTiers(ctx, &target)
		cluster, err = o.Admin(kafka).BrokerMetadata(ctx)
		return err
	})
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	stored := r.found.Topics[0]
	i := slices.IndexFunc(target.Partitions, func(p admin.DescribedPartition) bool {
		return p.Partition == o.partition
	})
	if !r.query.At.IsZero() || o.deleted || stored.Cluster != cluster.Cluster || i < 0 {
		return &target, nil
	}
	tiers, newest := target.Partitions[i].Tiers, stored.Partitions[o.partition]
	switch {
	case tiers == nil:
		err := fmt.Errorf("partition %d of topic %s has no leader, or is not tiered", o.partition, stored.Name)
		return nil, hint.With(err, "run `sluice doctor`, or select the records with --at")
	case tiers.Remote == 0 && newest.Start < newest.End:
		return &target, nil
	case stored.Earlier.IsZero():
		return nil, fmt.Errorf("%s has only the records that partition %d of topic %s still has", r.store, o.partition,
			stored.Name)
	}
	r.query.At = stored.Earlier
	return &target, r.search(c.Context())
}

// explain notes what the selection omits or cannot know, and keeps the objects of deleted topics from the purge.
func (r *tieredRestore) explain(ctx context.Context) {
	if len(r.found.Deleted) > 0 {
		r.note(r.deletedNote())
	}
	for _, t := range r.found.Topics {
		if !t.Earlier.IsZero() { // --at includes the whole second
			r.note(fmt.Sprintf("the location also has records of topic %s from before it was recreated or lost data: "+
				"--at %s selects those", t.Name, t.Earlier.Add(-time.Second).Format(time.RFC3339)))
		}
		if t.Inherited == nil && t.Settings["retention.ms"] == "" {
			r.note(fmt.Sprintf("topic %s had the retention of its cluster, which an earlier release did not "+
				"record. It gets this cluster's default: check retention.ms before its records expire", t.Name))
		}
		if !r.query.Deleted {
			continue
		}
		if err := t.Hold(ctx); err != nil {
			r.note(fmt.Sprintf("the objects of topic %s may be removed during the restore: %v", t.Name, err))
		}
	}
}

// source presents the tiered topics as a backup.
func (r *tieredRestore) source() *backup.Source {
	s := &backup.State{}
	for _, t := range r.found.Topics {
		topic := backup.Topic{Name: t.Name, ID: t.ID, Replicas: t.Replicas, Settings: t.Settings,
			Inherited: t.Inherited}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, backup.Partition{Start: p.Start, End: p.End})
		}
		s.Topics = append(s.Topics, topic)
		if t.Began.After(s.Time) {
			s.Time = t.Began
		}
	}
	read := func(ctx context.Context, topic string, partition int, offset int64) ([]byte, int64, error) {
		return r.topic(topic).Partitions[partition].Salvage(ctx, offset)
	}
	return &backup.Source{State: s, Read: read, Partition: r.query.Partition}
}

// ranges lists the partitions of the topics that were not skipped. as is the new name of the only topic, or "".
func (r *tieredRestore) ranges(ctx context.Context, restored *backup.State, as string) ([]tieredOut, error) {
	var out []tieredOut
	var failure error
	for _, topic := range restored.Topics {
		t := r.topic(topic.Name)
		if as != "" {
			t = &r.found.Topics[0]
		}
		for i, p := range t.Partitions {
			if r.query.Partition != nil && i != int(*r.query.Partition) {
				continue
			}
			gaps, err := p.Gaps(ctx)
			if err != nil {
				failure = fmt.Errorf("the records were restored, but their gaps cannot be listed: %w", err)
			}
			out = append(out, tieredOut{topic.Name, i, p.Start, p.End, p.Arrived, p.MaxTimestamp, p.Complete, gaps})
		}
	}
	return out, failure
}

// incomplete returns an error if the store lacked records. With allowed, it only notes the corrupt heads.
func (r *tieredRestore) incomplete(ranges []tieredOut, allowed bool) error {
	for _, err := range r.found.Corrupt {
		r.note("a partition may lack its records: " + err.Error())
	}
	var offsets int64
	for _, p := range ranges {
		for _, g := range p.Gaps {
			offsets += g.End - g.Start
		}
	}
	if allowed || offsets == 0 && len(r.found.Corrupt) == 0 {
		return nil
	}
	err := fmt.Errorf("the intact records were restored, but the objects of %d offsets are missing or corrupt", offsets)
	if len(r.found.Corrupt) > 0 {
		err = fmt.Errorf("%w, and %d partitions have a corrupt list of objects", err, len(r.found.Corrupt))
	}
	return hint.With(err, "keep the location. If you find the missing objects, put them back and restore the topic "+
		"again with --topics TOPIC --as NEW")
}

func printRanges(table *cli.Table, ranges []tieredOut) {
	table.Row("TOPIC", "PARTITION", "FIRST OFFSET", "LAST OFFSET", "COMPLETE UNTIL", "NEWEST TIMESTAMP")
	for _, r := range ranges {
		complete := "unknown"
		if !r.Complete.IsZero() {
			complete = r.Complete.Format(time.RFC3339)
		}
		if r.Start == r.End {
			table.Values(r.Topic, r.Partition, "-", "-", "-", "-")
		} else {
			table.Values(r.Topic, r.Partition, r.Start, r.End-1, complete, r.MaxTimestamp.Format(time.RFC3339))
		}
	}
	table.Linef("later records were not uploaded, and are not restored")
	for _, r := range ranges {
		for _, g := range r.Gaps {
			table.Linef("gap in topic %s, partition %d: %s: %s", r.Topic, r.Partition, g, g.Cause)
		}
	}
}

// tieredHint is restoreHint for --tiered. It never advises deleting a topic, which would purge the source's objects.
func tieredHint(c *cobra.Command, err error) error {
	e, unfinished := errors.AsType[*backup.UnfinishedError](err)
	switch {
	case unfinished && e.Cause == nil:
		return hint.With(err, "to resume the unfinished restore, run its original `sluice restore` command again. "+
			"To abandon it and keep its records, run `sluice group delete "+backup.RestoreGroup+"`")
	case errors.Is(err, backup.ErrExists):
		return hint.With(err, "use --skip-existing to restore only the other topics, or --topics TOPIC --as NEW to "+
			"restore one under a new name. To refill a recreated partition, use --topics TOPIC --partition N, with "+
			"--append if it has new records. Do not delete a topic to make room: that purges its tiered records")
	}
	return backupHint(c, err)
}

// suggestTiered adds the fix for a location that has tiered storage in place of a backup.
func suggestTiered(c *cobra.Command, store *objstore.Store, err error) error {
	if !errors.Is(err, backup.ErrNone) {
		return err
	}
	if topics, failed := admin.FindTiered(c.Context(), store, "", nil, time.Time{}); len(topics) > 0 ||
		errors.Is(failed, admin.ErrTieredClusters) {
		return hint.With(err, "the location has tiered storage: pass --tiered to restore its records")
	}
	return err
}
