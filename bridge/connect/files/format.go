package files

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
	"sluice/core/payload"
)

// Formats of the files.
const (
	CSV       = "csv"     // a line for each reading of a sensor
	JSONLines = "jsonl"   // a line for each record
	Parquet   = "parquet" // a row for each reading; the lines of an hour are gathered first
)

type format struct {
	suffix  string
	head    string
	columns connect.Columns
	// gathered: the files are made anew in another form when their hour is over.
	gathered bool
}

func newFormat(name string, optional []string) (format, error) {
	columns, err := connect.ParseTableColumns(optional)
	switch {
	case err != nil:
		return format{}, err
	case name == CSV:
		return format{suffix: ".csv", head: strings.Join(columns.Header(), ",") + "\n", columns: columns}, nil
	case name == Parquet:
		return format{columns: columns, gathered: true}, nil
	case name != JSONLines:
		return format{}, fmt.Errorf("format: %q: must be %s, %s or %s", name, CSV, JSONLines, Parquet)
	case len(columns) > 0:
		return format{}, fmt.Errorf("columns: applies only to the formats %s and %s", CSV, Parquet)
	}
	return format{suffix: ".jsonl"}, nil
}

const (
	// timeLayout is a time in the files.
	timeLayout = "2006-01-02T15:04:05.000Z"
	// A reading is filed under its own time if that is at most behindMax before and aheadMax after its record's time,
	// and otherwise under the record's. This limits the files that one message or a wrong clock can create.
	behindMax = 31 * 24 * time.Hour
	aheadMax  = time.Hour
)

// line is a line of a file, with the time that selects the file.
type line struct {
	time time.Time
	text string
}

func (f *format) lines(r *kgo.Record, readings []payload.Reading) []line {
	var text bytes.Buffer
	w, out := csv.NewWriter(&text), make([]line, len(readings))
	for i := range readings {
		at := time.UnixMilli(readings[i].Time)
		if age := r.Timestamp.Sub(at); age > behindMax || age < -aheadMax {
			at = r.Timestamp
		}
		text.Reset()
		_ = w.Write(f.cells(r, &readings[i])) // a buffer takes everything
		w.Flush()
		out[i] = line{at, text.String()}
	}
	return out
}

func (f *format) cells(record *kgo.Record, r *payload.Reading) []string {
	cells := []string{r.Zone, r.Measure, r.Device, r.Value.Numeral(), r.Unit}
	if !f.gathered {
		cells = []string{cell(r.Zone), cell(r.Measure), cell(r.Device), r.Value.Numeral(), cell(r.Unit)}
	}
	for _, c := range f.columns {
		text, ok := c.CellOf(record, r)
		if ok && f.gathered {
			text = strconv.Quote(text) // distinguishes "" from NULL, and keeps carriage returns
		} else if c.Type == connect.TextColumn {
			text = cell(text)
		}
		cells = append(cells, text)
	}
	return slices.Insert(cells, 0, time.UnixMilli(r.Time).UTC().Format(timeLayout))
}

// cell keeps text from being a formula: a spreadsheet would run one that a device has for a name.
func cell(text string) string {
	if strings.TrimLeft(text, " \t\r\n") != text || strings.ContainsAny(text[:min(1, len(text))], "=+-@") {
		return "'" + text
	}
	return text
}

func message(r *kgo.Record) ([]line, error) {
	text, err := json.Marshal(connect.MessageOf(r))
	if err != nil {
		return nil, fmt.Errorf("encode as JSON: %w", err)
	}
	return []line{{r.Timestamp, string(text) + "\n"}}, nil
}
