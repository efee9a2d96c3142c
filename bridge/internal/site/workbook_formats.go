package site

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// styles has the number formats of a workbook. A cell stores a date as a number of days, and 007 as 7.
type styles struct {
	Formats []struct {
		ID   int    `xml:"numFmtId,attr"`
		Code string `xml:"formatCode,attr"`
	} `xml:"numFmts>numFmt"`
	Cells []struct {
		Format int `xml:"numFmtId,attr"`
	} `xml:"cellXfs>xf"`
}

// literals matches the parts of a number format that are no placeholders: text, colours, locales and padding.
var literals = regexp.MustCompile(`"[^"]*"|\[[^]]*]|[\\_*].|general`)

// numberFormat is what a style says about the meaning of a number.
type numberFormat struct {
	date, time bool
	digits     int // to which zeros pad it
}

// numberFormats returns the format of each cell style.
func (s *styles) numberFormats() []numberFormat {
	// The built-in ones are in ECMA-376, part 1, section 18.8.30.
	date, clock := numberFormat{date: true}, numberFormat{time: true}
	byID := map[int]numberFormat{
		14: date, 15: date, 16: date, 17: date, 18: clock, 19: clock, 20: clock, 21: clock, 22: {date: true, time: true},
	}
	for _, f := range s.Formats {
		code := literals.ReplaceAllString(strings.ToLower(f.Code), "")
		one := numberFormat{date: strings.ContainsAny(code, "dy"), time: strings.Contains(code, "h")}
		if strings.Trim(f.Code, "0") == "" {
			one.digits = min(len(f.Code), paddingMax)
		}
		byID[f.ID] = one
	}
	all := make([]numberFormat, len(s.Cells))
	for i, c := range s.Cells {
		all[i] = byID[c.Format]
	}
	return all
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
	// Spreadsheets show 15 digits. A longer id has lost its end, and ParseCSV rejects it in this notation.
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
