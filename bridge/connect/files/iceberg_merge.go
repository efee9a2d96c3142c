package files

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"sluice/bridge/internal/iceberg"
)

const (
	// mergedBytesMax limits the result of a merge, and so the memory for one of its inputs.
	// Limit: Size up to which an Iceberg sink merges files.
	mergedBytesMax = 128 << 20
	// smallFileBytes is so cheap to rewrite that such a file is merged with any smaller one.
	smallFileBytes = 1 << 20
	// openDayFiles is how many files a merge needs while their day is still being written.
	openDayFiles = 8
	// dayOpenFor is how long after its end a day counts as being written.
	dayOpenFor = time.Hour
	// mergingMax lets expiry run in between while a backlog is merged.
	mergingMax = 5 * time.Minute
	// orphanGrace is how long another process may take from the start of a file to its commit.
	orphanGrace = time.Hour
	// collectEvery is long, because the search for orphans lists the location and reads all manifests.
	collectEvery = 24 * time.Hour
)

// upkeep is what Maintain remembers between calls.
type upkeep struct {
	collect time.Time                // when to delete orphans next
	settled map[tablePartition]int64 // closed days with nothing to merge, and their sequence number then
	damaged map[string]error         // by file name
}

type tablePartition struct {
	table string
	iceberg.Partition
}

func newUpkeep() upkeep {
	return upkeep{time.Now().Add(2 * orphanGrace), map[tablePartition]int64{}, map[string]error{}}
}

// Maintain implements connect.MaintainedSink. It expires snapshots, merges small files and deletes orphans.
func (s *tableSink) Maintain(ctx context.Context, topics []string) error {
	l, err := s.lake(ctx)
	if err != nil {
		return explain(err)
	}
	failures := []error{l.Expire(ctx, s.o.SnapshotRetention)}
	deadline := time.Now().Add(mergingMax)
	for _, topic := range topics {
		if err := l.mergeTable(ctx, tableName(topic), deadline); err != nil {
			failures = append(failures, fmt.Errorf("merge the files of table %s: %w", tableName(topic), err))
		}
	}
	if !time.Now().Before(l.collect) {
		if err = l.Collect(ctx, orphanGrace); err == nil {
			l.collect = time.Now().Add(collectEvery)
		}
	}
	return explain(errors.Join(append(failures, err, l.damage())...))
}

// damage reports the rows that readers cannot get.
func (l *lake) damage() error {
	const fix = "restore the location from a backup, or refill a new one"
	snapshot := l.Snapshot()
	defer snapshot.Close()
	if losses := snapshot.Losses(); len(losses) > 0 {
		return fmt.Errorf("rows are missing, because both copies of table metadata were corrupt (%s): %s",
			losses[0].Cause, fix)
	}
	first := ""
	for name := range l.damaged {
		first = min(cmp.Or(first, name), name)
	}
	if first != "" {
		return fmt.Errorf("%w (%d such files): %s", l.damaged[first], len(l.damaged), fix)
	}
	return nil
}

// mergeTable merges the files of each day, the latest first.
func (l *lake) mergeTable(ctx context.Context, table string, deadline time.Time) error {
	snapshot := l.Snapshot()
	defer snapshot.Close()
	days, err := snapshot.Partitions(ctx, table)
	if err != nil {
		return err
	}
	for _, day := range slices.Backward(days) {
		key := tablePartition{table, day.Partition}
		if day.Files < 2 || l.settled[key] == day.Sequence || time.Now().After(deadline) {
			continue
		}
		files, err := snapshot.Files(ctx, table, day.Partition)
		if err != nil {
			return err
		}
		files = slices.DeleteFunc(files, func(f iceberg.File) bool { return l.damaged[f.Name] != nil })
		open := time.Since(iceberg.Day.Start(day.Partition+1)) < dayOpenFor
		switch files = mergeable(files); {
		case len(files) >= openDayFiles || len(files) >= 2 && !open:
			spec, _ := snapshot.Spec(table)
			// Another process may have merged the files since it took over the topic.
			if err := l.merge(ctx, table, spec.Fields, files); err != nil && !errors.Is(err, iceberg.ErrGone) &&
				!errors.Is(err, iceberg.ErrDamaged) {
				return err
			}
		case !open:
			l.settled[key] = day.Sequence
		}
	}
	return nil
}

