package artifact

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/systopic"
	"sluice/core/topiclog"
)

// ErrNotFound is returned for an artifact that was never uploaded, or was deleted.
var ErrNotFound = errors.New("the artifact is not in the cluster")

// latest is the timestamp with which ListOffsets returns the end of a log.
const latest = -1

func describe(ctx context.Context, kafka *kgo.Client, topic string) (topiclog.Log, error) {
	logs, err := topiclog.Describe(ctx, kafka, topic)
	if err != nil {
		return topiclog.Log{}, err
	}
	if len(logs) != 1 {
		return topiclog.Log{}, fmt.Errorf("the topic %s has %d partitions and must have 1", topic, len(logs))
	}
	return logs[0], nil
}

func manifests(ctx context.Context, kafka *kgo.Client) (map[string]Manifest, error) {
	log, err := describe(ctx, kafka, systopic.Artifacts)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, nil
	}
	var end int64
	if err == nil {
		end, _, err = log.Offset(ctx, latest)
	}
	all := map[string]Manifest{}
	if err == nil {
		err = log.Scan(ctx, 0, end, func(r *kgo.Record) {
			var m Manifest
			if delete(all, string(r.Key)); json.Unmarshal(r.Value, &m) == nil && m.Ref() == string(r.Key) &&
				m.Validate() == nil {
				all[m.Ref()] = m
			}
		})
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", systopic.Artifacts, err)
	}
	return all, nil
}

// List returns the manifests of all artifacts, sorted by name and version as text.
func List(ctx context.Context, kafka *kgo.Client) ([]Manifest, error) {
	all, err := manifests(ctx, kafka)
	list := make([]Manifest, 0, len(all))
	for _, ref := range slices.Sorted(maps.Keys(all)) {
		list = append(list, all[ref])
	}
	return list, err
}

// Find returns the manifest of NAME@VERSION, or ErrNotFound.
func Find(ctx context.Context, kafka *kgo.Client, ref string) (Manifest, error) {
	all, err := manifests(ctx, kafka)
	m, ok := all[ref]
	if err == nil && !ok {
		err = fmt.Errorf("%s: %w", ref, ErrNotFound)
	}
	return m, err
}

// Read passes an artifact's chunks to take, in order, from the chunk with the index first. It requests a chunk only
// after take has returned for the previous one, and stops at take's first error. It returns ErrNotFound if a chunk is
// missing, and does not retry failed requests.
func Read(ctx context.Context, kafka *kgo.Client, m Manifest, first int64, take func(chunk []byte) error) error {
	log, err := describe(ctx, kafka, systopic.ArtifactChunks)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		err = ErrNotFound
	}
	log.FetchBytes = 1 // one batch
	r := reader{log: log}
	for i := first; err == nil && i < m.chunks(); i++ {
		var chunk []byte
		if chunk, err = r.chunk(ctx, m, i); err == nil {
			if err := take(chunk); err != nil {
				return err
			}
		}
	}
	if err != nil {
		return fmt.Errorf("read %s from %s: %w", m.Ref(), systopic.ArtifactChunks, err)
	}
	return nil
}

// reader finds chunks by their timestamps, because offsets change when a cluster is restored.
type reader struct {
	log     topiclog.Log
	fetched []*kgo.Record
	next    int64 // the offset after fetched
	started bool
}

func (r *reader) chunk(ctx context.Context, m Manifest, i int64) (_ []byte, err error) {
	at := m.chunkTime(i).UnixMilli()
	if !r.started {
		if r.next, _, err = r.log.Offset(ctx, at); err != nil {
			return nil, err
		}
		r.started = true
	}
	for {
		for len(r.fetched) > 0 {
			record := r.fetched[0]
			r.fetched = r.fetched[1:]
			switch {
			case string(record.Key) != m.chunkKey(i) || record.Timestamp.UnixMilli() < at: // of another upload
			case len(record.Value) != m.chunkBytes(i): // deleted
				return nil, ErrNotFound
			default:
				return record.Value, nil
			}
		}
		if r.next < 0 {
			return nil, ErrNotFound
		}
		f, err := r.log.Fetch(ctx, r.next, 0)
		if err != nil {
			return nil, err
		}
		if f.From >= f.End {
			return nil, ErrNotFound
		}
		if r.fetched, r.next, err = f.Records(); err != nil {
			return nil, err
		}
		if r.next == f.From { // throttled
			return nil, fmt.Errorf("fetching offset %d returned no records", f.From)
		}
	}
}
