package postgres

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/jackc/pgx/v5"
)

// shape is what the sink must know about a table that an administrator may have created.
type shape struct {
	notNull     map[string]bool // has all columns
	valueBits   int             // size of the column value if it is an integer
	rowSecurity bool            // policies apply, with which COPY is not supported
	readable    bool
}

func (s *Sink) inspect(ctx context.Context) error {
	s.shape = shape{notNull: map[string]bool{}}
	var name, columnType string
	var required bool
	rows, _ := s.conn.Query(ctx, // ForEachRow returns the error
		`SELECT attname::text, atttypid::regtype::text, attnotnull, row_security_active(attrelid),
		 has_table_privilege(attrelid, 'SELECT') FROM pg_attribute WHERE attrelid = to_regclass($1)`, s.table.Sanitize())
	columns := []any{&name, &columnType, &required, &s.shape.rowSecurity, &s.shape.readable}
	if _, err := pgx.ForEachRow(rows, columns, func() error {
		s.shape.notNull[name] = required
		if name == "value" {
			s.shape.valueBits = map[string]int{"smallint": 16, "integer": 32, "bigint": 64}[columnType]
		}
		return nil
	}); err != nil {
		return fmt.Errorf("list the columns of table %s: %w", s.o.Table, err)
	}
	return nil
}

// checkIntegers rejects a value that an integer column cannot hold. The driver would cut off its fraction.
func (s *Sink) checkIntegers(rows [][]any) error {
	if s.shape.valueBits == 0 {
		return nil
	}
	column, limit := slices.Index(s.kind.columns, "value"), math.Ldexp(1, s.shape.valueBits-1)
	for _, row := range rows {
		if v, ok := row[column].(float64); ok && (v != math.Trunc(v) || v < -limit || v >= limit) {
			return fmt.Errorf("the integer column `value` of table %s cannot hold %v: change it to double precision",
				s.o.Table, v)
		}
	}
	return nil
}
