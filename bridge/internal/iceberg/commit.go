package iceberg

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"sluice/core/objstore"
	"sluice/core/wait"
)

const (
	// attemptsMax limits the conflicts of one commit. Each conflict means that another writer has made progress.
	attemptsMax = 30
	// conflictPause is the longest pause after the first conflict. It grows with each further one.
	conflictPause = 20 * time.Millisecond
	// revisionsMax limits the snapshots in a table's metadata. The files of older ones still get their grace time.
	revisionsMax = 32
	// trashMax limits the pointer to about 2 MB while files cannot be deleted. Collect finds the files beyond it.
	trashMax = 20_000
	// swapCheckName is the file with which a bucket's conditional writes are tested.
	swapCheckName = "conditional-write-test"
)

// Commit reads the pointer, calls change, and commits the transaction atomically. After a conflict with another
// process it calls change again with the new state, so change checks the caller's preconditions and has no other
// effects. change may read the Tx and use a Batch, but not Refresh or Commit. A transaction that changes nothing is not
// written.
//
// After an error nothing is committed, unless it matches ErrUnknown. In that case the added files cannot be added
// again.
func (w *Warehouse) Commit(ctx context.Context, change func(*Tx) error) error {
	if w.options.ReadOnly {
		return errReadOnly
	}
	if err := w.lock(ctx); err != nil {
		return err
	}
	defer w.unlock()
	if !w.swapChecked {
		if err := w.store.CheckSwap(ctx, swapCheckName); err != nil {
			return err
		}
		w.swapChecked = true
	}
	for n := 1; ; n++ {
		err := w.attempt(ctx, change)
		if !errors.Is(err, errLostRace) || n == attemptsMax {
			return err
		}
		if !wait.Sleep(ctx, rand.N(time.Duration(n)*conflictPause)) {
			return ctx.Err()
		}
	}
}

var errLostRace = fmt.Errorf("commit to %s: %w", pointerName, objstore.ErrConflict)

// attempt is one try of a commit.
type attempt struct {
	*Tx
	written  []string          // manifests and manifest lists
	metadata map[string][]byte // the new table metadata files, by table
}

func (w *Warehouse) attempt(ctx context.Context, change func(*Tx) error) error {
	if err := w.load(ctx); err != nil {
		return err
	}
	base := w.Snapshot()
	defer base.Close()
	a := attempt{Tx: &Tx{Snapshot: base, next: base.p.clone(), edits: map[string]*edit{}, changed: w.recovered}}
	a.next.Sequence++
	a.next.Recent = append(a.next.Recent[max(0, len(a.next.Recent)+1-recentMax):], randomID())
	if err := change(a.Tx); err != nil || a.err != nil || !a.changed {
		return cmp.Or(err, a.err)
	}
	err := a.prepare(ctx)
	if err == nil {
		err = a.swap(ctx)
	}
	if err != nil && !errors.Is(err, ErrUnknown) {
		for _, name := range a.written { // Collect deletes any that remain
			_ = w.remove(ctx, trash{Name: name})
		}
		return err
	}
	w.forget(a.added())
	if err == nil {
		a.publish(ctx)
	}
	return err
}

// prepare writes the manifests and manifest lists, and completes the next pointer.
func (a *attempt) prepare(ctx context.Context) error {
	if err := a.checkAdded(); err != nil {
		return err
	}
	names := slices.Sorted(maps.Keys(a.edits))
	for _, name := range names {
		t, e := a.next.Tables[name], a.edits[name]
		if t.Version > 0 {
			a.discard(t.metadataName(name), t.Published.Bytes)
		}
		t.Version, t.Updated = t.Version+1, max(t.Updated+1, time.Now().UnixMilli())
		if e.relist || len(e.partitions) > 0 {
			if err := a.revise(ctx, name); err != nil {
				return fmt.Errorf("table %s: %w", name, err)
			}
		}
	}
	a.next.Trash = a.next.Trash[max(0, len(a.next.Trash)-trashMax):]
	a.metadata = map[string][]byte{}
	extra := map[string]string{pointerProperty: string(a.next.bare().encode())}
	for _, name := range names {
		t := a.next.Tables[name]
		data := mustJSON(t.metadataJSON(name, extra))
		a.metadata[name], t.Published = data, published{int64(len(data)), objstore.Sum(data)}
	}
	return nil
}

// checkAdded returns ErrStale unless all added files are certain to exist.
func (a *attempt) checkAdded() error {
	a.w.mu.Lock()
	defer a.w.mu.Unlock()
	for _, f := range a.added() {
		if u, ok := a.w.mu.pending[f.Name]; !a.importing && (!ok || u.sequence < a.p.Floor) {
			return fmt.Errorf("%s: %w", f.Name, ErrStale)
		}
	}
	return nil
}

// discard schedules the deletion of a file that this commit replaces.
func (a *attempt) discard(name string, bytes int64) {
	a.next.Trash = append(a.next.Trash, trash{a.next.Sequence, name, bytes})
}

// lose records a loss, and protects the data files with a prefix from Collect.
func (a *attempt) lose(l Loss, prefix string) {
	a.next.Losses, a.next.Spared[prefix] = append(a.next.Losses, l), a.p.Sequence
	a.edits[l.Table].deletes = true
}

