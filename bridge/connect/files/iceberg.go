package files

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
	"sluice/bridge/internal/iceberg"
	"sluice/core/objstore"
	"sluice/core/payload"
	"sluice/core/serde"
	"sluice/core/vfs"
)

const (
	// catalogNamespace is the namespace of the tables in the REST catalog.
	catalogNamespace = "topics"
	// catalogTimeout limits the wait of a catalog request for the store, and for a running commit.
	catalogTimeout = 30 * time.Second
)

// tableSink writes each topic to an Iceberg table. DESIGN.md describes its commits, schemas and merges.
type tableSink struct {
	o        TableOptions
	env      func(string) string
	log      *slog.Logger
	columns  connect.Columns
	readings *layout
	records  recordLayouts
	buffer   batch
	id       string // of the state that Open found

	// The location stays open across sessions, because grace times start again when it is opened.
	opening sync.Mutex
	opened  atomic.Pointer[lake]
}

// lake is an open location. It is safe for concurrent use.
type lake struct {
	*iceberg.Warehouse
	store     *objstore.Store
	refreshed atomic.Pointer[time.Time]
	upkeep    // only Maintain uses it
}

// lake opens the location unless it is open.
func (s *tableSink) lake(ctx context.Context) (*lake, error) {
	s.opening.Lock()
	defer s.opening.Unlock()
	if l := s.opened.Load(); l != nil {
		return l, nil
	}
	store, err := objstore.Open(vfs.OS, s.o.Location, s.env)
	if err != nil {
		return nil, err
	}
	store.LimitAttempts(requestAttempts)
	for _, err := range store.Files(ctx, "_sluice") {
		if err == nil { // a query for TOPIC/*/*.parquet would also match the table's files
			err = fmt.Errorf("%s is the location of a file sink: give the Iceberg sink another one", store)
		}
		return nil, err
	}
	w, err := iceberg.Open(ctx, store, iceberg.Options{})
	if err != nil {
		return nil, err
	}
	l := &lake{Warehouse: w, store: store, upkeep: newUpkeep()}
	s.opened.Store(l)
	return l, nil
}

// recent returns a snapshot that has the commits of other processes up to maxAge ago.
func (l *lake) recent(ctx context.Context, maxAge time.Duration) (*iceberg.Snapshot, error) {
	if last, now := l.refreshed.Load(), time.Now(); last == nil || now.Sub(*last) >= maxAge {
		if err := l.Refresh(ctx); err != nil {
			return nil, explain(err)
		}
		l.refreshed.Store(&now)
	}
	return l.Snapshot(), nil
}

// tableState wraps the positions, so that another writer's state is never mistaken for them.
type tableState struct {
	Connect *state `json:"sluice_connect"`
}

// stateOf returns the positions in a snapshot. Their ID is empty in a new location.
func (l *lake) stateOf(snapshot *iceberg.Snapshot) (*state, error) {
	if len(snapshot.State()) == 0 {
		return &state{Format: stateFormat, Partitions: map[string]map[int32]partitionState{}}, nil
	}
	var stored tableState
	err := json.Unmarshal(snapshot.State(), &stored)
	switch s := stored.Connect; {
	case s != nil && s.Format > stateFormat:
		return nil, fmt.Errorf("%s was written by a later release (format version %d): upgrade sluice", l.store, s.Format)
	case err != nil || s == nil || s.Partitions == nil:
		return nil, fmt.Errorf("%s has other tables, such as a bridge's history: give the sink another location", l.store)
	default:
		return s, nil
	}
}

func mustJSON(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic("BUG: encode as JSON: " + err.Error())
	}
	return data
}

// Open creates the state unless it exists.
func (s *tableSink) Open(ctx context.Context) error {
	l, err := s.lake(ctx)
	if err != nil {
		return explain(err)
	}
	return explain(l.Commit(ctx, func(tx *iceberg.Tx) error {
		stored, err := l.stateOf(tx.Snapshot)
		if err != nil {
			return err
		}
		if stored.ID == "" {
			stored.ID = rand.Text()
			tx.SetState(mustJSON(tableState{stored}))
		}
		s.id = stored.ID
		return nil
	}))
}

// Close discards the buffer.
func (s *tableSink) Close() { s.buffer = batch{} }

// SetLogger sets the logger for warnings about columns.
func (s *tableSink) SetLogger(log *slog.Logger) { s.log = log }

// Catalog returns the read-only REST catalog of the location.
func (s *tableSink) Catalog() http.Handler {
	return iceberg.Catalog(catalogNamespace, nil, func() (*iceberg.Snapshot, error) {
		ctx, cancel := context.WithTimeout(context.Background(), catalogTimeout)
		defer cancel()
		l, err := s.lake(ctx)
		if err != nil {
			return nil, explain(err)
		}
		return l.recent(ctx, stateMaxAge)
	})
}

