package site

import (
	"archive/zip"
	"bytes"
	"encoding/csv"
	"encoding/xml"
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// partBytesMax limits each part of a workbook after decompression. It has room for editsMax rows.
	partBytesMax = 32 << 20
	// columnsMax and rowsMax limit the cells with values, because one stray cell would add all the cells before it.
	columnsMax, rowsMax = 256, editsMax + 1000
)

// richText is a string of a workbook, whole or in runs of different formats.
type richText struct {
	Text string   `xml:"t"`
	Runs []string `xml:"r>t"`
}

func (t richText) String() string { return t.Text + strings.Join(t.Runs, "") }

// workbook is the first visible sheet of a file, with what its cells refer to.
type workbook struct {
	sheet   worksheet
	shared  []richText
	formats []numberFormat // by style
	epoch   time.Time      // day 0 of its dates
}

type worksheet struct {
	Rows []struct {
		Number int    `xml:"r,attr"`
		Cells  []cell `xml:"c"`
	} `xml:"sheetData>row"`
}

type cell struct {
	Name   string   `xml:"r,attr"`
	Type   string   `xml:"t,attr"`
	Style  int      `xml:"s,attr"`
	Value  string   `xml:"v"`
	Inline richText `xml:"is"`
}

// workbookAsCSV converts the first visible sheet of an XLSX file (ECMA-376). Its rows keep their numbers as lines.
func workbookAsCSV(file []byte) ([]byte, error) {
	book, err := readWorkbook(file)
	if err != nil {
		return nil, invalid("the file is not an XLSX workbook, or is too large: save the sheet as XLSX or CSV")
	}
	var rows [][]string
	for _, r := range book.sheet.Rows {
		var row []string
		column := -1
		for _, c := range r.Cells {
			column = max(column+1, columnOf(c.Name))
			text := book.text(&c)
			if text == "" {
				continue
			} else if c.Type == "e" {
				return nil, invalid("cell %s has the error %.20s: correct or clear it", c.Name, text)
			} else if column >= columnsMax || max(r.Number, len(rows)) > rowsMax {
				return nil, invalid("cell %s is beyond the limit of %d rows and %d columns: remove it",
					c.Name, editsMax, columnsMax)
			}
			row = append(append(row, make([]string, column-len(row))...), text)
		}
		if row != nil {
			rows = append(append(rows, make([][]string, max(0, r.Number-1-len(rows)))...), row)
		}
	}
	width := 2 // an empty row must be a line, too
	for _, row := range rows {
		width = max(width, len(row))
	}
	var out bytes.Buffer
	w := csv.NewWriter(&out)
	for _, row := range rows {
		_ = w.Write(append(row, make([]string, width-len(row))...)) // Error returns it
	}
	w.Flush()
	return out.Bytes(), w.Error()
}

// columnOf returns the index of the column in a name such as AB7, or -1.
func columnOf(name string) int {
	n := 0
	for _, letter := range strings.TrimRight(name, "0123456789") {
		n = min(26*n+int(letter-'A')+1, columnsMax+1)
	}
	return n - 1
}

func (w *workbook) text(c *cell) string {
	text := c.Value
	switch c.Type {
	case "s":
		if i, err := strconv.Atoi(text); err == nil && i >= 0 && i < len(w.shared) {
			text = w.shared[i].String()
		}
	case "inlineStr":
		text = c.Inline.String()
	case "b":
		text = strconv.FormatBool(text == "1")
	case "", "n":
		var format numberFormat
		if c.Style >= 0 && c.Style < len(w.formats) {
			format = w.formats[c.Style]
		}
		if v, err := strconv.ParseFloat(text, 64); err == nil {
			text = format.text(v, w.epoch)
		}
	}
	return strings.Join(strings.Fields(text), " ")
}

func readWorkbook(file []byte) (*workbook, error) {
	archive, err := zip.NewReader(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return nil, err
	}
	read := func(name string, into any) error {
		f, err := archive.Open(name)
		if err != nil {
			return err
		}
		return errors.Join(xml.NewDecoder(io.LimitReader(f, partBytesMax)).Decode(into), f.Close())
	}
	type sheetEntry struct {
		State    string `xml:"state,attr"`
		Relation string `xml:"id,attr"`
	}
	var book struct {
		Sheets     []sheetEntry `xml:"sheets>sheet"`
		Properties struct {
			From1904 bool `xml:"date1904,attr"`
		} `xml:"workbookPr"`
	}
	var relations struct {
		All []struct {
			ID     string `xml:"Id,attr"`
			Target string `xml:"Target,attr"`
		} `xml:"Relationship"`
	}
	var table struct {
		Strings []richText `xml:"si"`
	}
	var formats styles
	for name, into := range map[string]any{"xl/sharedStrings.xml": &table, "xl/styles.xml": &formats} {
		if err := read(name, into); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	err = errors.Join(read("xl/workbook.xml", &book), read("xl/_rels/workbook.xml.rels", &relations))
	w := &workbook{shared: table.Strings, formats: formats.numberFormats()}
	if w.epoch = time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC); book.Properties.From1904 {
		w.epoch = time.Date(1904, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	first := slices.IndexFunc(book.Sheets, func(s sheetEntry) bool { return s.State == "" || s.State == "visible" })
	for _, r := range relations.All {
		if err == nil && first >= 0 && r.ID == book.Sheets[first].Relation {
			return w, read(path.Join("xl", strings.TrimPrefix(r.Target, "/xl/")), &w.sheet)
		}
	}
	return nil, errors.Join(err, fs.ErrNotExist)
}
