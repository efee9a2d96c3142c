package connect

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"os"
	"time"

	"sluice/core/serde"
)

// Source is a table with a column that grows. A connector brings its new rows into a topic. It is used by one goroutine at a time.
type Source interface {
	// Column names the table and its column that grows. A position counts for this name.
	Column() string
	// Open reaches the database. It is called again after each error.
	Open(ctx context.Context) error
	// Last marks the highest value of the column.
	Last(ctx context.Context) (Mark, error)
	// HaveEnded tells whether the transactions have ended that were writing at the time of the mark. A database that cannot tell says yes.
	HaveEnded(ctx context.Context, m Mark) (bool, error)
	// Rows yields the rows whose column is above after and at most upTo, in its order. An empty after is below all values. An error is the last thing it yields.
	Rows(ctx context.Context, after, upTo string) iter.Seq2[SourceRow, error]
	Close()
}

// CheckedSource is a Source whose position can be checked against the table.
type CheckedSource interface {
	Source
	// Settings returns the source's configuration.
	Settings() Table
	// Highest returns the highest value of the column that is at most upTo, or the empty string if there is none.
	Highest(ctx context.Context, upTo string) (string, error)
}

// Mark is the state of a table at one poll.
type Mark struct {
	Value string // the highest value of the column that is not in the future, as text; empty if there is none

	// Writers and Transactions identify, for HaveEnded, the transactions that can still commit a row up to Value.
	Writers      int64
	Transactions string

	// These apply to a time column.
	Clock  time.Time // the database's clock as the column would store it; zero for a numeric column
	Future int64     // rows after Clock, counted up to FutureRowsMax

	// These apply to a column whose values come from a sequence or AUTO_INCREMENT. They are empty if unknown.
	Counter    string // the last value that the database assigned
	Generation string // changes when the sequence is restarted, altered or recreated

	Warning string // a property of the table or database through which rows can be missed
}

const (
	// ClockMargin keeps a mark behind the database's clock. In a column that stores whole seconds, new rows get the
	// same value until that second is over.
	ClockMargin = time.Second
	// FutureRowsMax limits the work of counting future rows at each poll.
	FutureRowsMax = 10000
	// TimeLayout formats a time for comparison with a column.
	TimeLayout = "2006-01-02 15:04:05.999999"
)

// SourceRow is a row as its record has it.
type SourceRow struct {
	At    string // value of the column that grows, as text
	Key   []byte // nil is NULL, or no key
	Value []byte // a JSON object
	// Type is a record with the types of the members of Value. The rows of one query share it.
	Type *serde.Type
}

// Table identifies the table that a Source reads.
type Table struct {
	// Database URL: `postgres://user@host/database` or `mysql://user@host/database`.
	URL string `yaml:"url"`
	// File that contains the database password.
	PasswordFile string `yaml:"passwordFile"`
	// Table, optionally as `schema.table`.
	Table string `yaml:"table"`
	// Increasing numeric or timestamp column that identifies new rows.
	Column string `yaml:"column"`
	// Column for the record key. If empty, records have no key.
	Key string `yaml:"key"`
	// A new connector starts after this value of `from.column`: a number, or a time such as `2026-01-31T12:00:00Z`. It
	// overrides `newest`.
	After string `yaml:"after"`
	// If `from.column` stores times without a time zone, set their zone here, such as `Europe/Paris`. The source uses
	// it to detect [future times](../data/connect-sources.md#future-times).
	ClockZone string `yaml:"clockZone"`
}

// ZonelessClock returns the database's clock as a time column without a zone would store it. server is the same instant
// as utc on a wall clock in the server's default zone.
//
// Without ClockZone it returns the later of the two, which delays the rows of neither, and a warning if they differ.
func (t *Table) ZonelessClock(utc, server time.Time) (clock time.Time, warning string, err error) {
	if t.ClockZone != "" {
		zone, err := time.LoadLocation(t.ClockZone)
		if err != nil {
			return clock, "", fmt.Errorf("clockZone: %q: use a time zone such as UTC or Europe/Paris", t.ClockZone)
		}
		_, offset := utc.In(zone).Zone()
		return utc.Add(time.Duration(offset) * time.Second), "", nil
	}
	if !server.Equal(utc) {
		warning = fmt.Sprintf("the connector may miss rows, because column %s has no time zone and the database's time "+
			"zone differs from UTC by %s. Set from.clockZone to the time zone of the column's values",
			t.Column, server.Sub(utc).Abs())
	}
	if server.After(utc) {
		return server, warning, nil
	}
	return utc, warning, nil
}

// Validate checks the settings that need no database. An error begins with the name of the setting.
func (t *Table) Validate() error {
	if _, isTime := parseTime(t.After); t.After != "" && !isTime && parseNumber(t.After) == nil {
		return fmt.Errorf("after: %q: the start value must be a number, or a time such as 2026-01-31T12:00:00Z", t.After)
	}
	_, _, err := t.ZonelessClock(time.Time{}, time.Time{})
	return err
}

// Password reads the file. It is called for each connection, so that a changed password needs no restart.
func (t *Table) Password() (string, error) {
	text, err := os.ReadFile(t.PasswordFile)
	if err != nil {
		return "", fmt.Errorf("read the database's password: %w", err)
	}
	return string(bytes.TrimRight(text, "\r\n")), nil
}

// Object makes the JSON of a row, with the columns in the table's order.
type Object struct{ buf bytes.Buffer }

// Add appends a column. Its value is JSON; nil is NULL. What is no JSON becomes a string.
func (o *Object) Add(name string, value []byte) {
	if o.buf.Len() == 0 {
		o.buf.WriteByte('{')
	} else {
		o.buf.WriteByte(',')
	}
	o.buf.Write(Text(name))
	o.buf.WriteByte(':')
	if value == nil {
		o.buf.WriteString("null")
	} else if json.Compact(&o.buf, value) != nil {
		o.buf.Write(Text(string(value)))
	}
}

// Bytes ends the object.
func (o *Object) Bytes() []byte {
	o.buf.WriteByte('}')
	return o.buf.Bytes()
}

// Text is a string in JSON, readable also where it has signs that HTML knows.
func Text(s string) []byte {
	var buf bytes.Buffer
	e := json.NewEncoder(&buf)
	e.SetEscapeHTML(false)
	if err := e.Encode(s); err != nil {
		panic("BUG: encode a string: " + err.Error())
	}
	return bytes.TrimRight(buf.Bytes(), "\n")
}
