package iceberg

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice/core/objstore"
)

// Export is a snapshot without its location. Together with the data files, its JSON form is a backup.
type Export struct {
	Pointer json.RawMessage   `json:"pointer"`
	Files   map[string][]File `json:"files"` // by table
}

// Export lists the snapshot's contents. A partition whose metadata is lost becomes a Loss in the result, and is also
// described in damage.
func (s *Snapshot) Export(ctx context.Context) (e *Export, damage []error, err error) {
	p := s.p.bare()
	e = &Export{Files: map[string][]File{}}
	for _, name := range s.Tables() {
		list, err := s.list(ctx, name)
		if err != nil {
			return nil, nil, err
		}
		if l, lost := s.lossOf(name, list); lost {
			p.Losses, damage = append(p.Losses, l), append(damage, errors.New(l.Cause))
		}
		for _, m := range list {
			files, err := s.manifest(ctx, name, m.name)
			if isDamage(err) {
				damage = append(damage, err)
				p.Losses = append(p.Losses, Loss{Table: name, Partition: m.Partition, Rows: m.Rows, Cause: err.Error()})
			} else if err != nil {
				return nil, nil, err
			}
			e.Files[name] = append(e.Files[name], files...)
		}
	}
	e.Pointer = p.encode()
	return e, damage, nil
}

// ErrNotEmpty is returned by Import for a location that has other tables.
var ErrNotEmpty = errors.New("the location already has tables")

// CheckImport returns ErrNotEmpty unless the location has no tables, or has these from an earlier Import. done reports
// the latter.
func (e *Export) CheckImport(ctx context.Context, store *objstore.Store) (done bool, err error) {
	_, _, done, err = e.open(ctx, store)
	return done, err
}

func (e *Export) open(ctx context.Context, store *objstore.Store) (w *Warehouse, p *pointer, done bool, err error) {
	if p, err = decodePointer(e.Pointer); err != nil {
		return nil, nil, false, err
	}
	for table, files := range e.Files {
		if i := slices.IndexFunc(files, func(f File) bool {
			return !ownName.MatchString(f.Name) || !strings.HasPrefix(f.Name, table+dataDir)
		}); i >= 0 {
			return nil, nil, false, fmt.Errorf("invalid name of a data file: %q", files[i].Name)
		}
	}
	if w, err = Open(ctx, store, Options{}); err != nil {
		return nil, nil, false, err
	}
	now := w.current()
	if done = slices.Contains(now.Recent, imported+p.id()); !done && now.id() != "" {
		err = fmt.Errorf("%s: %w", store, ErrNotEmpty)
	}
	return w, p, done, err
}

// imported marks the id of an exported commit in the pointer that Import writes.
const imported = "import-"

// Import creates the tables in a location to which the caller has copied the data files, under their names.
func (e *Export) Import(ctx context.Context, store *objstore.Store) error {
	w, p, done, err := e.open(ctx, store)
	if err != nil || done {
		return err
	}
	return w.Commit(ctx, func(tx *Tx) error {
		if tx.p.id() != "" {
			return fmt.Errorf("%s: %w", store, ErrNotEmpty)
		}
		own := tx.next.id()
		*tx.next = *p.clone()
		tx.next.Sequence, tx.next.Recent = max(p.Sequence, tx.p.Sequence)+1, []string{imported + p.id(), own}
		tx.next.Spared, tx.changed, tx.importing = nil, true, true
		for name, t := range tx.next.Tables {
			t.Location, t.Revisions, t.Version = w.location, nil, 0
			t.Portable, t.RewriteBefore = true, 0
			tx.edit(name)
			tx.Add(name, e.Files[name]...)
		}
		return nil
	})
}