// mergeable returns the smallest files of a day, oldest first. A file is included only if the smaller ones add half of
// its size, so a row is rewritten only a few times, however often late rows arrive.
func mergeable(files []iceberg.File) []iceberg.File {
	slices.SortStableFunc(files, func(a, b iceberg.File) int { return cmp.Compare(a.Bytes, b.Bytes) })
	n, smaller := 0, int64(0)
	for i, f := range files {
		if smaller+f.Bytes > mergedBytesMax {
			break
		}
		if f.Bytes <= max(smallFileBytes, 2*smaller) {
			n = i + 1
		}
		smaller += f.Bytes
	}
	slices.SortStableFunc(files[:n], func(a, b iceberg.File) int { return cmp.Compare(a.Sequence, b.Sequence) })
	return files[:n]
}

// merge replaces files of one day with one that has the table's current columns.
func (l *lake) merge(ctx context.Context, table string, fields []iceberg.Field, files []iceberg.File) error {
	uploads := l.Batch()
	defer uploads.Close(ctx)
	var rows int64
	merged, err := l.write(ctx, uploads, table, files[0].Partition, fields, func(yield func(parquet.Row, error) bool) {
		for _, f := range files {
			rows += f.Rows
			for values, err := range l.read(ctx, f, fields) {
				if !yield(values, err) {
					return
				}
			}
		}
	})
	if err == nil && merged.Rows != rows {
		err = fmt.Errorf("read %d rows instead of %d", merged.Rows, rows)
	}
	if err != nil {
		return err
	}
	return l.Commit(ctx, func(tx *iceberg.Tx) error {
		tx.Replace(table, files, []iceberg.File{merged})
		return nil
	})
}

// read verifies a data file, and returns its rows in the given columns.
func (l *lake) read(ctx context.Context, f iceberg.File, fields []iceberg.Field) iter.Seq2[parquet.Row, error] {
	return func(yield func(parquet.Row, error) bool) {
		data := bytes.NewBuffer(make([]byte, 0, f.Bytes))
		err := l.Copy(ctx, data, f)
		if errors.Is(err, iceberg.ErrDamaged) {
			err = l.noteDamage(ctx, f, err)
		} else if err == nil {
			if err = readRows(data.Bytes(), fields, yield); err != nil {
				err = fmt.Errorf("read %s: %w", f.Name, err)
			}
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

// noteDamage excludes a file from merges, unless it is missing because another process has merged it.
func (l *lake) noteDamage(ctx context.Context, f iceberg.File, cause error) error {
	snapshot, err := l.recent(ctx, 0)
	if err != nil {
		return err
	}
	defer snapshot.Close()
	table, _, _ := strings.Cut(f.Name, "/")
	files, err := snapshot.Files(ctx, table, f.Partition)
	if slices.ContainsFunc(files, func(listed iceberg.File) bool { return listed.Name == f.Name }) {
		l.damaged[f.Name] = cause
	}
	return cmp.Or(err, cause)
}

// readRows passes the rows of a data file to yield until it returns false.
func readRows(data []byte, fields []iceberg.Field, yield func(parquet.Row, error) bool) error {
	file, err := parquet.OpenFile(bytes.NewReader(data), int64(len(data)), parquet.SkipPageIndex(true))
	if err != nil {
		return err
	}
	var written []iceberg.Field
	text, _ := file.Lookup(fieldsKey)
	if err := json.Unmarshal([]byte(text), &written); err != nil {
		return fmt.Errorf("invalid metadata %s: %w", fieldsKey, err)
	}
	c, rows := newConversion(fields, written), make([]parquet.Row, rowsPerWrite)
	for _, group := range file.RowGroups() {
		reader := group.Rows()
		for err = nil; err == nil; {
			var n int
			n, err = reader.ReadRows(rows)
			for _, values := range rows[:n] {
				if !yield(c.convert(values), nil) {
					_ = reader.Close() // the caller has stopped
					return nil
				}
			}
		}
		if _ = reader.Close(); !errors.Is(err, io.EOF) { // closing only frees memory
			return err
		}
	}
	return nil
}
