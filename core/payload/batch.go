package payload

import (
	"fmt"
	"math"
	"strings"
)

// Limits of one message. docs/reference/decoding.md lists them.
const (
	// DepthMax limits the nesting of a document. Real devices use fewer than ten levels.
	// Limit: Nesting of a payload.
	DepthMax = 32
	// FieldsMax limits the values in a document and the readings of a message. A buffered upload has a few thousand.
	// Limit: Values in a payload, and readings of a message.
	FieldsMax = 100_000
	// NameBytesMax limits the names of devices, measures and zones.
	// Limit: Size of the name of a device, measure or zone.
	NameBytesMax = 512
	// UnitBytesMax limits units and qualities.
	// Limit: Size of a unit or a quality.
	UnitBytesMax = 64
	// TextBytesMax limits a text value.
	// Limit: Size of a text value.
	TextBytesMax = 4096
	// LabelsMax and LabelBytesMax limit the labels of a reading, and the name and the value of each.
	// Limit: Labels of a reading.
	LabelsMax = 32
	// Limit: Size of a label's name, and of its value.
	LabelBytesMax = 256
	// NumberMax exceeds any measurement. Sums of larger numbers could overflow.
	NumberMax = 1e100
	// BatchBytesMax limits the text in the readings of a message, which can repeat a long name many times.
	BatchBytesMax = 32 << 20
	// warningsMax limits the warnings that a batch keeps. Further ones are only counted.
	warningsMax = 8
)

// Batch collects the readings of one message and enforces the limits.
type Batch struct {
	Readings []Reading
	// Faults are readings without a value, such as those of a failed poll.
	Faults []Reading
	// States are the text fields that gave no reading, other than identifiers, times and units, if Input.States is set.
	// A gateway that replaces or omits the message needs them, because alert rules can use any of them.
	States []Reading
	// Skipped counts the values and times that could not be used. Warnings explains the first few.
	Skipped  int
	Warnings []string
	// Partial is set if the message has a measure that gave no reading, such as a null.
	Partial bool
	// Bare is set if the message has a value that only the topic names, even if that value gave no reading.
	Bare bool
	// Named is set by a format that provides complete names and Primary flags.
	Named bool
	// Ignored is set if the message is understood and is not meant to contain readings, such as a command.
	Ignored bool
	// Guessed is set if the readings were found in a document that no mapping, profile or schema describes.
	Guessed bool
	// Revised is set if Input.EarlierRules may give readings other names or times.
	Revised bool
	// Identifiers are the fields that may tell devices apart, but name none, if Input.Identifiers is set. Their text is
	// valid as long as the message is.
	Identifiers []Identifier
	// Dated is set if the message supplies a time, which may equal that of its record.
	Dated bool
	// LocalTime is the first time without an offset that was taken to be the present, or 0.
	LocalTime int64
	// Filter selects the measures to keep. The others are dropped without a warning. It may be nil.
	Filter func(measure string) bool

	bytes int
}

// Identifier is a field such as a numeric id, which applies to Readings[From:To] of its batch.
type Identifier struct {
	Field    string // its path; within an array, it begins with "[]."
	Value    string
	From, To int
}

// Reset empties the batch and keeps its memory.
func (b *Batch) Reset() { *b = Batch{Readings: b.Readings[:0], Identifiers: b.Identifiers[:0]} }

// Full reports whether the batch has reached a limit and rejects further readings.
func (b *Batch) Full() bool {
	return len(b.Readings)+len(b.States) >= FieldsMax || b.bytes > BatchBytesMax
}

