package iceberg

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"
)

// Tx collects the changes of one commit. Its Snapshot is the state before them, and is valid during the call of
// Commit's function. Commit returns the errors of its methods.
type Tx struct {
	*Snapshot
	next    *pointer
	edits   map[string]*edit
	changed bool
	err     error
	// importing is set if the added files are not from a Batch.
	importing bool
}

// edit is the changes to one table. Even an empty one writes a new table metadata file.
type edit struct {
	partitions map[Partition]*change
	// appends and deletes are set if the table's rows change.
	appends, deletes bool
	relist           bool // write a manifest list even if no partition changes
}

// change is the changes to one partition. Even an empty one writes a new manifest.
type change struct{ add, remove, update []File }

func (tx *Tx) edit(table string) *edit {
	if tx.next.Tables[table] == nil {
		tx.err = cmp.Or(tx.err, errNoTable(table))
	}
	if tx.edits[table] == nil {
		tx.edits[table], tx.changed = &edit{partitions: map[Partition]*change{}}, true
	}
	return tx.edits[table]
}

func (tx *Tx) change(table string, p Partition) *change {
	e := tx.edit(table)
	if e.partitions[p] == nil {
		e.partitions[p] = &change{}
	}
	return e.partitions[p]
}

// SetState replaces the caller's state. Every commit rewrites it, so keep it to some kilobytes.
func (tx *Tx) SetState(state []byte) {
	tx.next.State, tx.changed = bytes.Clone(state), tx.changed || !bytes.Equal(state, tx.p.State)
}

// ClearLosses removes the losses that Losses has returned, after the caller has recorded them in its state.
func (tx *Tx) ClearLosses() { tx.next.Losses, tx.changed = nil, tx.changed || len(tx.p.Losses) > 0 }

// Define creates a table, or changes its fields and properties. Fields are matched by id: they can be added if they
// are optional, renamed, removed, made optional, and widened as Iceberg allows. An unchanged Spec changes nothing.
func (tx *Tx) Define(name string, s Spec) {
	t := tx.next.Tables[name]
	if t == nil {
		t = &table{UUID: newUUID(), Location: tx.w.location, Portable: true}
	}
	before := mustJSON(t)
	if !tableName.MatchString(name) {
		tx.err = cmp.Or(tx.err, fmt.Errorf("invalid table name %q: use a to z, digits, and _ . or -", name))
	} else if err := t.define(s); err != nil {
		tx.err = cmp.Or(tx.err, fmt.Errorf("define table %s: %w", name, err))
	} else if !bytes.Equal(before, mustJSON(t)) {
		tx.next.Tables[name] = t
		tx.edit(name)
	}
}

func newUUID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // it never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// Add adds files of an open Batch to a table.
func (tx *Tx) Add(table string, files ...File) {
	if tx.Replace(table, nil, files); len(files) > 0 {
		tx.edit(table).appends = true
	}
}

// Remove removes files from a table. The commit fails with ErrGone if the table does not list one of them.
func (tx *Tx) Remove(table string, files ...File) {
	if tx.Replace(table, files, nil); len(files) > 0 {
		tx.edit(table).deletes = true
	}
}

// Replace is Remove and Add for files with the same rows, as in a merge. Incremental readers skip such a commit.
func (tx *Tx) Replace(table string, old, merged []File) {
	for _, f := range old {
		c := tx.change(table, f.Partition)
		c.remove = append(c.remove, f)
	}
	for _, f := range merged {
		c := tx.change(table, f.Partition)
		c.add = append(c.add, f)
	}
}

// Update stores new Properties and Flags of files. The commit fails with ErrGone if the table does not list one.
func (tx *Tx) Update(table string, files ...File) {
	for _, f := range files {
		c := tx.change(table, f.Partition)
		c.update = append(c.update, f)
	}
}

// added returns the files that the transaction adds.
func (tx *Tx) added() (files []File) {
	for _, e := range tx.edits {
		for _, c := range e.partitions {
			files = append(files, c.add...)
		}
	}
	return files
}

func (e *edit) operation() string {
	switch {
	case e.appends && e.deletes:
		return "overwrite"
	case e.appends:
		for _, c := range e.partitions {
			if len(c.remove) > 0 { // readers would take the merged files for new rows
				return "overwrite"
			}
		}
		return "append"
	case e.deletes:
		return "delete"
	}
	return "replace"
}

// apply returns a partition's files after the change, and those that it has removed.
func (c *change) apply(before []File, r revision) (files, removed []File, err error) {
	files = slices.Clone(before)
	index := func(name string) int { return slices.IndexFunc(files, func(f File) bool { return f.Name == name }) }
	for n, f := range slices.Concat(c.update, c.remove) {
		switch i := index(f.Name); {
		case i < 0:
			return nil, nil, fmt.Errorf("%s: %w", f.Name, ErrGone)
		case n < len(c.update):
			files[i].Properties, files[i].Flags = f.Properties, f.Flags
		default:
			removed = append(removed, files[i])
			files = slices.Delete(files, i, i+1)
		}
	}
	for _, f := range c.add {
		if index(f.Name) >= 0 {
			return nil, nil, fmt.Errorf("%s is added twice", f.Name)
		}
		f.Sequence, f.snapshot = min(cmp.Or(f.Sequence, r.Sequence), r.Sequence), r.ID
		files = append(files, f)
	}
	slices.SortStableFunc(files, func(a, b File) int { return cmp.Compare(a.Sequence, b.Sequence) })
	return files, removed, nil
}
