package sheet

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// literals matches the parts of a number format that are no placeholders: text, colours, locales and padding.
var literals = regexp.MustCompile(`"[^"]*"|\[[^]]*]|[\\_*].|general`)

// numberFormat is what a style says about the meaning of a number.
type numberFormat struct {
	date, time bool
	digits     int // to which zeros pad it
}

// readFormats reads the format of each cell style. A cell stores a date as a number of days, and 007 as 7.
func (w *Workbook) readFormats() error {
	// The built-in ones are in ECMA-376, part 1, section 18.8.30.
	date, clock := numberFormat{date: true}, numberFormat{time: true}
	byID := map[int]numberFormat{
		14: date, 15: date, 16: date, 17: date, 18: clock, 19: clock, 20: clock, 21: clock,
		22: {date: true, time: true},
	}
	var ids []int
	err := w.walk("xl/styles.xml", sharedBytesMax, func(e *element) error {
		switch {
		case e.starts("numFmts", "numFmt"):
			byID[e.number("numFmtId")] = formatOf(e.attribute("formatCode"))
		case e.starts("cellXfs", "xf"):
			ids = append(ids, e.number("numFmtId"))
		}
		if max(len(byID), len(ids)) > entriesMax {
			return limitError("the workbook has more than %d cell styles", entriesMax)
		}
		return nil
	})
	for _, id := range ids {
		w.formats = append(w.formats, byID[id])
	}
	return err
}

func formatOf(code string) numberFormat {
	placeholders := literals.ReplaceAllString(strings.ToLower(code), "")
	f := numberFormat{date: strings.ContainsAny(placeholders, "dy"), time: strings.Contains(placeholders, "h")}
	if strings.Trim(code, "0") == "" {
		f.digits = min(len(code), paddingMax)
	}
	return f
}

const (
	// paddingMax is longer than any serial number.
	paddingMax = 32
	// daysMax is the year 10000, where the calendar of spreadsheets ends.
	daysMax = 2_958_466
)

// text writes a number as the spreadsheet shows it, but dates and times in the order of ISO 8601.
func (f numberFormat) text(v float64, epoch time.Time) string {
	if (f.date || f.time) && v >= 0 && v < daysMax {
		t := time.Unix(epoch.Unix()+int64(math.Round(v*(24*time.Hour).Seconds())), 0).UTC()
		switch {
		case !f.time:
			return t.Format(time.DateOnly)
		case !f.date:
			return t.Format(time.TimeOnly)
		}
		return t.Format(time.DateTime)
	}
	// Spreadsheets show 15 digits. A longer id has lost its end, and an import rejects it in this notation.
	if v >= 1e15 {
		return strconv.FormatFloat(v, 'E', 14, 64)
	}
	v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', 15, 64), 64)
	text := strconv.FormatFloat(v, 'f', -1, 64)
	if v >= 0 && v == math.Trunc(v) {
		text = strings.Repeat("0", max(0, f.digits-len(text))) + text
	}
	return text
}
