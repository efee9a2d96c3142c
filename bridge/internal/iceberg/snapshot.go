package iceberg

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

// Snapshot is the state of all tables at one commit. It is safe for concurrent use. Until it is closed, this process
// deletes none of its files; other processes keep them for the grace time of their Expire.
type Snapshot struct {
	w *Warehouse
	p *pointer
}

// Snapshot returns the latest state that this process has read or committed. It does not block. Close it after use.
func (w *Warehouse) Snapshot() *Snapshot {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := &Snapshot{w, w.mu.current}
	w.mu.pins[s] = true
	return s
}

// Close allows Expire to delete the snapshot's files.
func (s *Snapshot) Close() {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	delete(s.w.mu.pins, s)
}

// Sequence is the number of the commit. It decreases if the location is restored, or its pointer recovered.
func (s *Snapshot) Sequence() int64 { return s.p.Sequence }

// State returns the value of the last SetState. Do not modify it.
func (s *Snapshot) State() []byte { return s.p.State }

// Loss is a part of a table whose metadata was damaged in all copies. The table no longer lists that part's files.
type Loss struct {
	Table     string    `json:"table,omitempty"` // empty if all tables and the state are lost
	Partition Partition `json:"partition"`
	Whole     bool      `json:"whole,omitempty"` // any partition may be affected
	Rows      int64     `json:"rows"`            // 0 if unknown
	Cause     string    `json:"cause"`
}

// Losses returns the losses since the last Tx.ClearLosses.
func (s *Snapshot) Losses() []Loss { return s.p.Losses }

// Tables returns the names of the tables, sorted.
func (s *Snapshot) Tables() []string { return slices.Sorted(maps.Keys(s.p.Tables)) }

// Spec returns the definition of a table, and the highest field id that it has ever had. That is 0 if the table does
// not exist.
func (s *Snapshot) Spec(table string) (_ Spec, lastFieldID int) {
	t := s.p.Tables[table]
	if t == nil {
		return Spec{}, 0
	}
	return Spec{t.Schemas[t.Schema], t.Transform, t.PartitionBy, t.SortBy, t.Properties}, t.lastFieldID()
}

// Totals sums up data files.
type Totals struct{ Files, Rows, Bytes int64 }

// Totals returns the size of a table without accessing the store.
func (s *Snapshot) Totals(table string) Totals {
	r := s.p.Tables[table].head()
	return Totals{r.Files, r.Rows, r.Bytes}
}

// Summary describes a partition that has files.
type Summary struct {
	Partition Partition
	Totals
	Sequence int64  // of the last commit that changed the partition
	Flags    uint32 // those that any file has
}

// Partitions returns a table's partitions in ascending order. It reads only the manifest list. If the error matches
// ErrDamaged, some partitions are lost or the snapshot has expired; the next Expire turns the former into a Loss.
func (s *Snapshot) Partitions(ctx context.Context, table string) ([]Summary, error) {
	list, err := s.list(ctx, table)
	if err != nil {
		return nil, err
	}
	if l, lost := s.lossOf(table, list); lost {
		return nil, s.w.damaged(s.p.Tables[table].head().List, fmt.Sprintf("%d rows cannot be found", l.Rows))
	}
	summaries := make([]Summary, len(list))
	for i, m := range list {
		summaries[i] = m.Summary
	}
	return summaries, nil
}

// Files returns the data files of a partition by ascending Sequence. If the error matches ErrDamaged,
// only this partition is affected, and the next Expire turns it into a Loss.
func (s *Snapshot) Files(ctx context.Context, table string, p Partition) ([]File, error) {
	list, err := s.list(ctx, table)
	i, found := search(list, p)
	if !found {
		return nil, err
	}
	files, err := s.manifest(ctx, table, list[i].name)
	return slices.Clone(files), err
}

func search(list []manifest, p Partition) (int, bool) {
	return slices.BinarySearchFunc(list, p, func(m manifest, p Partition) int { return m.Partition.Compare(p) })
}

// manifest returns the files in a manifest. The cache shares the result.
func (s *Snapshot) manifest(ctx context.Context, table, name string) ([]File, error) {
	return cached(ctx, s.w, name, func(data []byte) ([]File, int, error) {
		if _, isRange := rangeIn(name); isRange {
			return decodeManifest(data, table, Unpartitioned)
		}
		return decodeManifest(data, table, s.p.Tables[table].Transform)
	})
}

// list returns a table's manifests by partition. The cache shares the result.
func (s *Snapshot) list(ctx context.Context, table string) ([]manifest, error) {
	name := s.p.Tables[table].head().List
	if name == "" {
		return nil, nil
	}
	list, err := cached(ctx, s.w, name, func(data []byte) ([]manifest, int, error) { return decodeList(data, table) })
	if isDamage(err) {
		return s.rebuildList(ctx, table)
	}
	return list, err
}
