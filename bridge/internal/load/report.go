package load

import (
	"slices"
	"time"

	"sluice/core/payload"
)

// seriesShown limits the series that a report lists. Its counts include the others.
const seriesShown = 500

// Report describes a file, and what its import has done or would do.
type Report struct {
	Format string `json:"format"`
	Sheet  string `json:"sheet,omitempty"`
	// Timezone is the zone in which times without an offset were read. It is empty if all have one.
	Timezone       string   `json:"timezone,omitempty"`
	EndTimes       bool     `json:"end_times,omitempty"` // the times of amounts were moved to their intervals' starts
	TimeColumn     string   `json:"time_column,omitempty"`
	DeviceColumn   string   `json:"device_column,omitempty"`
	MeasureColumn  string   `json:"measure_column,omitempty"`
	IgnoredColumns []string `json:"ignored_columns,omitempty"` // they have text, or number the rows

	Rows        int            `json:"rows"`
	Readings    int            `json:"readings"` // in the file, without repetitions
	New         int            `json:"new"`      // that the history lacks, or has with another value
	NewDevices  int            `json:"new_devices"`
	SeriesCount int            `json:"series_count"`
	Series      []SeriesReport `json:"series"`
	Notes       []Note         `json:"notes"`
	// Kept has the time from which the history keeps `readings`, `hours` and `days`, if the file begins earlier.
	Kept map[string]time.Time `json:"kept,omitempty"`
}

// SeriesReport describes the readings of one measure of one device.
type SeriesReport struct {
	Device    string `json:"device"`
	DeviceID  string `json:"device_id"`
	NewDevice bool   `json:"new_device,omitempty"`
	Source    string `json:"source"` // the name of the measure in the file
	Measure   string `json:"measure"`
	Unit      string `json:"unit"`
	Kind      string `json:"kind"`

	From            time.Time `json:"from"`
	To              time.Time `json:"to"` // of the last reading
	IntervalSeconds float64   `json:"interval_seconds"`
	First           string    `json:"first"`
	Last            string    `json:"last"`
	Readings        int       `json:"readings"`
	New             int       `json:"new"`
}

// Note counts something that was left out, or is doubtful.
type Note struct {
	Code    string `json:"code"`
	Count   int    `json:"count"`
	Text    string `json:"text"` // in English, after the count
	Example string `json:"example,omitempty"`
	// Incomplete is set if readings of the file are not in the history.
	Incomplete bool `json:"incomplete,omitempty"`
}

// The notes. The dashboard has a text for each code.
var (
	noteMissing     = Note{Code: "missing", Text: "cells have a placeholder for a missing value"}
	noteNoTime      = Note{Code: "no_time", Text: "rows have no time, and are skipped"}
	noteTotal       = Note{Code: "total", Text: "series end with a row of their total, which is skipped"}
	noteSheets      = Note{Code: "sheets", Text: "other sheets are not read; --sheet selects one"}
	noteSimilar     = Note{Code: "similar", Text: "series differ from another only in the spelling of their names"}
	noteRepeated    = Note{Code: "repeated", Text: "readings are in the file twice, and count once"}
	noteConflicting = Note{Code: "conflicting", Text: "readings are replaced by a later row with the same time"}
	noteSkippedHour = Note{Code: "skipped_hour", Text: "times do not exist in this time zone, because summer time " +
		"began; check --timezone"}
	noteEndTimes = Note{Code: "end_times", Text: "series of amounts begin one interval after midnight; " +
		"if their times are the ends of the intervals, use --end-times"}
	noteSparse = Note{Code: "sparse", Text: "intervals have no amount, so the totals may be too low; " +
		"set the device's interval, so that the coverage shows it"}
	noteKind = Note{Code: "kind", Text: "series keep the kind that they have, although their values suggest " +
		"another; --kind changes it"}
	noteUnit = Note{Code: "unit", Text: "series have no unit, and are taken to be in that of their stored readings; " +
		"--unit sets it"}
	notePresent    = Note{Code: "present", Text: "readings are already in the history"}
	noteChanged    = Note{Code: "changed", Text: "readings replace an imported one with the same time"}
	noteLive       = Note{Code: "live", Text: "readings differ from what the device sent at that time, which stays"}
	noteAggregated = Note{Code: "aggregated", Text: "readings are skipped, because the history has aggregates of " +
		"their time, whose readings have expired; --replace replaces whole days"}
	noteReplaced = Note{Code: "replaced", Text: "readings replace the aggregates of days whose readings have expired"}
	noteTooOld   = Note{Code: "too_old", Text: "readings are skipped, because they are older than history.days",
		Incomplete: true}
	noteFuture = Note{Code: "future", Text: "readings are skipped, because they are in the future", Incomplete: true}
	noteLost   = Note{Code: "not_stored", Text: "readings were written, but the history has not stored them: " +
		"see history.left_out_messages in /status", Incomplete: true}
	noteErased = Note{Code: "erased", Text: "readings are skipped, because their range is erased", Incomplete: true}
)

// note adds to the count of a note. The first example stays.
func (r *Report) note(n Note, count int, example string) {
	if count == 0 {
		return
	}
	i := slices.IndexFunc(r.Notes, func(other Note) bool { return other.Code == n.Code })
	if i < 0 {
		const exampleBytesMax = 160
		n.Example = payload.CleanText(example[:min(len(example), exampleBytesMax)])
		i, r.Notes = len(r.Notes), append(r.Notes, n)
	}
	r.Notes[i].Count += count
}
