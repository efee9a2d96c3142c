package postgres

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"sluice/bridge/connect"
	"sluice/core/serde"
)

// Source reads a table whose rows are told apart by a column that grows. The server turns them into JSON, so that each type has the form that PostgreSQL gives it.
type Source struct {
	o             connect.Table
	table, column string // quoted. The column is named with its table: ORDER BY would else take the text that is selected under its name
	relation      string // the table, quoted and without its alias
	conn          *pgx.Conn
	zone          string // the server's default time zone
}

// NewSource connects nowhere yet.
func NewSource(o connect.Table) (*Source, error) {
	if _, err := parse(o.URL); err != nil {
		return nil, err
	}
	if err := o.Validate(); err != nil {
		return nil, err
	}
	relation := pgx.Identifier(strings.Split(o.Table, ".")).Sanitize()
	return &Source{o: o, relation: relation, table: relation + ` AS "source"`,
		column: pgx.Identifier{"source", o.Column}.Sanitize()}, nil
}

// Column names the table and the column that grows.
func (s *Source) Column() string { return s.o.Table + "." + s.o.Column }

// Settings returns the source's configuration.
func (s *Source) Settings() connect.Table { return s.o }

// Open connects, and sees whether the table has the columns.
func (s *Source) Open(ctx context.Context) error {
	config, err := parse(s.o.URL)
	if err != nil {
		return err
	}
	// The texts of times are positions and JSON, so they must not depend on the settings of a user or a server.
	config.RuntimeParams["datestyle"], config.RuntimeParams["application_name"] = "ISO", applicationName
	if s.o.PasswordFile != "" {
		password, err := s.o.Password()
		if err != nil {
			return err
		}
		config.Password = password
	}
	if s.conn, err = dial(ctx, config); err != nil {
		return err
	}
	s.zone = cmp.Or(s.conn.PgConn().ParameterStatus("TimeZone"), "UTC")
	if _, err = s.conn.Exec(ctx, "SET timezone = 'UTC'"); err != nil {
		err = fmt.Errorf("set the session's time zone: %w", err)
	} else {
		_, err = s.selection(ctx)
	}
	if err != nil {
		s.Close()
	}
	return err
}

// Close ends the connection.
func (s *Source) Close() {
	closeConn(s.conn)
	s.conn = nil
}

// growing are the types of a column that can grow. A date is none: its day has more rows to come.
var growing = []uint32{pgtype.Int2OID, pgtype.Int4OID, pgtype.Int8OID, pgtype.NumericOID, pgtype.TimestampOID, pgtype.TimestamptzOID}

// selection is what a query selects: the column that grows, the key, and all columns as JSON.
func (s *Source) selection(ctx context.Context) (*selection, error) {
	described, err := s.conn.Prepare(ctx, "", "SELECT * FROM "+s.table+" LIMIT 0")
	if err != nil {
		return nil, fmt.Errorf("describe table %s: %w", s.o.Table, err)
	}
	out := &selection{record: &serde.Type{Kind: serde.Record}}
	texts := []string{s.column + "::text", "NULL"}
	for _, f := range described.Fields {
		name := pgx.Identifier{f.Name}.Sanitize()
		if f.Name == s.o.Column && !slices.Contains(growing, f.DataTypeOID) {
			return nil, fmt.Errorf("column %s of table %s has an unsupported type: "+
				"use an integer, decimal or timestamp column", f.Name, s.o.Table)
		}
		if f.Name == s.o.Key {
			texts[1] = name + "::text"
		}
		out.names, texts = append(out.names, f.Name), append(texts, asJSON(name, f.DataTypeOID))
		out.record.Fields = append(out.record.Fields, serde.Field{Name: f.Name, Type: s.typeOf(f)})
	}
	for _, wanted := range []string{s.o.Column, s.o.Key} {
		if wanted != "" && !slices.Contains(out.names, wanted) {
			return nil, fmt.Errorf("table %s has no column %s; its columns are %s", s.o.Table, wanted,
				strings.Join(out.names, ", "))
		}
	}
	out.text = strings.Join(texts, ", ")
	return out, nil
}

type selection struct {
	names  []string
	text   string
	record *serde.Type
}

var sourceKinds = map[uint32]serde.Kind{
	pgtype.BoolOID: serde.Bool, pgtype.Int2OID: serde.Int32, pgtype.Int4OID: serde.Int32, pgtype.Int8OID: serde.Int64,
	pgtype.Float4OID: serde.Float32, pgtype.Float8OID: serde.Float64, pgtype.NumericOID: serde.Decimal,
	pgtype.ByteaOID: serde.Bytes, pgtype.UUIDOID: serde.UUID, pgtype.JSONOID: serde.JSONText,
	pgtype.JSONBOID: serde.JSONText, pgtype.DateOID: serde.Date, pgtype.TimeOID: serde.TimeOfDay,
	pgtype.TimestampOID: serde.LocalTimestamp, pgtype.TimestamptzOID: serde.Timestamp,
}

// typeOf returns the type of a column. An array is JSON, because each value can have another number of dimensions.
func (s *Source) typeOf(f pgconn.FieldDescription) *serde.Type {
	t := &serde.Type{Kind: cmp.Or(sourceKinds[f.DataTypeOID], serde.String)}
	if known, ok := s.conn.TypeMap().TypeForOID(f.DataTypeOID); ok && strings.HasPrefix(known.Name, "_") {
		t.Kind = serde.JSONText
	}
	// The modifier of numeric is the precision and the scale in 16 bits each, plus 4. A negative scale looks large.
	if m := int(f.TypeModifier) - 4; t.Kind == serde.Decimal && m >= 0 && m&0xffff <= m>>16 {
		t.Precision, t.Scale = m>>16, m&0xffff
	}
	return t
}

// asJSON is the expression for a column's JSON. A time without a zone counts as UTC.
func asJSON(name string, oid uint32) string {
	switch oid {
	case pgtype.ByteaOID:
		name = "translate(encode(" + name + ", 'base64'), E'\\n', '')"
	case pgtype.TimestampOID:
		name += " AT TIME ZONE 'UTC'"
	}
	return "to_json(" + name + ")::text"
}

// Rows streams the rows: however many there are, one is in memory.
func (s *Source) Rows(ctx context.Context, after, upTo string) iter.Seq2[connect.SourceRow, error] {
	return func(yield func(connect.SourceRow, error) bool) {
		columns, err := s.selection(ctx)
		if err != nil {
			yield(connect.SourceRow{}, err)
			return
		}
		query, args := "SELECT "+columns.text+" FROM "+s.table+" WHERE "+s.column+" <= $1", []any{upTo}
		if after != "" {
			query, args = query+" AND "+s.column+" > $2", append(args, after)
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel() // an early end does not read the rest
		rows, err := s.conn.Query(ctx, query+" ORDER BY "+s.column, args...)
		if err == nil {
			for rows.Next() {
				if !yield(columns.row(rows.RawValues()), nil) {
					cancel()
					rows.Close()
					return
				}
			}
			err = rows.Err()
		}
		if err != nil {
			yield(connect.SourceRow{}, fmt.Errorf("read table %s: %w", s.o.Table, err))
		}
	}
}

// row makes a record's content. The values are valid until the next row is read.
func (c *selection) row(values [][]byte) connect.SourceRow {
	var o connect.Object
	for i, name := range c.names {
		o.Add(name, values[i+2])
	}
	return connect.SourceRow{At: string(values[0]), Key: slices.Clone(values[1]), Value: o.Bytes(), Type: c.record}
}
