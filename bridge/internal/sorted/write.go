package sorted

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"iter"
	"slices"

	"github.com/parquet-go/parquet-go/format"

	"sluice/core/objstore"
)

const (
	// fileBytesDefault is large enough for query engines, and small enough to be replaced quickly after damage.
	fileBytesDefault = 128 << 20
	// fileGroupsMax ends a file, whose directory and footer take 12 KB of the writer's memory for each row group.
	fileGroupsMax = 512
	// groupTextBytes ends a row group, so that long texts do not make it large. It is checked every stepRows rows.
	groupTextBytes = 4 << 20
	stepRows       = 256
)

// Output says where and how Write stores rows.
type Output struct {
	Store  *objstore.Store
	Schema *Schema
	// Name returns a name that was never used before.
	Name func() string
	// Sequence is copied to the files. The output of a merge gets the largest of its inputs.
	Sequence int64
	// FileBytes is the size from which the next row group starts a new file. 0 means 128 MiB.
	FileBytes int64
}

// Write stores runs, which must be in the order of measure, device and time. Without rows it writes no file. After an
// error it tries to remove the files that it wrote.
func Write(ctx context.Context, out Output, runs iter.Seq2[*Run, error]) (files []File, err error) {
	next, stop := iter.Pull2(divide(ctx, runs))
	defer stop()
	e := newEncoder(out.Schema)
	first, err, more := next()
	for ; more && err == nil; first, err, more = next() {
		w := fileWriter{Output: &out, encoder: e, file: File{Name: out.Name(), Sequence: out.Sequence}}
		err = w.upload(ctx, first, next)
		if files = append(files, w.file); err != nil {
			break
		}
	}
	if err == nil {
		return files, nil
	}
	for _, f := range files {
		_ = out.Store.Remove(ctx, f.Name) // otherwise it is an orphan, as after a crash
	}
	return nil, err
}

// groupRows is the contents of a row group.
type groupRows struct {
	rows   Run
	series []series
}

// divide collects runs into row groups. Each is valid until the next.
func divide(ctx context.Context, runs iter.Seq2[*Run, error]) iter.Seq2[*groupRows, error] {
	return func(yield func(*groupRows, error) bool) {
		var g groupRows
		for run, err := range runs {
			if err == nil {
				err = cmp.Or(ctx.Err(), g.checkOrder(run))
			}
			if err != nil {
				yield(nil, err)
				return
			}
			for from := g.add(run, 0); from < run.Len(); from = g.add(run, from) {
				if !yield(&g, nil) {
					return
				}
				g.rows.Reset("", "")
				g.series = g.series[:0]
			}
		}
		if g.rows.Len() > 0 {
			yield(&g, nil)
		}
	}
}

func (g *groupRows) checkOrder(run *Run) error {
	n := g.rows.Len()
	if n > 0 && run.Len() > 0 {
		last := g.series[len(g.series)-1].Key
		if cmp.Or(last.compare(Key{run.Measure, run.Device}), cmp.Compare(g.rows.Times[n-1], run.Times[0])) > 0 {
			return fmt.Errorf("BUG: measure %q of device %s comes after later rows", run.Measure, run.Device)
		}
	}
	if !slices.IsSorted(run.Times) {
		return fmt.Errorf("BUG: the times of measure %q of device %s are out of order", run.Measure, run.Device)
	}
	return nil
}

// add takes rows of a run until the group is full, and returns the first row that it did not take.
func (g *groupRows) add(run *Run, from int) int {
	key := Key{run.Measure, run.Device}
	for from < run.Len() && g.rows.Len() < groupRowsMax && g.rows.wordBytes < groupTextBytes {
		if n := len(g.series); n == 0 || g.series[n-1].Key != key {
			if n == groupSeriesMax {
				break
			}
			g.series = append(g.series, series{Key: key})
		}
		to := min(run.Len(), from+stepRows, from+groupRowsMax-g.rows.Len())
		g.rows.appendRows(run, from, to)
		g.series[len(g.series)-1].end, from = g.rows.Len(), to
	}
	return from
}

