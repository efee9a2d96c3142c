package files

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"
	"golang.org/x/sync/errgroup"

	"sluice/bridge/connect"
	"sluice/bridge/internal/iceberg"
)

// tableName returns the name of a topic's table, which SQL accepts without quotes unless it begins with a digit.
func tableName(topic string) string {
	name := strings.NewReplacer(".", "_", "-", "_").Replace(strings.ToLower(topic))
	if strings.HasPrefix(name, "_") {
		return "t" + name
	}
	return name
}

// dayFile is the buffered rows that become one data file.
type dayFile struct {
	table  string
	day    day
	inputs []*file
	result iceberg.File
}

// tableColumns is a table's schema, and for each layout the columns that its values belong to.
type tableColumns struct {
	fields   []iceberg.Field
	ofLayout map[*layout][]iceberg.Field
}

// commit adds the rows of a batch and the positions to the tables, or neither.
func (s *tableSink) commit(ctx context.Context, b *batch, moves []connect.Move) error {
	if len(moves) == 0 {
		return nil
	}
	l := s.opened.Load()
	keys := slices.SortedFunc(maps.Keys(b.files), func(x, y fileKey) int { // older records choose their columns first
		return cmp.Compare(b.files[x].number, b.files[y].number)
	})
	tables, err := s.define(ctx, b, keys, moves)
	if err != nil {
		return err
	}
	files := map[fileKey]*dayFile{}
	for _, key := range keys {
		at := fileKey{topic: key.topic, day: key.day}
		if files[at] == nil {
			files[at] = &dayFile{table: tableName(key.topic), day: key.day}
		}
		files[at].inputs = append(files[at].inputs, b.files[key])
	}
	uploads := l.Batch()
	defer uploads.Close(ctx)
	g, uploading := errgroup.WithContext(ctx)
	g.SetLimit(uploadsMax)
	for _, f := range files {
		g.Go(func() (err error) {
			columns := tables[f.table]
			f.result, err = l.write(uploading, uploads, f.table, iceberg.Day.Of(f.day.time()), columns.fields,
				f.rows(columns))
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return l.Commit(ctx, func(tx *iceberg.Tx) error {
		stored, err := s.stateAt(tx, moves)
		if err != nil {
			return err
		}
		stored.apply("", moves, nil)
		tx.SetState(mustJSON(tableState{stored}))
		for _, f := range files {
			tx.Add(f.table, f.result)
		}
		return nil
	})
}

// stateAt returns the state if the moves begin at its positions.
func (s *tableSink) stateAt(tx *iceberg.Tx, moves []connect.Move) (*state, error) {
	stored, err := s.opened.Load().stateOf(tx.Snapshot)
	if err == nil && (stored.ID != s.id || !stored.isAt(moves)) {
		err = connect.ErrPositionChanged
	}
	return stored, err
}

// define creates the tables and columns that a batch needs, in a commit of its own, because files contain field ids.
func (s *tableSink) define(
	ctx context.Context, b *batch, keys []fileKey, moves []connect.Move,
) (tables map[string]tableColumns, err error) {
	if len(keys) == 0 {
		return nil, nil
	}
	var schemas map[string]*tableSchema // by topic
	err = s.opened.Load().Commit(ctx, func(tx *iceberg.Tx) (err error) {
		if _, err := s.stateAt(tx, moves); err != nil {
			return err
		}
		tables, schemas = map[string]tableColumns{}, map[string]*tableSchema{}
		for _, key := range keys {
			name, from := tableName(key.topic), b.files[key].layout
			if schemas[key.topic] == nil {
				if _, taken := tables[name]; taken {
					return fmt.Errorf("table %s is for another topic than %s: give them different locations", name, key.topic)
				}
				if schemas[key.topic], err = readSchema(tx.Snapshot, key.topic, s.o.Rows); err != nil {
					return err
				}
				tables[name] = tableColumns{ofLayout: map[*layout][]iceberg.Field{}}
			}
			if columns := tables[name].ofLayout; columns[from] == nil {
				columns[from] = schemas[key.topic].evolve(from)
			}
		}
		for topic, schema := range schemas {
			name, spec := tableName(topic), schema.spec()
			tables[name] = tableColumns{spec.Fields, tables[name].ofLayout}
			tx.Define(name, spec)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for topic, schema := range schemas {
		for _, attributes := range schema.renamed {
			s.log.With("topic", topic).Warn("writing a field to a column with another name, because its own name is "+
				"not valid, or is used for a different field or type", attributes...)
		}
	}
	return tables, nil
}

// rows returns the rows of all inputs in the table's columns.
func (f *dayFile) rows(columns tableColumns) iter.Seq2[parquet.Row, error] {
	return func(yield func(parquet.Row, error) bool) {
		var values parquet.Row
		for _, input := range f.inputs {
			c := newConversion(columns.fields, columns.ofLayout[input.layout])
			for data := range input.rows() {
				if values = input.layout.decodeRow(values[:0], data); !yield(c.convert(values), nil) {
					return
				}
			}
		}
	}
}

// write uploads a data file while it is being encoded. A row need only be valid until the next one.
func (l *lake) write(
	ctx context.Context, uploads *iceberg.Batch, table string, p iceberg.Partition, fields []iceberg.Field,
	rows iter.Seq2[parquet.Row, error],
) (f iceberg.File, err error) {
	if ctx.Err() != nil {
		return f, ctx.Err()
	}
	f = iceberg.File{Name: uploads.Name(table, p), Partition: p}
	bounds, hash := newBounds(fields), sha256.New()
	r, w := io.Pipe()
	var encoding errgroup.Group
	encoding.Go(func() error {
		var failure error
		err := tableLayout(fields).writeParquet(io.MultiWriter(w, hash), func(yield func([]byte) bool) {
			for values, err := range rows {
				if failure = cmp.Or(err, ctx.Err()); failure != nil {
					_ = w.CloseWithError(failure) // it returns nil
					return
				}
				bounds.add(values)
				if f.Rows++; !yield(encodeRow(values)) {
					return
				}
			}
		})
		_ = w.CloseWithError(err)
		return failure
	})
	size, err := l.store.Upload(ctx, f.Name, r)
	_ = r.Close() // it returns nil, and makes the encoder fail if the upload has
	if err = cmp.Or(encoding.Wait(), err); err != nil {
		return f, err
	}
	f.Bytes, f.Checksum, f.Bounds = size, hex.EncodeToString(hash.Sum(nil)), bounds.result()
	return f, nil
}
