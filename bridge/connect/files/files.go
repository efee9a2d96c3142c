// Package files writes readings or records into files, each record exactly once.
//
// Sink appends to one file per topic and hour in a local directory. A checkpoint holds the lengths of the files during
// an append, so that an incomplete write can be truncated after a crash.
//
// PartitionedSink writes immutable files in Hive-style date partitions to an object store or a directory. DESIGN.md
// describes its commit protocol, and the sink of TableOptions, which writes Iceberg tables.
package files

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
	"sluice/core/payload"
)

// Sink is a directory.
type Sink struct {
	o      Options
	format format
	book   *book
}

// New touches nothing yet.
func New(o Options) (*Sink, error) {
	f, err := newFormat(o.Format, o.Columns)
	if err != nil {
		return nil, err
	}
	if o.Dir == "" {
		return nil, errors.New("dir: an output directory is required: set `dir`, " +
			"or set `location` to write files partitioned by date")
	}
	return &Sink{o: o, format: f}, nil
}

// Open takes the directory, and cuts off what was not written to its end.
func (s *Sink) Open(context.Context) (err error) {
	if err := os.MkdirAll(s.o.Dir, 0o755); err != nil {
		return fmt.Errorf("create the output directory: %w", err)
	}
	s.book, err = openBook(s.o.Dir, s.o.Name)
	return err
}

// Tend makes Parquet files of the hours that are over.
func (s *Sink) Tend(context.Context) error {
	if !s.format.gathered {
		return nil
	}
	if err := s.book.verify(); err != nil {
		return err
	}
	return s.book.finish(time.Now())
}

// Close gives the directory back.
func (s *Sink) Close() {
	if s.book != nil {
		s.book.close()
		s.book = nil
	}
}

// Convert makes the lines of a record.
func (s *Sink) Convert(r *kgo.Record) (any, error) {
	if s.o.Format == JSONLines {
		return message(r)
	}
	found, err := s.format.columns.Decode(r)
	return s.ConvertReadings(r, found), err
}

// Columns implements connect.ReadingSink.
func (s *Sink) Columns() (connect.Columns, bool) { return s.format.columns, s.o.Format != JSONLines }

// ConvertReadings implements connect.ReadingSink.
func (s *Sink) ConvertReadings(r *kgo.Record, readings []payload.Reading) any {
	return s.format.lines(r, readings)
}

// hourLayout names a file by its hour, in UTC.
const hourLayout = "2006-01-02T15Z"

// Write appends the rows that the files do not have yet.
func (s *Sink) Write(ctx context.Context, rows []connect.Row) error {
	return connect.WriteOnce(ctx, s, rows)
}

// Commit implements connect.PositionSink.
func (s *Sink) Commit(_ context.Context, rows []connect.Row, moves []connect.Move) error {
	if err := s.book.verify(); err != nil {
		return err
	}
	hours := map[[2]string]*bytes.Buffer{} // by topic and hour
	for _, r := range rows {
		if err := checkTopic(r.Record.Topic); err != nil {
			return err
		}
		for _, l := range r.Value.([]line) {
			key := [2]string{r.Record.Topic, l.time.UTC().Format(hourLayout)}
			if hours[key] == nil {
				hours[key] = &bytes.Buffer{}
			}
			hours[key].WriteString(l.text)
		}
	}
	texts := map[string]*bytes.Buffer{}
	for key, text := range hours {
		name, err := s.fileOf(key[0], key[1])
		if err != nil {
			return err
		}
		texts[name] = text
	}
	return s.book.append(texts, s.format.head, moves)
}

// checkTopic rejects a topic that is not a valid directory name. A replayed dead letter can name any topic.
func checkTopic(topic string) error {
	if !topicName().MatchString(topic) || topic == "." || topic == ".." {
		return connect.Refusal{Err: fmt.Errorf("invalid topic name %.100q", topic)}
	}
	return nil
}

var topicName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)
})

// fileOf returns the file for an hour's lines. It passes over CSV files with other columns.
func (s *Sink) fileOf(topic, hour string) (string, error) {
	if s.format.gathered {
		return filepath.Join(topic, gatheredName(hour, s.format.columns)), nil
	}
	name := filepath.Join(topic, hour+s.format.suffix)
	for n := 2; ; n++ {
		if fits, err := hasHead(filepath.Join(s.o.Dir, name), s.format.head); fits || err != nil {
			return name, err
		}
		name = filepath.Join(topic, fmt.Sprintf("%s-%d%s", hour, n, s.format.suffix))
	}
}

// hasHead reports whether a file begins with head, or is missing or empty.
func hasHead(path, head string) (bool, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("read a file's header: %w", err)
	}
	defer f.Close()
	found, err := io.ReadAll(io.LimitReader(f, int64(len(head))))
	if err != nil {
		return false, fmt.Errorf("read a file's header: %w", err)
	}
	return len(found) == 0 || string(found) == head, nil
}
