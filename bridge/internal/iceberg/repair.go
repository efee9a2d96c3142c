package iceberg

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"syscall"

	"sluice/core/objstore"
)

func isDamage(err error) bool { return errors.Is(err, ErrDamaged) }

// read returns a small file if its checksum is sum.
func (w *Warehouse) read(ctx context.Context, name, sum string) ([]byte, error) {
	data, _, err := w.store.Load(ctx, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, w.damaged(name, "it does not exist")
	case err == nil && objstore.Sum(data) != sum:
		return nil, w.damaged(name, "its checksum does not match")
	}
	return data, err
}

// checksumIn returns the checksum in the name of a manifest or manifest list.
func checksumIn(name string) string {
	return strings.TrimSuffix(name[strings.LastIndexByte(name, '_')+1:], ".avro")
}

// readEither returns a manifest or manifest list from an intact copy, and repairs the other. It reads the second copy
// only if the first is unusable, or if both is set.
func (w *Warehouse) readEither(ctx context.Context, name string, both bool) ([]byte, error) {
	data, err := w.read(ctx, name, checksumIn(name))
	if err == nil && !both {
		return data, nil
	}
	second, errSecond := w.read(ctx, copyOf(name), checksumIn(name))
	switch {
	case err == nil && errSecond == nil:
		return data, nil
	case err == nil:
		name, err = copyOf(name), errSecond
	case errSecond == nil:
		data = second
	case isDamage(err): // it is lost only if the second copy is damaged too, and not just unavailable
		return nil, errSecond
	default:
		return nil, err
	}
	if isDamage(err) {
		if w.repaired(name, err); !w.options.ReadOnly {
			_ = w.put(ctx, name, data) // the next read tries again
		}
	}
	return data, nil
}

// salvage returns the latest pointer of which a copy exists: in memory, in its own file, or in table metadata.
func (w *Warehouse) salvage(ctx context.Context) (*pointer, error) {
	names, highest, err := w.survey(ctx)
	if err != nil {
		return nil, err
	}
	best := cmp.Or(w.current(), &pointer{})
	var unreadable error
	intact := false
	for _, name := range append([]string{pointerCopy}, names...) {
		p, err := w.readCopy(ctx, name)
		switch {
		case errors.Is(err, syscall.EIO):
			unreadable = err
		case err != nil && !isDamage(err):
			return nil, err
		case err == nil:
			intact = true
			if p.Sequence > best.Sequence {
				best = p
			}
		}
	}
	if unreadable != nil && !intact { // the whole disk may be unavailable
		return nil, unreadable
	}
	if best.Sequence == 0 && highest > 0 {
		best = &pointer{Sequence: highest, Spared: map[string]int64{"": highest},
			Losses: []Loss{{Whole: true, Cause: w.damaged(pointerName, "so are all of its copies").Error()}}}
	}
	return best, nil
}

// survey returns the table metadata files in the location, and the highest sequence number of the other files.
func (w *Warehouse) survey(ctx context.Context) (metadata []string, highest int64, err error) {
	for o, err := range w.store.Files(ctx, "") {
		if err != nil {
			return nil, 0, err
		}
		if sequence, ok := sequenceOf(o.Name); ok {
			highest = max(highest, sequence)
		} else if metadataName.MatchString(o.Name) {
			metadata = append(metadata, o.Name)
		}
	}
	return metadata, highest, nil
}

// readCopy returns the pointer in its copy, or in a table metadata file.
func (w *Warehouse) readCopy(ctx context.Context, name string) (*pointer, error) {
	data, _, err := w.store.Load(ctx, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var metadata struct{ Properties map[string]string }
	if name != pointerCopy && json.Unmarshal(data, &metadata) == nil {
		data = []byte(metadata.Properties[pointerProperty])
	}
	return decodePointer(data)
}

// rebuildList replaces a manifest list that is damaged in both copies. It takes each partition's latest manifest that
// existed at the table's last revision, and that no commit up to then has replaced.
func (s *Snapshot) rebuildList(ctx context.Context, table string) ([]manifest, error) {
	head := s.p.Tables[table].head()
	if list, ok := s.w.cache.get(head.List + rebuilt).([]manifest); ok {
		return list, nil
	}
	sizes := map[string]int64{}
	for o, err := range s.w.store.Files(ctx, table) {
		if err != nil {
			return nil, err
		}
		sequence, ok := sequenceOf(o.Name)
		if ok && sequence <= head.Sequence && strings.HasSuffix(o.Name, ".avro") &&
			!strings.Contains(o.Name, "/"+listLabel+"_") {
			sizes[strings.Replace(o.Name, copyDir, metadataDir, 1)] = o.Size
		}
	}
	for _, t := range s.p.Trash {
		delete(sizes, t.Name)
	}
	var list []manifest
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		m, err := s.describe(ctx, table, name)
		if err != nil && !isDamage(err) {
			return nil, err
		}
		if i, found := search(list, m.Partition); m.Files > 0 && !found {
			list = slices.Insert(list, i, m)
		} else if m.Files > 0 && m.Sequence > list[i].Sequence {
			list[i] = m
		}
	}
	if _, lost := s.lossOf(table, list); !lost {
		s.w.repaired(head.List, s.w.damaged(head.List, "the list was rebuilt from the manifests"))
	}
	s.w.cache.put(head.List+rebuilt, list, len(list)*(manifestOverhead+2*len(head.List)))
	return list, nil
}

