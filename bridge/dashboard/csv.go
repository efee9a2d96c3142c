package dashboard

import (
	"bytes"
	"encoding/csv"
	"math"
	"strconv"
	"strings"
	"time"

	"sluice/bridge/history"
)

// byteOrderMark has spreadsheets read the file as UTF-8.
const byteOrderMark = "\ufeff"

// writeCSV makes a table that spreadsheets open: in French they want semicolons between cells, and decimal commas.
func writeCSV(c *chart, unit string, points []history.Point, french bool) []byte {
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
	for _, p := range points {
		_ = w.Write([]string{time.UnixMilli(p.Time).UTC().Format(time.DateTime), cell(c.Zone), cell(c.Measure), cell(c.Device), cell(unit),
			number(p.Average), number(p.Min), number(p.Max), strconv.FormatInt(p.Count, 10)})
	}
	w.Flush()
	return out.Bytes()
}

// cell keeps text from being a formula: a spreadsheet would run one that a device has for a name.
func cell(text string) string {
	if strings.TrimLeft(text, " \t\r\n") != text || strings.ContainsAny(text[:min(1, len(text))], "=+-@") {
		return "'" + text
	}
	return text
}
