package sheet

import (
	"archive/zip"
	"bytes"
	"encoding/xml"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"
)

// WorkbookType is the media type of an XLSX file.
const WorkbookType = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"

// Page is a sheet to be written. A cell is nil, a string, a Heading, a float64, a Percentage or a Moment. Text is
// stored as text, so it is never a formula, and NaN is an empty cell.
type Page struct {
	Name   string
	Rows   [][]any
	Widths []float64 // of the first columns, in characters
	Frozen int       // rows that stay in view
}

// Heading is bold text.
type Heading string

// Percentage is a fraction of one.
type Percentage float64

// Moment is a date as the clock of its time zone shows it, with or without the time of day.
type Moment struct {
	Time  time.Time
	Clock bool
}

// The styles are the positions in cellXfs.
const (
	styleHeading = 1 + iota
	styleNumber
	stylePercentage
	styleDate
	styleTime
)

const (
	mainSpace     = "http://schemas.openxmlformats.org/spreadsheetml/2006/main"
	packageSpace  = "http://schemas.openxmlformats.org/package/2006/"
	relationSpace = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"
	partType      = "application/vnd.openxmlformats-officedocument.spreadsheetml."

	writtenStyles = `<styleSheet xmlns="` + mainSpace + `"><numFmts count="4">` +
		`<numFmt numFmtId="164" formatCode="#,##0.00#"/><numFmt numFmtId="165" formatCode="0.0%"/>` +
		`<numFmt numFmtId="166" formatCode="yyyy\-mm\-dd"/><numFmt numFmtId="167" formatCode="yyyy\-mm\-dd\ hh:mm"/>` +
		`</numFmts><fonts count="2"><font><sz val="11"/><name val="Calibri"/></font>` +
		`<font><b/><sz val="11"/><name val="Calibri"/></font></fonts><fills count="2">` +
		`<fill><patternFill patternType="none"/></fill><fill><patternFill patternType="gray125"/></fill></fills>` +
		`<borders count="1"><border><left/><right/><top/><bottom/><diagonal/></border></borders>` +
		`<cellStyleXfs count="1"><xf/></cellStyleXfs><cellXfs count="6"><xf xfId="0"/>` +
		`<xf xfId="0" fontId="1" applyFont="1" applyAlignment="1"><alignment wrapText="1" vertical="top"/></xf>` +
		`<xf xfId="0" numFmtId="164" applyNumberFormat="1"/><xf xfId="0" numFmtId="165" applyNumberFormat="1"/>` +
		`<xf xfId="0" numFmtId="166" applyNumberFormat="1"/><xf xfId="0" numFmtId="167" applyNumberFormat="1"/>` +
		`</cellXfs><cellStyles count="1"><cellStyle name="Normal" xfId="0" builtinId="0"/></cellStyles></styleSheet>`

	// Excel rejects a workbook with a longer name of a sheet, in UTF-16 code units.
	sheetNameMax = 31
)

// Write returns an XLSX file. It changes the names of the pages where Excel would reject them.
func Write(pages []Page) ([]byte, error) {
	var types, sheets, relations string
	var names []string
	parts := [][2]string{{"xl/styles.xml", writtenStyles}}
	for i := range pages {
		names = append(names, sheetName(pages[i].Name, names))
		path := fmt.Sprintf("worksheets/sheet%d.xml", i+1)
		types += fmt.Sprintf(`<Override PartName="/xl/%s" ContentType="%sworksheet+xml"/>`, path, partType)
		sheets += fmt.Sprintf(`<sheet name="%s" sheetId="%d" r:id="rId%[2]d"/>`, escape(names[i]), i+1)
		relations += relation(i+1, "worksheet", path)
		parts = append(parts, [2]string{"xl/" + path, pages[i].xml()})
	}
	const relationsXML = `<Relationships xmlns="` + packageSpace + `relationships">%s</Relationships>`
	parts = append([][2]string{
		{"[Content_Types].xml", `<Types xmlns="` + packageSpace + `content-types">` +
			`<Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/>` +
			`<Default Extension="xml" ContentType="application/xml"/>` +
			`<Override PartName="/xl/workbook.xml" ContentType="` + partType + `sheet.main+xml"/>` +
			`<Override PartName="/xl/styles.xml" ContentType="` + partType + `styles+xml"/>` + types + `</Types>`},
		{"_rels/.rels", fmt.Sprintf(relationsXML, relation(1, "officeDocument", "xl/workbook.xml"))},
		{"xl/workbook.xml", `<workbook xmlns="` + mainSpace + `" xmlns:r="` + relationSpace + `"><sheets>` + sheets +
			`</sheets></workbook>`},
		{"xl/_rels/workbook.xml.rels", fmt.Sprintf(relationsXML, relations+relation(len(pages)+1, "styles", "styles.xml"))},
	}, parts...)

	var file bytes.Buffer
	archive := zip.NewWriter(&file)
	for _, part := range parts {
		w, err := archive.Create(part[0])
		if err == nil {
			_, err = w.Write([]byte(xml.Header + part[1]))
		}
		if err != nil {
			return nil, fmt.Errorf("write %s: %w", part[0], err)
		}
	}
	err := archive.Close()
	return file.Bytes(), err
}

