package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"sluice/bridge/connect"
	"sluice/bridge/internal/columntype"
)

// column is a column of a table of fields.
type column struct {
	name      string
	typ       string // as format_type writes it, without modifiers
	modifier  int32  // of the type, or -1
	generated bool   // it cannot be written
	identity  bool   // it cannot be updated
}

// tableColumns are a table's columns by name. A table that does not exist has none.
type tableColumns map[string]*column

// of returns the column of a field, or nil. SQL writes a name in lower case unless it is quoted.
func (cs tableColumns) of(field string) *column {
	if c := cs[field]; c != nil {
		return c
	}
	return cs[strings.ToLower(field)]
}

func (s *Sink) readColumns(ctx context.Context, tx pgx.Tx) (tableColumns, error) {
	columns := tableColumns{}
	var c column
	rows, _ := tx.Query(ctx, // ForEachRow returns the error
		`SELECT attname::text, format_type(coalesce(nullif(typbasetype, 0), atttypid), NULL), attgenerated <> '',
		 attidentity = 'a', greatest(atttypmod, typtypmod) FROM pg_attribute JOIN pg_type ON pg_type.oid = atttypid
		 WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped`, s.table.Sanitize())
	if _, err := pgx.ForEachRow(rows, []any{&c.name, &c.typ, &c.generated, &c.identity, &c.modifier}, func() error {
		columns[c.name] = new(c)
		return nil
	}); err != nil {
		return nil, fmt.Errorf("list the columns of table %s: %w", s.o.Table, err)
	}
	return columns, nil
}

// reconcile returns the table's columns, after it has created those that the changes need. It works in their
// transaction, so a record that is rejected leaves no column behind.
func (s *Sink) reconcile(ctx context.Context, tx pgx.Tx, changes []*change) (tableColumns, error) {
	for locked := false; ; locked = true {
		columns, err := s.readColumns(ctx, tx)
		if err != nil {
			return nil, err
		}
		statement, err := s.definitionFor(columns, changes)
		if statement == "" || err != nil {
			return columns, err
		}
		if !locked { // another process of the connector may be about to do the same
			const lock = "SELECT pg_advisory_xact_lock(hashtext('sluice_columns'), hashtext($1))"
			if _, err := tx.Exec(ctx, lock, s.name()); err != nil {
				return nil, fmt.Errorf("lock the definition of table %s: %w", s.o.Table, err)
			}
			continue
		}
		if _, err = tx.Exec(ctx, statement); err == nil {
			return s.readColumns(ctx, tx)
		}
		err = fmt.Errorf("%.1000s: %w", statement, err)
		if e, ok := errors.AsType[*pgconn.PgError](err); ok && (e.Code == duplicateColumn || e.Code == tooManyColumns) {
			return nil, connect.Refusal{Err: err} // a field has the name of a system column, or is one too many
		}
		return nil, err
	}
}

func (s *Sink) errNoTable() error {
	return fmt.Errorf("table %s does not exist: create it, or set createTable: true", s.o.Table)
}

// definitionFor returns the statement that gives the table the missing columns, if there are any.
func (s *Sink) definitionFor(columns tableColumns, changes []*change) (string, error) {
	exists := len(columns) > 0
	allowed := exists && s.o.AddColumns || !exists && s.o.CreateTable
	var missing []string
	seen := map[string]bool{}
	for _, c := range changes {
		if c.operation == deleteRow && !exists { // its key may have no type
			continue
		}
		for _, f := range c.fields {
			// A null needs no column, and without a schema it has no type.
			if (f.value != nil || allowed && f.typ != nil) && !seen[f.name] && columns.of(f.name) == nil {
				seen[f.name], missing = true, append(missing, quote(f.name)+" "+f.columnType())
			}
		}
	}
	switch {
	case !exists && !allowed:
		return "", s.errNoTable()
	case len(missing) == 0:
		return "", nil
	case !exists:
		if len(s.o.Key) > 0 {
			missing = append(missing, "PRIMARY KEY ("+quote(s.o.Key...)+")")
		}
		return fmt.Sprintf("CREATE TABLE %s (%s)", s.table.Sanitize(), strings.Join(missing, ", ")), nil
	}
	statement := "ALTER TABLE " + s.table.Sanitize() + " ADD COLUMN " + strings.Join(missing, ", ADD COLUMN ")
	if !allowed {
		return "", fmt.Errorf("table %s has no column for a field: set addColumns: true, list the fields to write in "+
			"`columns`, or run: %.2000s", s.o.Table, statement)
	}
	return statement, nil
}

func (f field) columnType() string {
	if f.typ != nil {
		return columntype.Postgres(f.typ)
	}
	switch f.value.(type) {
	case bool:
		return "boolean"
	case json.Number: // a later value may have a fraction
		return "numeric"
	case string:
		return "text"
	}
	return "jsonb"
}

// quote returns a list of quoted names.
func quote(names ...string) string {
	names = slices.Clone(names)
	for i, name := range names {
		names[i] = pgx.Identifier{name}.Sanitize()
	}
	return strings.Join(names, ", ")
}
