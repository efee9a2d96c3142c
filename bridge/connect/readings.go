package connect

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/reading"
	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/payload/decode"
)

// ReadingSink is a Sink that can store a row for each reading. The connector then decodes the records with its
// mappings, and calls ConvertReadings instead of Convert.
type ReadingSink interface {
	Sink
	// Columns returns the optional columns, or false if the sink stores whole records.
	Columns() (Columns, bool)
	// ConvertReadings gives the readings of a record the form that Write expects. It must not keep the slice.
	ConvertReadings(r *kgo.Record, readings []payload.Reading) any
}

// Overwriter is a ReadingSink whose destination keeps one reading per series and time.
type Overwriter interface {
	// Overwrites is called for each reading in order. If the reading replaces a different one, it returns the fix.
	Overwrites(r *payload.Reading) (fix string)
}

// Spacer is an Overwriter that can keep readings apart by changing their times.
type Spacer interface {
	// Space is called for each record before Overwrites. Its changes must depend only on the record.
	Space(r *kgo.Record, readings []payload.Reading)
}

// Decode returns the readings of a record that a table with these columns stores. It uses the built-in profiles.
func (cs Columns) Decode(r *kgo.Record) ([]payload.Reading, error) {
	_, result := new(reading.Decoder).Decode(r)
	omitTransient(result)
	cs.omit(result)
	return result.Readings, result.Err
}

// omitTransient removes the readings that must not be stored, and returns their number.
func omitTransient(result *decode.Result) int64 {
	before := len(result.Readings)
	result.Readings = slices.DeleteFunc(result.Readings, func(r payload.Reading) bool { return r.Transient })
	return int64(before - len(result.Readings))
}

// omit removes the readings that the table cannot store, and returns how many of them were text.
func (cs Columns) omit(result *decode.Result) (texts int64) {
	keepText := cs.HasText()
	// A failed poll has no value. Only tables with text allow that, and quality explains it.
	if keepText && slices.ContainsFunc(cs, func(c Column) bool { return c.Name == qualityColumn }) {
		result.Readings = append(result.Readings, result.Faults...)
	}
	result.Readings = slices.DeleteFunc(result.Readings, func(r payload.Reading) bool {
		if year := time.UnixMilli(r.Time).UTC().Year(); year < 1 || year > lastYear {
			result.Warn("the timestamp of a %q reading is out of range (year %d)",
				payload.Abbreviate(r.Measure), year)
			return true
		}
		if r.Value.Kind() == payload.Text && !keepText {
			texts++
			return true
		}
		return false
	})
	return texts
}

// Readings returns the numeric readings of a record. It uses the built-in profiles.
func Readings(r *kgo.Record) (out []reading.Reading, err error) {
	found, err := Columns{}.Decode(r)
	for i := range found {
		one, _ := reading.Numeric(&found[i])
		out = append(out, one)
	}
	return out, err
}

// isState reports whether a gateway wrote a record only for alert rules: a text field that no mapping keeps.
func isState(r *kgo.Record) bool {
	if !slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == payload.HeaderDecoded }) {
		return false
	}
	return canonical.IsReading(new(reading.MessageOf(r)))
}

// decode converts the readings of an item's record. An error is the reason why the record is not recognised.
func (f *feed) decode(sink ReadingSink, columns Columns, it *item) error {
	message, result := f.decoder.Decode(it.row.Record)
	it.omittedTransient = omitTransient(result)
	if s, ok := sink.(Spacer); ok {
		s.Space(it.row.Record, result.Readings)
	}
	if o, ok := sink.(Overwriter); ok {
		for i := range result.Readings {
			if fix := o.Overwrites(&result.Readings[i]); fix != "" {
				result.Warn("a reading of %q overwrites another with the same device and time in the destination: %s",
					payload.Abbreviate(result.Readings[i].Measure), fix)
			}
		}
	}
	f.runner.undecodedOf(f.Name).Observe(message, result, time.Now())
	if result.Err != nil {
		return result.Err
	}
	it.omittedText = columns.omit(result)
	it.ignored = result.Ignored && len(result.Readings) == 0
	it.skippedFields = int64(result.Skipped)
	if it.readings = len(result.Readings); it.readings > 0 {
		it.row.Value, it.write = sink.ConvertReadings(it.row.Record, result.Readings), true
	}
	return nil
}
