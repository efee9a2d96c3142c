package files

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/bridge/connect"
	"sluice/bridge/position"
)

const (
	stagingDir = "staged"
	// uploadsMax is how many files are encoded and uploaded at a time. It limits the memory and the open files.
	uploadsMax = 2
	// movesMax is higher, because the store copies the data.
	movesMax = 8
	// publishFilesMax is how many files are moved between updates of the state. After a timeout the next attempt
	// continues from there.
	publishFilesMax = 100
)

// commit writes the files of a batch and the positions, or neither. See DESIGN.md.
func (t *table) commit(ctx context.Context, b *batch, moves []connect.Move) error {
	if len(moves) == 0 {
		return nil
	}
	before, err := t.current(ctx)
	if err != nil {
		return err
	}
	if !before.isAt(moves) {
		return connect.ErrPositionChanged
	}
	first, id := moves[0].Partition, strings.ToLower(rand.Text())
	fence := before.fence(first)
	files, err := t.stage(ctx, b, fence, id)
	if err != nil {
		return err
	}
	// The staged files must stay after an error: the swap may have succeeded, or may still be on its way.
	if err := t.update(ctx, func(s *state) (bool, error) {
		if s.Partitions[first.Topic][first.ID].Commit == id {
			return false, nil
		}
		if s.ID != t.id || s.fence(first) != fence || !s.isAt(moves) {
			return false, connect.ErrPositionChanged
		}
		s.apply(id, moves, files)
		return true, nil
	}); err != nil || len(files) == 0 {
		return err
	}
	if err := t.publish(ctx, files); err != nil {
		return err
	}
	return t.sweep(ctx)
}

// stage uploads the files of a batch under names that readers do not match.
func (t *table) stage(ctx context.Context, b *batch, fence, commit string) ([]pendingFile, error) {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(uploadsMax)
	var files []pendingFile
	now := time.Now().UTC().Format("20060102T150405Z")
	for key, f := range b.files {
		unique := fmt.Sprintf("%s-%d", commit, len(files))
		staged := t.path(stagingDir + "/" + fence + "-" + unique)
		files = append(files, pendingFile{staged,
			fmt.Sprintf("%s/date=%s/%s-%s-%s%s", key.topic, key.day, t.connector, now, unique, f.layout.suffix)})
		g.Go(func() error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			contents := f.open()
			defer func() { _ = contents.Close() }()
			defer context.AfterFunc(ctx, func() { _ = contents.Close() })() // Upload cannot interrupt a read
			if _, err := t.store.Upload(ctx, staged, contents); !errors.Is(err, io.ErrClosedPipe) {
				return err
			}
			return fmt.Errorf("encode a file: %w", ctx.Err())
		})
	}
	return files, g.Wait()
}

// recover completes the commits of processes that have stopped halfway, and removes their unused files.
func (t *table) recover(ctx context.Context) error {
	s, err := t.current(ctx)
	if err != nil {
		return err
	}
	if err := t.publish(ctx, s.Pending); err != nil {
		return err
	}
	return t.sweep(ctx)
}

// publish moves committed files to their final names. Several processes may do so at the same time.
func (t *table) publish(ctx context.Context, files []pendingFile) error {
	for some := range slices.Chunk(files, publishFilesMax) {
		g, moving := errgroup.WithContext(ctx)
		g.SetLimit(movesMax)
		missing := make([]bool, len(some))
		for i, f := range some {
			g.Go(func() (err error) {
				missing[i], err = t.move(moving, f)
				return err
			})
		}
		if err := g.Wait(); err != nil {
			return err
		}
		var lost []string
		if err := t.update(ctx, func(s *state) (bool, error) {
			count := len(s.Pending)
			s.Pending = slices.DeleteFunc(s.Pending, func(f pendingFile) bool {
				i := slices.Index(some, f)
				if i >= 0 && missing[i] && !slices.Contains(lost, f.Name) {
					lost = append(lost, f.Name)
				}
				return i >= 0
			})
			return len(s.Pending) < count, nil
		}); err != nil {
			return err
		}
		if len(lost) > 0 {
			return fmt.Errorf("committed output files are missing from %s (%s); their rows are lost unless another "+
				"program has processed them. Exclude the staging prefix _sluice/ from the object store's lifecycle rules",
				t.store, strings.Join(lost, ", "))
		}
	}
	return nil
}

// move gives a file its final name. It reports whether the file exists under neither name.
func (t *table) move(ctx context.Context, f pendingFile) (missing bool, err error) {
	failure := t.store.Move(ctx, f.Staged, f.Name)
	if !errors.Is(failure, fs.ErrNotExist) {
		return false, failure
	}
	if _, err := t.store.Size(ctx, f.Staged); !errors.Is(err, fs.ErrNotExist) { // something else was not found
		return false, errors.Join(failure, err)
	}
	if _, err = t.store.Size(ctx, f.Name); errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	return false, err
}

// sweep removes the staged files that can no longer be committed. It lists them before it reads the state, so that the
// fence of a listed file cannot be newer than that state.
func (t *table) sweep(ctx context.Context) error {
	var staged []string
	for o, err := range t.store.Files(ctx, t.path(stagingDir)) {
		if err != nil {
			return err
		}
		staged = append(staged, o.Name)
	}
	if len(staged) == 0 {
		return nil
	}
	s, err := t.current(ctx)
	if err != nil {
		return err
	}
	keep := map[string]bool{noFence: true} // fences and names
	for topic, partitions := range s.Partitions {
		for n := range partitions {
			keep[s.fence(position.Partition{Topic: topic, ID: n})] = true
		}
	}
	for _, f := range s.Pending {
		keep[f.Staged] = true
	}
	for _, name := range staged {
		if fence, _, _ := strings.Cut(path.Base(name), "-"); !keep[name] && !keep[fence] {
			if err := t.store.Remove(ctx, name); err != nil {
				return err
			}
		}
	}
	return nil
}