// revise gives a table a new revision.
func (a *attempt) revise(ctx context.Context, name string) error {
	t, e := a.next.Tables[name], a.edits[name]
	head := t.head()
	r := revision{ID: 1 + rand.Int64N(math.MaxInt64), Parent: head.ID, Sequence: a.next.Sequence, Time: t.Updated,
		Schema: t.Schema}
	list, err := a.list(ctx, name)
	if err != nil {
		return err
	}
	if l, lost := a.lossOf(name, list); lost {
		a.lose(l, name+dataDir)
	}
	list = slices.Clone(list)
	for _, p := range slices.Sorted(maps.Keys(e.partitions)) {
		if list, err = a.rewrite(ctx, name, p, list, r); err != nil {
			return err
		}
		t.Ranges = t.Ranges || p.IsRange()
	}
	if err := t.Transform.checkDisjoint(list); err != nil {
		return err
	}
	data, err := t.encodeList(list, r)
	if err != nil {
		return err
	}
	if r.List, err = a.write(ctx, name, listLabel, data); err != nil {
		return err
	}
	a.w.cache.put(r.List, list, len(list)*(manifestOverhead+2*len(r.List)))
	total := sum(list)
	r.Operation, r.ListBytes, r.Files, r.Rows, r.Bytes = e.operation(), int64(len(data)), total.Files, total.Rows,
		total.Bytes
	moved := false
	for _, m := range list {
		r.ManifestBytes += m.length
		moved = moved || m.location != a.w.location
	}
	if !moved && t.Location != a.w.location { // the earlier revisions name the old location
		t.Location, t.Revisions = a.w.location, nil
	}
	if head.List != "" {
		a.discard(head.List, head.ListBytes)
	}
	t.Revisions = append(slices.Clone(t.Revisions[max(0, len(t.Revisions)+1-revisionsMax):]), r)
	return nil
}

const listLabel = "list"

func sum(list []manifest) (t Totals) {
	for _, m := range list {
		t.Files, t.Rows, t.Bytes = t.Files+m.Files, t.Rows+m.Rows, t.Bytes+m.Bytes
	}
	return t
}

// rewrite replaces the manifest of a partition in list.
func (a *attempt) rewrite(ctx context.Context, name string, p Partition, list []manifest,
	r revision) (_ []manifest, err error) {
	t := a.next.Tables[name]
	var files []File
	i, found := search(list, p)
	if found {
		old := list[i]
		if files, err = a.manifest(ctx, name, old.name); isDamage(err) {
			a.lose(Loss{Table: name, Partition: p, Rows: old.Rows, Cause: err.Error()},
				name+dataDir+t.Transform.label(p)+"_")
		} else if err != nil {
			return nil, err
		}
		a.discard(old.name, old.length)
		list = slices.Delete(list, i, i+1)
	}
	files, removed, err := a.edits[name].partitions[p].apply(files, r)
	for _, f := range removed {
		a.discard(f.Name, f.Bytes)
	}
	if len(files) == 0 {
		return list, err
	}
	data, err := t.encodeManifest(a.w.location, files, r)
	if err != nil {
		return nil, err
	}
	m := summarize(files, r)
	m.location, m.length = a.w.location, int64(len(data))
	m.name, err = a.write(ctx, name, t.Transform.label(p), data)
	return slices.Insert(list, i, m), err
}

// write stores a manifest or manifest list, and its copy.
func (a *attempt) write(ctx context.Context, table, label string, data []byte) (string, error) {
	name := fileName(table, metadataDir, label, a.next.Sequence, objstore.Sum(data)+".avro")
	a.written = append(a.written, name)
	if err := a.w.put(ctx, name, data); err != nil {
		return "", err
	}
	return name, a.w.put(ctx, copyOf(name), data)
}

func (w *Warehouse) put(ctx context.Context, name string, data []byte) error {
	_, err := w.store.Upload(ctx, name, bytes.NewReader(data))
	return err
}

// swap replaces the pointer. After an error, it reads the pointer to find out the result.
func (a *attempt) swap(ctx context.Context) error {
	w, data, old := a.w, a.next.encode(), a.w.version
	a.next.size = int64(len(data))
	err := w.store.Swap(ctx, pointerName, data, old)
	if err == nil {
		w.version, w.recovered = unread, false
		w.adopt(a.next)
		return nil
	}
	if w.load(ctx) == nil {
		switch now := w.current(); {
		case w.version == old && !isBucket(w.location):
			return err
		case w.version == old || w.recovered: // a request that has timed out can still arrive
		case slices.Contains(now.Recent, a.next.id()):
			// A directory shows the new file even if its sync has failed. Only a later commit proves it durable.
			if now.id() != a.next.id() || errors.Is(err, objstore.ErrConflict) || isBucket(w.location) {
				return nil
			}
		case slices.Contains(now.Recent, a.p.id()) || a.p.id() == "" && len(now.Recent) < recentMax:
			return errLostRace
		}
	}
	return fmt.Errorf("%w: %w", ErrUnknown, err)
}

// unread is the version of a pointer file that this process has written, but not read yet.
const unread objstore.Version = "unread"

func isBucket(location string) bool { return strings.HasPrefix(location, "s3://") }

// publish writes the files that are derived from a committed pointer. Expire writes them again after a failure.
func (a *attempt) publish(ctx context.Context) {
	_ = a.w.put(ctx, pointerCopy, a.w.current().encode())
	for _, name := range slices.Sorted(maps.Keys(a.metadata)) {
		if t := a.next.Tables[name]; a.w.put(ctx, t.metadataName(name), a.metadata[name]) == nil {
			_ = a.w.put(ctx, name+hintName, t.hint())
		}
	}
}