// Describe implements connect.PositionSink.
func (s *tableSink) Describe(ctx context.Context) (connect.Destination, error) {
	snapshot, err := s.opened.Load().recent(ctx, 0)
	if err != nil {
		return connect.Destination{}, err
	}
	defer snapshot.Close()
	return connect.Destination{ID: s.id, Empty: len(snapshot.Tables()) == 0}, nil
}

// Positions implements connect.PositionSink.
func (s *tableSink) Positions(ctx context.Context, topic, _ string) (map[int32]connect.Stored, error) {
	l := s.opened.Load()
	snapshot, err := l.recent(ctx, stateMaxAge)
	if err != nil {
		return nil, err
	}
	defer snapshot.Close()
	stored, err := l.stateOf(snapshot)
	if err != nil {
		return nil, err
	}
	if stored.ID != s.id {
		return nil, connect.ErrPositionChanged
	}
	return stored.positions(topic), nil
}

// Columns implements connect.ReadingSink.
func (s *tableSink) Columns() (connect.Columns, bool) { return s.columns, s.o.Rows == Readings }

// UsesFields implements connect.FieldSink.
func (s *tableSink) UsesFields() (values, keys bool) { return s.o.Rows == Records, false }

// Convert implements connect.Sink.
func (s *tableSink) Convert(r *kgo.Record) (any, error) {
	if s.o.Rows == Records {
		return nil, errNotDecoded
	}
	found, err := s.columns.Decode(r)
	return s.ConvertReadings(r, found), err
}

// ConvertFields implements connect.FieldSink.
func (s *tableSink) ConvertFields(r *kgo.Record, f connect.Fields) (_ any, size int, _ error) {
	one, err := s.records.convert(r, f.Schema, f.Value)
	if err != nil {
		return nil, 0, fmt.Errorf("convert the record to Parquet: %w", err)
	}
	return []row{one}, len(one.data), nil
}

var readingKinds = map[connect.ColumnType]serde.Type{
	connect.TextColumn: {Kind: serde.String}, connect.NumberColumn: {Kind: serde.Float64},
	connect.IntegerColumn: {Kind: serde.Decimal, Precision: 20}, connect.JSONColumn: {Kind: serde.Any},
	connect.LongColumn: {Kind: serde.Int64}, connect.TimeColumn: {Kind: serde.Timestamp},
}

func readingsLayout(optional connect.Columns) *layout {
	types := []connect.ColumnType{connect.TimeColumn, connect.TextColumn, connect.TextColumn, connect.TextColumn,
		connect.NumberColumn, connect.TextColumn}
	for _, c := range optional {
		types = append(types, c.Type)
	}
	var fields []serde.Field
	for i, name := range optional.Header() {
		fields = append(fields, serde.Field{Name: name, Type: new(readingKinds[types[i]])})
	}
	_, root := new(columnBuilder).group(fields)
	l := parquetLayout(parquet.NewSchema("reading", root))
	l.fields = fields
	return l
}

// ConvertReadings implements connect.ReadingSink. Readers skip files by their day, so it is always the reading's own.
func (s *tableSink) ConvertReadings(record *kgo.Record, readings []payload.Reading) any {
	text := func(s string) parquet.Value { return parquet.ByteArrayValue([]byte(s)) }
	rows := make([]row, len(readings))
	var values parquet.Row
	for i := range readings {
		r := &readings[i]
		var number parquet.Value
		if f, ok := r.Value.Float(); ok {
			number = parquet.DoubleValue(f)
		}
		values = append(values[:0], parquet.Int64Value(r.At().UnixMicro()), text(r.Zone), text(r.Measure), text(r.Device),
			number, text(r.Unit))
		for _, c := range s.columns {
			var value parquet.Value
			if cell, ok := c.CellOf(record, r); ok {
				value, _ = parseValue(cell, c.Type) // a cell always has the form of its type
			}
			values = append(values, value)
		}
		for column, v := range values {
			if !v.IsNull() {
				values[column] = v.Level(0, 1, column)
			}
		}
		rows[i] = row{s.readings, dayOf(r.At()), encodeRow(values)}
	}
	return rows
}

// Write implements connect.Sink.
func (s *tableSink) Write(ctx context.Context, rows []connect.Row) error {
	return connect.WriteOnce(ctx, s, rows)
}

// Commit implements connect.PositionSink. It does not affect the buffer.
func (s *tableSink) Commit(ctx context.Context, rows []connect.Row, moves []connect.Move) error {
	var b batch
	if err := b.add(rows); err != nil {
		return err
	}
	return explain(s.commit(ctx, &b, moves))
}

// FlushInterval implements connect.BufferedSink.
func (s *tableSink) FlushInterval() time.Duration { return s.o.FlushInterval }

// Buffer implements connect.BufferedSink.
func (s *tableSink) Buffer(rows []connect.Row) (full bool, err error) {
	err = s.buffer.add(rows)
	return s.buffer.full(), err
}

// Flush implements connect.BufferedSink.
func (s *tableSink) Flush(ctx context.Context, moves []connect.Move) error {
	defer s.Close()
	return explain(s.commit(ctx, &s.buffer, moves))
}
