package alert

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unique"

	"sluice/bridge/stream"
	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/payload/decode"
	"sluice/firmware-sim/recording"
)

// rowsMax limits a file, whose rows are sorted in memory. They take up to about 1 GB.
const rowsMax = 5_000_000

// Headers of the columns that name a row's series. The French ones are those of Sluice's own downloads.
var (
	keyHeaders     = []string{"key", "clé"}
	zoneHeaders    = []string{"zone"}
	measureHeaders = []string{"measure", "grandeur"}
	deviceHeaders  = []string{"device", "capteur"}
	unitHeaders    = []string{"unit", "unité"}
)

// readCSV evaluates a file as if its rows were the records of each rule's topic. It reports skipped rows to notes.
func (r *replay) readCSV(name string, format recording.Options, rules []stream.Rule, notes io.Writer) error {
	file, err := os.Open(name)
	if err != nil {
		return fmt.Errorf("read the CSV file: %w", err)
	}
	defer file.Close()
	base := strings.TrimSuffix(filepath.Base(name), ".gz")
	t := csvTable{device: strings.TrimSuffix(base, filepath.Ext(base))}
	for _, rule := range rules {
		format.Text = format.Text || len(rule.Equals)+len(rule.NotEquals) > 0
		t.labels = slices.AppendSeq(t.labels, maps.Keys(rule.Labels))
	}
	format.NameColumns = slices.Concat(keyHeaders, zoneHeaders, measureHeaders, deviceHeaders, unitHeaders, t.labels)
	if t.Reader, err = recording.Open(file, format); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	records, err := t.records()
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if t.Gaps() > 0 {
		fmt.Fprintf(notes, "%s: skipped %d row(s) without a value\n", name, t.Gaps())
	}
	if _, hasMaximum := t.Cell("maximum"); hasMaximum && format.ValueColumn == "" {
		fmt.Fprintf(notes, "%s: the values were read from the column %q; "+
			"use --value-column to select another column\n", name, t.ValueColumn())
	}
	topics := r.Topics()
	for i, record := range records {
		record.Offset = int64(i)
		for _, topic := range topics {
			r.Add(topic, record)
		}
	}
	return nil
}

// csvTable converts the rows of a file to records.
type csvTable struct {
	*recording.Reader
	device string   // of rows that name none
	labels []string // that the rules select by; each may be a column
}

// records returns all rows in the order of their times, because exports often list the newest first, or one device
// after another.
func (t *csvTable) records() (out []stream.Record, _ error) {
	for {
		row, err := t.Next()
		switch {
		case errors.Is(err, io.EOF) && len(out) == 0:
			return nil, errors.New("the file has no row with a time and a value")
		case errors.Is(err, io.EOF):
			slices.SortStableFunc(out, func(a, b stream.Record) int { return cmp.Compare(a.Time, b.Time) })
			return out, nil
		case err != nil:
			return nil, err
		case len(out) == rowsMax:
			return nil, fmt.Errorf("the file has more than %d rows: split it", rowsMax)
		}
		out = append(out, t.record(row))
	}
}

// name returns a cell of the current row, without the apostrophe that keeps a spreadsheet from reading it as a formula.
func (t *csvTable) name(headers ...string) string {
	text, _ := t.Cell(headers...)
	if len(text) > 1 && text[0] == '\'' && strings.ContainsRune("=+-@ \t", rune(text[1])) {
		return text[1:]
	}
	return text
}

// record returns a bare value under a key that decodes to the row's names, so that mappings apply as they do to a
// device's messages. A row with a unit or labels, or with names that no key can express, is a decoded reading.
func (t *csvTable) record(row recording.Row) stream.Record {
	r := payload.Reading{
		Time: row.At.UnixMilli(), Zone: t.name(zoneHeaders...), Measure: cmp.Or(t.name(measureHeaders...), t.measure()),
		Device: cmp.Or(t.name(deviceHeaders...), t.device), Unit: t.name(unitHeaders...), Primary: true,
	}
	for _, label := range t.labels {
		r.Labels = payload.WithLabel(r.Labels, label, t.name(label))
	}
	key, exact := t.name(keyHeaders...), true
	if key == "" {
		key, exact = keyOf(&r)
		_, hasUnits := t.Cell(unitHeaders...)
		exact = exact && !hasUnits && len(r.Labels) == 0
	}
	record := stream.Record{Key: unique.Make(key).Value(), Value: []byte(row.Value), Time: r.Time}
	if !exact {
		var numeric bool
		if r.Value, _, numeric = payload.ParseScalar(row.Value); !numeric {
			r.Value = payload.String(row.Value)
		}
		r.Measure = cmp.Or(r.Measure, "value")
		record.Value, record.Headers = canonical.Append(nil, &r), readingHeaders
	}
	return record
}

var readingHeaders = canonical.AppendHeaders(nil, &payload.Reading{Primary: true})

// measure returns the header of the value column if that names a measure, as in "timestamp,temperature".
func (t *csvTable) measure() string {
	header := t.ValueColumn()
	if slices.Contains([]string{"value", "valeur", "average", "moyenne"}, strings.ToLower(header)) {
		return ""
	}
	return header
}

// keyOf returns the key under which a device would publish a reading. exact reports whether it decodes to its names.
func keyOf(r *payload.Reading) (key string, exact bool) {
	switch {
	case r.Zone != "":
		want := decode.City{Zone: r.Zone, Measure: cmp.Or(r.Measure, "value"), Device: r.Device}
		key = "city/" + want.Zone + "/" + want.Measure + "/" + want.Device
		got, _ := decode.ParseCity(key)
		return key, got == want
	case r.Measure != "":
		return r.Device + "/" + r.Measure, !strings.Contains(r.Measure, "/")
	}
	return r.Device, true
}
