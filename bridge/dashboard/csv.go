package dashboard

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"

	"sluice/bridge/internal/sheet"
)

const byteOrderMark = sheet.ByteOrderMark

var cell = sheet.Text

// writeCSV makes a table that spreadsheets open: in French they want semicolons between cells, and decimal commas.
func writeCSV(measure string, lines []line, french bool) []byte {
	out := bytes.NewBufferString(byteOrderMark)
	w := csv.NewWriter(out)
	head := []string{"time (UTC)", "zone", "measure", "device", "unit", "average", "minimum", "maximum", "readings"}
	if french {
		w.Comma = ';'
		head = []string{"heure (UTC)", "zone", "grandeur", "capteur", "unité", "moyenne", "minimum", "maximum", "mesures"}
	}
	number := func(v float64) string {
		text := strconv.FormatFloat(v, 'g', 10, 64)
		if v == math.Trunc(v) && math.Abs(v) <= 1<<53 { // a counter keeps all of its digits
			text = strconv.FormatInt(int64(v), 10)
		}
		if french {
			return strings.Replace(text, ".", ",", 1)
		}
		return text
	}
	_ = w.Write(head) // a buffer takes everything
	for _, l := range lines {
		for _, p := range l.Points {
			_ = w.Write([]string{
				time.UnixMilli(p.Time).UTC().Format(time.DateTime), cell(l.Zone), cell(measure), cell(l.Device), cell(l.Unit),
				number(p.Average), number(p.Min), number(p.Max), strconv.FormatInt(p.Count, 10),
			})
		}
	}
	w.Flush()
	return out.Bytes()
}

// fileName names a download after its series, time range and resolution. It is valid on Windows, macOS and Linux.
func (c *chart) fileName(displayName string) string {
	const partBytesMax = 48 // file systems allow 255 bytes in total
	device := cmp.Or(displayName, c.Device)
	separator := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !unicode.IsMark(r) }
	var parts []string
	for _, name := range []string{c.Zone, device, c.Measure} {
		if name = strings.Join(strings.FieldsFunc(name, separator), "-"); name != "" {
			parts = append(parts, strings.ToValidUTF8(name[:min(len(name), partBytesMax)], ""))
		}
	}
	if len(c.with) > 0 {
		parts = append(parts, fmt.Sprintf("%d-series", len(c.with)+1))
	}
	const layout = "2006-01-02T1504"
	resolution := []string{"minute", "hour", "day"}[c.resolution]
	parts = append(parts, resolution, c.from.UTC().Format(layout), c.to.UTC().Format(layout), "UTC.csv")
	return strings.Join(parts, "_")
}