func relation(id int, kind, target string) string {
	return fmt.Sprintf(`<Relationship Id="rId%d" Type="%s/%s" Target="%s"/>`, id, relationSpace, kind, target)
}

// sheetName returns a valid name that differs from the others in more than its case.
func sheetName(wanted string, others []string) string {
	words := strings.FieldsFunc(wanted, func(r rune) bool {
		return !unicode.IsGraphic(r) || strings.ContainsRune(` \/?*[]:'`, r)
	})
	base, suffix := []rune(strings.Join(words, " ")), ""
	for n := 2; ; n++ {
		for len(utf16.Encode(base))+len(suffix) > sheetNameMax {
			base = base[:len(base)-1]
		}
		name := strings.TrimSpace(string(base) + suffix)
		same := func(other string) bool { return strings.EqualFold(other, name) }
		if !same("") && !same("History") && !slices.ContainsFunc(others, same) { // Excel reserves that name
			return name
		}
		suffix = fmt.Sprint(" ", n)
	}
}

// escape also keeps Excel from reading text such as _x000D_ as an escaped character.
func escape(text string) string {
	var out strings.Builder
	_ = xml.EscapeText(&out, []byte(strings.ReplaceAll(text, "_x", "_x005F_x"))) // writing to a Builder cannot fail
	return out.String()
}

func (p *Page) xml() string {
	out := []byte(`<worksheet xmlns="` + mainSpace + `">`)
	if p.Frozen > 0 {
		out = fmt.Appendf(out, `<sheetViews><sheetView workbookViewId="0"><pane ySplit="%d" topLeftCell="A%d" `+
			`activePane="bottomLeft" state="frozen"/></sheetView></sheetViews>`, p.Frozen, p.Frozen+1)
	}
	if len(p.Widths) > 0 {
		out = append(out, "<cols>"...)
		for i, width := range p.Widths {
			out = fmt.Appendf(out, `<col min="%d" max="%[1]d" width="%g" customWidth="1"/>`, i+1, width)
		}
		out = append(out, "</cols>"...)
	}
	out = append(out, "<sheetData>"...)
	for r, row := range p.Rows {
		out = fmt.Appendf(out, `<row r="%d">`, r+1)
		for c, cell := range row {
			out = appendCell(out, columnName(c)+strconv.Itoa(r+1), cell)
		}
		out = append(out, "</row>"...)
	}
	return string(out) + "</sheetData></worksheet>"
}

func columnName(index int) string {
	letter := string(rune('A' + index%26))
	if index < 26 {
		return letter
	}
	return columnName(index/26-1) + letter
}

func appendCell(out []byte, name string, cell any) []byte {
	text := func(style int, text string) []byte {
		if text == "" {
			return out
		}
		return fmt.Appendf(out, `<c r="%s" s="%d" t="inlineStr"><is><t xml:space="preserve">%s</t></is></c>`,
			name, style, escape(text))
	}
	number := func(style int, v float64) []byte {
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return out
		}
		return fmt.Appendf(out, `<c r="%s" s="%d"><v>%s</v></c>`, name, style, strconv.FormatFloat(v, 'g', -1, 64))
	}
	switch v := cell.(type) {
	case nil:
		return out
	case string:
		return text(0, v)
	case Heading:
		return text(styleHeading, string(v))
	case float64:
		return number(styleNumber, v)
	case Percentage:
		return number(stylePercentage, float64(v))
	case Moment:
		const daysBefore1970 = 25569
		_, offset := v.Time.Zone()
		days := float64(v.Time.Unix()+int64(offset))/86400 + daysBefore1970
		if v.Clock {
			return number(styleTime, days)
		}
		return number(styleDate, days)
	}
	panic(fmt.Sprintf("BUG: a cell of the type %T", cell))
}
