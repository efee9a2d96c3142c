package connect

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/reading"
	"sluice/core/payload"
)

// originColumns describe the record of a reading, so that an incremental job can find rows whose time is long past.
var originColumns = []struct {
	name string
	kind ColumnType
	cell func(r *kgo.Record) (string, bool)
}{
	{"topic", TextColumn, func(r *kgo.Record) (string, bool) { return r.Topic, true }},
	{"partition", LongColumn, func(r *kgo.Record) (string, bool) { return strconv.Itoa(int(r.Partition)), true }},
	{"offset", LongColumn, func(r *kgo.Record) (string, bool) { return strconv.FormatInt(r.Offset, 10), true }},
	{"gateway", TextColumn, func(r *kgo.Record) (string, bool) {
		name := string(new(reading.MessageOf(r)).Header(payload.HeaderGateway))
		return strings.ReplaceAll(strings.ToValidUTF8(name, "\uFFFD"), "\x00", "\uFFFD"), name != ""
	}},
	{"arrival", TimeColumn, func(r *kgo.Record) (string, bool) { return timeCell(new(reading.MessageOf(r)).Arrival()) }},
	{"written", TimeColumn, func(*kgo.Record) (string, bool) {
		return timeCell(time.Now().Truncate(time.Millisecond)) // repeated values compress better
	}},
}

func timeCell(at time.Time) (string, bool) {
	at = at.UTC().Truncate(time.Microsecond)
	return at.Format(time.RFC3339Nano), at.Year() >= 1 && at.Year() <= lastYear
}

// TableColumns returns the columns of AllColumns, time_ns, and then those that describe a reading's record.
func TableColumns() Columns {
	columns := append(slices.Clone(optionalColumns), exactTime)
	for _, c := range originColumns {
		columns = append(columns, Column{Name: c.name, Type: c.kind,
			Cell: func(*payload.Reading) (string, bool) { return "", false }})
	}
	return columns
}

// ParseTableColumns is ParseColumns for TableColumns. Their values come from Column.CellOf.
func ParseTableColumns(names []string) (Columns, error) { return TableColumns().parse(names) }

// CellOf is like Cell, but also has the values of the columns that describe the reading's record.
func (c Column) CellOf(record *kgo.Record, r *payload.Reading) (string, bool) {
	for i := range originColumns {
		if originColumns[i].name == c.Name {
			return originColumns[i].cell(record)
		}
	}
	return c.Cell(r)
}