// bounds returns the extent of the rows, and the times of each page.
func (g *groupRows) bounds(pageRows int) (e extent, spans []span) {
	times := g.rows.Times
	e = extent{g.series[0].clone(), g.series[len(g.series)-1].clone(), times[0], times[0], int64(len(times))}
	for part := range slices.Chunk(times, pageRows) {
		s := span{slices.Min(part), slices.Max(part)}
		spans, e.minTime, e.maxTime = append(spans, s), min(e.minTime, s.min), max(e.maxTime, s.max)
	}
	return e, spans
}

// fileWriter writes one file.
type fileWriter struct {
	*Output
	encoder   *encoder
	to        io.Writer
	file      File
	groups    []group
	rowGroups []format.RowGroup
}

// upload streams the file to the store.
func (w *fileWriter) upload(ctx context.Context, rows *groupRows, next func() (*groupRows, error, bool)) error {
	r, pipe := io.Pipe()
	done, sum := make(chan error), sha256.New()
	go func() {
		_, err := w.Store.Upload(ctx, w.file.Name, r)
		_ = r.CloseWithError(err)
		done <- err
	}()
	w.to = io.MultiWriter(sum, pipe)
	err := w.writeFile(rows, next)
	_ = pipe.CloseWithError(err)
	w.file.Checksum = hex.EncodeToString(sum.Sum(nil))
	return cmp.Or(err, <-done)
}

// writeFile writes a row group, and more from next until the file is full.
func (w *fileWriter) writeFile(rows *groupRows, next func() (*groupRows, error, bool)) error {
	err := w.write([]byte(parquetMagic))
	for more := true; more && err == nil; rows, err, more = next() {
		if err = w.writeGroup(rows); err != nil {
			return err
		}
		if w.file.Size >= cmp.Or(w.FileBytes, fileBytesDefault) || len(w.groups) == fileGroupsMax {
			break
		}
	}
	if err != nil {
		return err
	}
	tail, err := appendFooter(appendDirectory(nil, w.groups), w.Schema, w.rowGroups)
	if err != nil {
		return err
	}
	return w.write(tail)
}

func (w *fileWriter) write(parts ...[]byte) error {
	for _, part := range parts {
		if _, err := w.to.Write(part); err != nil {
			return err
		}
		w.file.Size += int64(len(part))
	}
	return nil
}

func (w *fileWriter) writeGroup(rows *groupRows) error {
	e := w.encoder
	extent, spans := rows.bounds(e.pageRows)
	g := group{extent: extent, offset: w.file.Size, keyBytes: e.encode(w.Schema, &rows.rows, rows.series)}
	if e.err != nil {
		return e.err
	} else if len(e.data) > blockBytesMax {
		return fmt.Errorf("a row group of %d bytes exceeds the limit of %d", len(e.data), blockBytesMax)
	}
	g.dataBytes = len(e.data) - g.keyBytes
	index := appendIndex(nil, &g, e.pageRows, spans, e.chunks)
	g.indexBytes = frameBytes + len(index)
	w.groups, w.rowGroups = append(w.groups, g), append(w.rowGroups, e.rowGroup(&g))

	f, devices := &w.file, e.metas[1].Statistics
	if f.Rows == 0 {
		f.MinMeasure, f.MinDevice, f.MinTime, f.MaxTime = g.first.Measure, g.first.Device, g.minTime, g.maxTime
	}
	f.MinDevice, f.MaxDevice = min(f.MinDevice, string(devices.MinValue)), max(f.MaxDevice, string(devices.MaxValue))
	f.MaxMeasure, f.MinTime, f.MaxTime = g.last.Measure, min(f.MinTime, g.minTime), max(f.MaxTime, g.maxTime)
	f.Rows += g.rows
	return w.write(appendFrame(nil, groupMagic, index), index, e.data)
}
