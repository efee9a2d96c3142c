package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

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
}

// findTiered returns the topics that --tiered restores.
func (o *restoreRun) findTiered(ctx context.Context, store *objstore.Store, at time.Time) ([]admin.TieredTopic, error) {
	topics, err := admin.FindTiered(ctx, store, o.cluster, o.topics, at)
	if errors.Is(err, admin.ErrTieredClusters) {
		return nil, hint.With(err, "select one with --source-cluster")
	} else if err != nil {
		return nil, err
	}
	const fix = "pass the tiering.location of the lost cluster; only closed segments of tiered topics are there"
	for _, name := range o.topics {
		if !slices.ContainsFunc(topics, func(t admin.TieredTopic) bool { return t.Name == name }) {
			return nil, hint.With(fmt.Errorf("%s has no tiered records of topic %s", store, name), fix)
		}
	}
	if len(topics) == 0 {
		return nil, hint.With(fmt.Errorf("%s has no tiered records", store), fix)
	}
	return topics, nil
}

// sourceOf presents tiered topics as a backup.
func sourceOf(topics []admin.TieredTopic, note func(string)) *backup.Source {
	s, byName := &backup.State{}, map[string]admin.TieredTopic{}
	for _, t := range topics {
		topic := backup.Topic{Name: t.Name, ID: t.ID, Replicas: t.Replicas, Settings: t.Settings}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, backup.Partition{Start: p.Start, End: p.End})
		}
		if byName[t.Name], s.Topics = t, append(s.Topics, topic); t.Began.After(s.Time) {
			s.Time = t.Began
		}
		if !t.Earlier.IsZero() { // --at includes the whole second
			note(fmt.Sprintf("the location also has records of topic %s from before it was recreated or lost data: "+
				"--at %s selects those", t.Name, t.Earlier.Add(-time.Second).Format(time.RFC3339)))
		}
	}
	return &backup.Source{State: s, Read: func(ctx context.Context, topic string, partition int,
		offset int64) ([]byte, int64, error) {
		return byName[topic].Partitions[partition].Read(ctx, offset)
	}}
}

// restoredRanges lists the partitions of the topics that were not skipped.
func restoredRanges(topics []admin.TieredTopic, restored *backup.State) (out []tieredOut) {
	for _, t := range topics {
		if slices.ContainsFunc(restored.Topics, func(r backup.Topic) bool { return r.Name == t.Name }) {
			for i, p := range t.Partitions {
				out = append(out, tieredOut{t.Name, i, p.Start, p.End, p.Arrived, p.MaxTimestamp})
			}
		}
	}
	return out
}

func printRanges(table *cli.Table, ranges []tieredOut) {
	table.Row("TOPIC", "PARTITION", "FIRST OFFSET", "LAST OFFSET", "ARRIVED UNTIL", "NEWEST TIMESTAMP")
	for _, r := range ranges {
		if r.Start == r.End {
			table.Values(r.Topic, r.Partition, "-", "-", "-", "-")
		} else {
			table.Values(r.Topic, r.Partition, r.Start, r.End-1, r.Arrived.Format(time.RFC3339),
				r.MaxTimestamp.Format(time.RFC3339))
		}
	}
	table.Linef("later records were not uploaded, and are not restored")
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
