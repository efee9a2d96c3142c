package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
	"sluice/bridge/health"
	"sluice/core/objstore"
	"sluice/core/payload"
	"sluice/core/vfs"
)

const (
	// A reading is in the partition of its own date if that is at most partitionBehindMax before and partitionAheadMax
	// after its record's timestamp. Any other time comes from a wrong clock, and must not create a partition of its own.
	partitionBehindMax = 10 * 366 * 24 * time.Hour
	partitionAheadMax  = 24 * time.Hour
	// requestAttempts is low because the connector retries too, and reports the failure meanwhile.
	requestAttempts = 3
)

// PartitionedSink writes files named TOPIC/date=YYYY-MM-DD/NAME to a location that all processes of a connector share.
type PartitionedSink struct {
	o       Options
	env     func(string) string
	log     *slog.Logger
	format  format
	layout  *layout // nil for Parquet files of records
	records recordLayouts

	checked bool // the store supports conditional writes
	table   *table
	buffer  batch
}

// NewPartitioned applies the defaults and validates the options. It does not access the location.
func NewPartitioned(o Options) (*PartitionedSink, error) {
	o.Format, o.Rows = cmp.Or(o.Format, Parquet), cmp.Or(o.Rows, Readings)
	o.FlushInterval = cmp.Or(o.FlushInterval, flushIntervalDefault)
	f, err := newFormat(o.Format, o.Columns)
	if err = cmp.Or(err, o.validatePartitioned()); err != nil {
		return nil, err
	}
	if err := objstore.CheckLocation(o.Location); err != nil {
		return nil, fmt.Errorf("location: %w", err)
	}
	s := &PartitionedSink{o: o, env: os.Getenv, log: slog.Default(), format: f}
	switch {
	case o.Format != Parquet:
		s.layout = &layout{suffix: f.suffix, head: f.head}
	case o.Rows == Readings:
		if len(o.Columns) == 0 { // empty columns take no space, and an archive should omit nothing
			s.format.columns = connect.AllColumns()
		}
		s.layout = parquetLayout(schemaOf(s.format.columns, true))
	}
	return s, nil
}

// Open checks the store, and creates the connector's state in it unless that exists.
func (s *PartitionedSink) Open(ctx context.Context) error {
	store, err := objstore.Open(vfs.OS, s.o.Location, s.env)
	if err != nil {
		return err
	}
	store.LimitAttempts(requestAttempts)
	s.table = &table{store: store, connector: s.o.Name}
	if !s.checked {
		if err := store.CheckSwap(ctx, s.table.path("probe")); err != nil {
			return explain(err)
		}
		s.checked = true
	}
	return explain(s.table.open(ctx))
}

// explain adds the fix to an error of the store, and marks a denial.
func explain(err error) error {
	if hint := objstore.Hint(err); hint != "" {
		err = fmt.Errorf("%w: %s", err, hint)
	}
	if failure, ok := errors.AsType[*objstore.S3Error](err); ok && (failure.Status == 401 || failure.Status == 403) {
		return health.Deny(err)
	}
	return err
}

// Close discards the buffer.
func (s *PartitionedSink) Close() { s.buffer = batch{} }

// Columns implements connect.ReadingSink.
func (s *PartitionedSink) Columns() (connect.Columns, bool) {
	return s.format.columns, s.o.Rows == Readings && s.o.Format != JSONLines
}

// Convert implements connect.Sink.
func (s *PartitionedSink) Convert(r *kgo.Record) (any, error) {
	if s.o.Format == JSONLines {
		lines, err := message(r)
		if err != nil {
			return nil, err
		}
		return []row{{s.layout, dayOf(r.Timestamp), []byte(lines[0].text)}}, nil
	}
	if s.o.Rows == Records {
		return nil, errNotDecoded
	}
	found, err := s.format.columns.Decode(r)
	return s.ConvertReadings(r, found), err
}

// ConvertReadings implements connect.ReadingSink.
func (s *PartitionedSink) ConvertReadings(r *kgo.Record, readings []payload.Reading) any {
	rows := make([]row, len(readings))
	for i := range readings {
		at := time.UnixMilli(readings[i].Time)
		if age := r.Timestamp.Sub(at); age > partitionBehindMax || age < -partitionAheadMax {
			at = r.Timestamp
		}
		rows[i] = row{layout: s.layout, day: dayOf(at)}
	}
	if s.o.Format == CSV {
		for i, l := range s.format.lines(r, readings) {
			rows[i].data = []byte(l.text)
		}
		return rows
	}
	for i := range readings {
		values, err := parse(s.format.cells(r, &readings[i]), s.format.columns, s.layout.schema.Fields())
		if err != nil {
			panic("BUG: convert a reading to a Parquet row: " + err.Error())
		}
		rows[i].data = encodeRow(values)
	}
	return rows
}

// Describe implements connect.PositionSink. It also completes the commits of a process that has crashed.
func (s *PartitionedSink) Describe(ctx context.Context) (connect.Destination, error) {
	return connect.Destination{ID: s.table.id}, explain(s.table.recover(ctx))
}

// Positions implements connect.PositionSink.
func (s *PartitionedSink) Positions(ctx context.Context, topic, _ string) (map[int32]connect.Stored, error) {
	stored, err := s.table.positions(ctx, topic)
	return stored, explain(err)
}

// Write implements connect.Sink.
func (s *PartitionedSink) Write(ctx context.Context, rows []connect.Row) error {
	return connect.WriteOnce(ctx, s, rows)
}

// Commit implements connect.PositionSink. It does not affect the buffer.
func (s *PartitionedSink) Commit(ctx context.Context, rows []connect.Row, moves []connect.Move) error {
	var b batch
	if err := b.add(rows); err != nil {
		return err
	}
	return s.commit(ctx, &b, moves)
}

// FlushInterval implements connect.BufferedSink.
func (s *PartitionedSink) FlushInterval() time.Duration { return s.o.FlushInterval }

// Buffer implements connect.BufferedSink.
func (s *PartitionedSink) Buffer(rows []connect.Row) (full bool, err error) {
	err = s.buffer.add(rows)
	return s.buffer.full(), err
}

// Flush implements connect.BufferedSink.
func (s *PartitionedSink) Flush(ctx context.Context, moves []connect.Move) error {
	defer s.Close()
	return s.commit(ctx, &s.buffer, moves)
}

func (s *PartitionedSink) commit(ctx context.Context, b *batch, moves []connect.Move) error {
	if err := s.table.nameColumns(ctx, b, s.log); err != nil {
		return explain(err)
	}
	return explain(s.table.commit(ctx, b, moves))
}
