package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"sluice/bridge/connect"
)

// parametersMax limits the values of one statement. The protocol allows 65,535, but larger ones are no faster.
const parametersMax = 4000

// statement is consecutive changes with the same operation and columns. Only an insert has more than one.
type statement struct {
	operation
	first   int // the index of its first change
	columns []*column
	isKey   []bool
	values  [][]byte        // as text, which the server converts to each column's type
	keys    map[string]bool // an upsert cannot change a row twice
}

var (
	errNoColumns = errors.New("the record has no field that the table stores")
	errKeyColumn = errors.New("its column is missing or generated: change the `key` setting")
	errNoRow     = errors.New("the record has " + unavailable + " instead of a value, and the table lacks the row: " +
		"set REPLICA IDENTITY FULL on the source table")
)

// apply executes the changes in their order, in one round trip.
func (s *Sink) apply(ctx context.Context, tx pgx.Tx, columns tableColumns, changes []*change) error {
	statements, err := group(columns, changes)
	if err != nil || len(statements) == 0 {
		return err
	}
	var batch pgconn.Batch
	for _, st := range statements {
		batch.ExecParams(st.sql(s.table.Sanitize()), st.values, nil, nil, nil)
	}
	s.kind.columns = writtenColumns(columns, changes)
	results, err := tx.Conn().PgConn().ExecBatch(ctx, &batch).ReadAll()
	if err != nil {
		return err
	}
	for i, st := range statements {
		if st.operation == updateRow && results[i].CommandTag.RowsAffected() == 0 {
			return connect.Rejections{st.first: errNoRow}
		}
	}
	return nil
}

// writtenColumns returns the columns in which a NULL is a record's fault. A column that a schema lacks is the table's
// fault, but any JSON object can lack any member.
func writtenColumns(columns tableColumns, changes []*change) []string {
	written := map[string]bool{}
	for _, c := range changes {
		if c.schemaless && c.operation != deleteRow {
			return slices.Collect(maps.Keys(columns))
		}
		for _, f := range c.fields {
			if column := columns.of(f.name); column != nil {
				written[column.name] = true
			}
		}
	}
	return slices.Collect(maps.Keys(written))
}

// group returns the statements for changes, or the changes that the table cannot store as connect.Rejections.
func group(columns tableColumns, changes []*change) (statements []*statement, err error) {
	rejected := connect.Rejections{}
	last := &statement{operation: deleteRow}
	for i, c := range changes {
		if c.operation == deleteRow && len(columns) == 0 { // the table is not created yet
			continue
		}
		next, key, err := c.statement(columns)
		switch {
		case errors.Is(err, errKeyColumn):
			return nil, err
		case err != nil:
			rejected[i] = err
			continue
		case last.operation == insertRow && c.operation == insertRow && slices.Equal(last.columns, next.columns) &&
			!last.keys[key] && len(last.values) < parametersMax:
			last.values = append(last.values, next.values...)
		default:
			last, next.first, next.keys = next, i, map[string]bool{}
			statements = append(statements, last)
		}
		last.keys[key] = key != ""
	}
	if len(rejected) > 0 {
		return nil, rejected
	}
	return statements, nil
}

// statement returns the statement for one change, and the text of its key.
func (c *change) statement(columns tableColumns) (st *statement, key string, err error) {
	st = &statement{operation: c.operation}
	for _, f := range c.fields {
		column := columns.of(f.name)
		switch {
		case f.key && (column == nil || column.generated):
			return nil, "", fmt.Errorf("key field %s: %w", f.name, errKeyColumn)
		case column == nil || column.generated: // reconcile has verified that a missing column's value is null
			continue
		}
		text, err := parameter(column.typ, f.typ, f.value)
		if err = cmp.Or(err, column.checkScale(f.value)); err != nil {
			return nil, "", fmt.Errorf("field %q: %w", f.name, err)
		}
		st.columns, st.isKey, st.values = append(st.columns, column), append(st.isKey, f.key), append(st.values, text)
		if f.key {
			key += string(text) + "\x00"
		}
	}
	if len(st.columns) == 0 {
		return nil, "", errNoColumns
	}
	return st, key, nil
}

func (st *statement) sql(table string) string {
	var names, keys, conditions, assignments []string
	for i, c := range st.columns {
		name, value := quote(c.name), "$"+strconv.Itoa(i+1)
		if st.operation == insertRow {
			value = "EXCLUDED." + name
		}
		names = append(names, name)
		if st.isKey[i] {
			keys, conditions = append(keys, name), append(conditions, name+" = "+value)
		} else if !c.identity || st.operation == updateRow {
			assignments = append(assignments, name+" = "+value)
		}
	}
	where := " WHERE " + strings.Join(conditions, " AND ")
	switch {
	case st.operation == deleteRow:
		return "DELETE FROM " + table + where
	case st.operation == updateRow && len(assignments) == 0:
		return "SELECT FROM " + table + where
	case st.operation == updateRow:
		return "UPDATE " + table + " SET " + strings.Join(assignments, ", ") + where
	}
	insert := fmt.Sprintf("INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE VALUES %s", table, strings.Join(names, ", "),
		placeholders(len(st.values), len(names)))
	switch conflict := " ON CONFLICT (" + strings.Join(keys, ", ") + ") DO "; {
	case len(keys) == 0:
		return insert
	case len(assignments) == 0:
		return insert + conflict + "NOTHING"
	default:
		return insert + conflict + "UPDATE SET " + strings.Join(assignments, ", ")
	}
}

// placeholders returns a list of rows such as ($1,$2),($3,$4).
func placeholders(values, columns int) []byte {
	var text []byte
	for i := range values {
		switch {
		case i == 0:
			text = append(text, "($"...)
		case i%columns == 0:
			text = append(text, "),($"...)
		default:
			text = append(text, ",$"...)
		}
		text = strconv.AppendInt(text, int64(i+1), 10)
	}
	return append(text, ')')
}
