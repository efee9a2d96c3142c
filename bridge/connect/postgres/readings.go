package postgres

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
	"sluice/core/payload"
)

var columnTypes = map[connect.ColumnType]string{
	connect.TextColumn:    "text",
	connect.NumberColumn:  "double precision",
	connect.IntegerColumn: "numeric(20)", // bigint does not hold unsigned 64-bit integers
	connect.JSONColumn:    "jsonb",
	connect.LongColumn:    "bigint",
	connect.TimeColumn:    "timestamptz",
}

func definition(c connect.Column) string { return sqlName(c) + " " + columnTypes[c.Type] }

// sqlName quotes the only name that is a reserved word.
func sqlName(c connect.Column) string { return strings.Replace(c.Name, "offset", `"offset"`, 1) }

// readingsKind describes a table of readings. The indexed names fit into a B-tree entry (2,704 bytes), because each has
// at most payload.NameBytesMax bytes.
func readingsKind(optional connect.Columns) kind {
	value := "value double precision NOT NULL"
	if optional.HasText() {
		value = "value double precision"
	}
	columns := []string{"time timestamptz NOT NULL", "zone text NOT NULL", "measure text NOT NULL",
		"device text NOT NULL", value, "unit text NOT NULL"}
	for _, c := range optional {
		columns = append(columns, definition(c))
	}
	return kind{optional.Header(),
		"CREATE TABLE %[1]s (" + strings.Join(columns, ", ") + "); CREATE INDEX ON %[1]s (zone, measure, device, time)"}
}

// checkColumns returns an error with the statement to run if the table cannot store the optional columns. Without the
// check, a NOT NULL constraint would turn good records into dead letters.
func (s *Sink) checkColumns() error {
	if len(s.optional) == 0 {
		return nil
	}
	table, notNull := s.table.Sanitize(), s.shape.notNull
	var changes []string
	for _, c := range s.optional {
		if required, exists := notNull[c.Name]; !exists {
			changes = append(changes, "ADD COLUMN "+definition(c))
		} else if required {
			changes = append(changes, "ALTER COLUMN "+sqlName(c)+" DROP NOT NULL")
		}
	}
	if s.optional.HasText() && notNull["value"] {
		changes = append(changes, "ALTER COLUMN value DROP NOT NULL")
	}
	if len(changes) == 0 {
		return nil
	}
	return fmt.Errorf("table %s does not match the connector's `columns` setting; run: ALTER TABLE %s %s",
		s.o.Table, table, strings.Join(changes, ", "))
}

// Columns implements connect.ReadingSink.
func (s *Sink) Columns() (connect.Columns, bool) { return s.optional, s.o.Rows == Readings }

// ConvertReadings implements connect.ReadingSink.
func (s *Sink) ConvertReadings(record *kgo.Record, readings []payload.Reading) any {
	rows := make([][]any, len(readings))
	for i := range readings {
		r := &readings[i]
		var value any
		if f, ok := r.Value.Float(); ok {
			value = f
		}
		rows[i] = []any{r.At().UTC(), r.Zone, r.Measure, r.Device, value, r.Unit}
		for _, c := range s.optional {
			rows[i] = append(rows[i], cell(c, record, r))
		}
	}
	return rows
}

func cell(c connect.Column, record *kgo.Record, r *payload.Reading) any {
	text, ok := c.CellOf(record, r)
	switch {
	case !ok:
		return nil
	case c.Type == connect.LongColumn:
		i, _ := strconv.ParseInt(text, 10, 64) // always parses
		return i
	case c.Type == connect.TimeColumn:
		at, _ := time.Parse(time.RFC3339, text) // always parses
		return at
	case c.Type == connect.NumberColumn:
		f, _ := strconv.ParseFloat(text, 64) // always parses
		return f
	case c.Type == connect.IntegerColumn:
		i, _ := new(big.Int).SetString(text, 10) // always parses
		return pgtype.Numeric{Int: i, Valid: true}
	}
	return text
}