// lossOf reports whether a rebuilt list lacks rows.
func (s *Snapshot) lossOf(table string, list []manifest) (Loss, bool) {
	head := s.p.Tables[table].head()
	missing := head.Rows - sum(list).Rows
	if missing <= 0 {
		return Loss{}, false
	}
	return Loss{Table: table, Whole: true, Rows: missing,
		Cause: s.w.damaged(head.List, "so are some of its manifests").Error()}, true
}

// rebuilt marks a rebuilt manifest list in the cache.
const rebuilt = "#rebuilt"

// describe returns the list entry for a manifest.
func (s *Snapshot) describe(ctx context.Context, table, name string) (manifest, error) {
	data, err := s.w.readEither(ctx, name, false)
	if err != nil {
		return manifest{}, err
	}
	files, err := s.manifest(ctx, table, name)
	sequence, _ := sequenceOf(name)
	m := summarize(files, revision{ID: s.p.Tables[table].head().ID, Sequence: sequence})
	m.name, m.location, m.length = name, s.p.Tables[table].Location, int64(len(data))
	return m, err
}

// Repair verifies both copies of all current metadata. It restores a damaged copy from the other, and records a Loss
// where that is not possible. It does not read data files.
func (w *Warehouse) Repair(ctx context.Context) error {
	if err := w.Refresh(ctx); err != nil {
		return err
	}
	s := w.Snapshot()
	defer s.Close()
	broken := map[string]bool{}
	check := func(name string) error {
		_, err := w.readEither(ctx, name, true)
		if broken[name] = isDamage(err); broken[name] {
			return nil
		}
		return err
	}
	if err := s.walk(ctx, check, nil); err != nil {
		return err
	}
	return w.Commit(ctx, func(tx *Tx) error {
		for _, name := range tx.Tables() {
			all := broken[tx.p.Tables[name].head().List]
			if all {
				tx.edit(name).relist = true
			}
			list, err := tx.list(ctx, name)
			if err != nil {
				return err
			}
			for _, m := range list {
				if all || broken[m.name] { // if the cache still has the manifest, nothing is lost
					tx.change(name, m.Partition)
				}
			}
		}
		return tx.republish(ctx)
	})
}

// walk visits the manifest lists and manifests of the snapshot, and its data files unless file is nil.
func (s *Snapshot) walk(ctx context.Context, metadata func(name string) error, file func(File) error) error {
	for _, table := range s.Tables() {
		head := s.p.Tables[table].head()
		if head.List == "" {
			continue
		}
		list, err := s.list(ctx, table)
		if err = cmp.Or(err, metadata(head.List)); err != nil {
			return err
		}
		for _, m := range list {
			if err := metadata(m.name); err != nil {
				return err
			}
			if file == nil {
				continue
			}
			files, err := s.manifest(ctx, table, m.name)
			for i := 0; i < len(files) && err == nil; i++ {
				err = file(files[i])
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// republish makes the commit write all derived files that are missing, damaged or out of date, and the metadata of
// tables that have moved.
func (tx *Tx) republish(ctx context.Context) error {
	if p, err := tx.w.readCopy(ctx, pointerCopy); err != nil && !isDamage(err) {
		return err
	} else if tx.p.Sequence > 0 && (err != nil || p.id() != tx.p.id()) {
		tx.changed = true
	}
	for name, t := range tx.p.Tables {
		_, err := tx.w.read(ctx, t.metadataName(name), t.Published.Checksum)
		if err == nil {
			_, err = tx.w.read(ctx, name+hintName, objstore.Sum(t.hint()))
		}
		if isDamage(err) {
			tx.edit(name)
		} else if err != nil {
			return err
		}
		if t.Location != tx.w.location || !t.Portable {
			if err := tx.rewriteOutdated(ctx, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// relocationsMax limits the manifests of a table that rewriteOutdated adds to a commit, so that others do not wait.
const relocationsMax = 64

// rewriteOutdated makes the commit rewrite some of the manifests that name another location or have an earlier schema.
func (tx *Tx) rewriteOutdated(ctx context.Context, name string) error {
	list, err := tx.list(ctx, name)
	if err != nil {
		return err
	}
	t := tx.next.Tables[name]
	if !t.Portable {
		t.RewriteBefore = cmp.Or(t.RewriteBefore, tx.next.Sequence)
	}
	outdated := slices.DeleteFunc(slices.Clone(list), func(m manifest) bool {
		return m.location == tx.w.location && m.Sequence >= t.RewriteBefore
	})
	tx.edit(name).relist = true
	for _, m := range outdated[:min(len(outdated), relocationsMax)] {
		tx.change(name, m.Partition)
	}
	if len(outdated) <= relocationsMax {
		t.Portable, t.RewriteBefore = true, 0
	}
	return nil
}
