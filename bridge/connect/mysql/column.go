package mysql

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice/bridge/connect"
	"sluice/core/serde"
)

// column is one of the table. Its kind is the name of its type, as the driver has it.
type column struct{ name, kind string }

// bound is how a query writes a value that the column is compared with; empty for a type that does not grow. A date does not: its day has more rows to come.
func (c column) bound() string {
	switch {
	case strings.HasSuffix(c.kind, "INT"):
		return "?"
	case c.kind == "DECIMAL":
		return "CAST(? AS DECIMAL(65,30))"
	case c.kind == "DATETIME" || c.kind == "TIMESTAMP":
		return "CAST(? AS DATETIME(6))"
	}
	return ""
}

// binary are the types whose values are no text.
var binary = []string{"BINARY", "VARBINARY", "TINYBLOB", "BLOB", "MEDIUMBLOB", "LONGBLOB", "GEOMETRY", "VECTOR"}

func (c column) dated() bool {
	return slices.Contains([]string{"DATE", "DATETIME", "TIMESTAMP"}, c.kind)
}

// onCalendar tells whether there is such a day. MySQL also keeps days such as 0000-00-00, which nobody else can read.
func onCalendar(text []byte) bool {
	_, err := time.Parse(time.DateOnly, string(text[:min(len(text), len(time.DateOnly))]))
	return err == nil
}

// json turns a value's text into JSON; nil is NULL. A time counts as UTC: the session is in it, and a DATETIME has no zone.
func (c column) json(text []byte) []byte {
	switch {
	case text == nil || c.dated() && !onCalendar(text):
		return nil
	case c.bound() == "CAST(? AS DATETIME(6))":
		return connect.Text(strings.Replace(string(text), " ", "T", 1) + "Z")
	case c.kind == "JSON":
		return text
	case c.bound() != "" || slices.Contains([]string{"FLOAT", "DOUBLE", "YEAR"}, c.kind):
		for len(text) > 1 && text[0] == '0' && text[1] >= '0' && text[1] <= '9' { // ZEROFILL, which JSON does not allow
			text = text[1:]
		}
		return text
	case c.kind == "BIT":
		return strconv.AppendUint(nil, bits(text), 10)
	case slices.Contains(binary, c.kind):
		return connect.Text(base64.StdEncoding.EncodeToString(text))
	}
	return connect.Text(string(text))
}

// bits is the number of a BIT column, which has 64 bits at most.
func bits(text []byte) (n uint64) {
	for _, b := range text {
		n = n<<8 | uint64(b)
	}
	return n
}

// kinds omits TIME, which can be negative or exceed a day.
var kinds = map[string]serde.Kind{
	"BIGINT": serde.Int64, "UNSIGNED INT": serde.Int64, "YEAR": serde.Int32, "FLOAT": serde.Float32,
	"DOUBLE": serde.Float64, "JSON": serde.JSONText, "DATE": serde.Date, "DATETIME": serde.LocalTimestamp,
	"TIMESTAMP": serde.Timestamp, "BIT": serde.Int64,
}

// typeOf returns the type of the column's values. declared is its type as SHOW COLUMNS writes it.
func (c column) typeOf(declared string) *serde.Type {
	const unsignedDigits = 20
	t := &serde.Type{Kind: serde.String}
	switch kind, known := kinds[c.kind]; {
	case c.kind == "UNSIGNED BIGINT" || declared == "bit(64)":
		t.Kind, t.Precision = serde.Decimal, unsignedDigits
	case known:
		t.Kind = kind
	case c.kind == "DECIMAL":
		t.Kind = serde.Decimal
		if _, err := fmt.Sscanf(declared, "decimal(%d,%d)", &t.Precision, &t.Scale); err != nil {
			t.Precision = 0
		}
	case c.bound() == "?":
		t.Kind = serde.Int32
	case slices.Contains(binary, c.kind):
		t.Kind = serde.Bytes
	}
	return t
}