// Add appends a reading, or skips it if it exceeds a limit. It copies the reading's text, so that a name that is kept
// does not keep the whole payload in memory.
func (b *Batch) Add(r Reading) {
	if !b.wants(r.Measure) {
		return
	}
	if reason := r.Check(); reason != "" {
		b.Skip(r.Measure, reason)
		return
	}
	if b.Full() {
		b.Skip(r.Measure, "the message has too many readings")
		return
	}
	r.Device, r.Measure, r.Zone = CleanText(r.Device), CleanText(r.Measure), CleanText(r.Zone)
	r.Unit, r.Quality, r.Value.text = shortText(r.Unit), shortText(r.Quality), CleanText(r.Value.text)
	b.bytes += len(r.Device) + len(r.Measure) + len(r.Zone) + len(r.Value.text)
	for _, l := range r.Labels {
		b.bytes += len(l.Name) + len(l.Value)
	}
	b.Readings = append(b.Readings, r)
}

// AddFault appends a reading without a value. A message that has only such readings is ignored, not unrecognised.
func (b *Batch) AddFault(r Reading) {
	before := len(b.Readings)
	r.Value = Bool(false) // so that Add checks and cleans the other fields
	if b.Add(r); len(b.Readings) > before {
		r, b.Readings = b.Readings[before], b.Readings[:before]
		r.Value = Value{}
		b.Faults, b.Ignored = append(b.Faults, r), true
	}
}

// AddState appends a state. Text that is too long for a reading is no state either.
func (b *Batch) AddState(r Reading) {
	before := len(b.Readings)
	if r.State = true; r.Check() != "" {
		return
	}
	if b.Add(r); len(b.Readings) > before {
		b.States, b.Readings = append(b.States, b.Readings[before]), b.Readings[:before]
	}
}

func (b *Batch) wants(measure string) bool {
	b.Bare = b.Bare || measure == "" || measure[0] == '.'
	return b.Filter == nil || b.Filter(measure)
}

// Absent reports a measure that the device sent as null. This is not a fault.
func (b *Batch) Absent(measure string) {
	if b.wants(measure) {
		b.Partial = true
	}
}

// Check returns why the reading cannot be stored, or "" if it can.
func (r *Reading) Check() string {
	f, _ := r.Value.Float()
	switch {
	case r.Value.kind == None:
		return "no value"
	case math.IsNaN(f):
		return "not a number"
	case math.Abs(f) > NumberMax:
		return "number out of range"
	case len(r.Value.text) > TextBytesMax:
		return fmt.Sprintf("text is longer than %d bytes", TextBytesMax)
	case max(len(r.Device), len(r.Measure), len(r.Zone)) > NameBytesMax:
		return fmt.Sprintf("the device, measure or zone name is longer than %d bytes", NameBytesMax)
	}
	return ""
}

// Skip reports that a field gave no reading. The field "" is the message's main value.
func (b *Batch) Skip(field, reason string) {
	if !b.wants(field) {
		return
	}
	b.Partial = true
	if field == "" {
		field = "value"
	}
	b.Warn("field %q: %s", Abbreviate(field), reason)
}

// Warn reports that a part of the message was not used.
func (b *Batch) Warn(format string, args ...any) {
	b.Skipped++
	if len(b.Warnings) < warningsMax {
		b.Warnings = append(b.Warnings, fmt.Sprintf(format, args...))
	}
}

// WithLabel returns labels with one more, or unchanged if the label is empty, is present already or exceeds a limit.
// It never modifies the given slice, which other readings may share.
func WithLabel(labels []Label, name, value string) []Label {
	if len(labels) >= LabelsMax {
		return labels
	}
	if name, value = cleanWithin(name, LabelBytesMax), cleanWithin(value, LabelBytesMax); name == "" || value == "" {
		return labels
	}
	for _, l := range labels {
		if l.Name == name {
			return labels
		}
	}
	return append(labels[:len(labels):len(labels)], Label{name, value})
}

func shortText(s string) string { return strings.TrimSpace(cleanWithin(s, UnitBytesMax)) }

// cleanWithin is CleanText, but returns "" if the text exceeds a limit. Cleaning can make it longer.
func cleanWithin(s string, bytesMax int) string {
	if len(s) <= bytesMax {
		s = CleanText(s)
	}
	if len(s) > bytesMax {
		return ""
	}
	return s
}
