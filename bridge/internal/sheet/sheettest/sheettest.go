// Package sheettest builds XLSX files for tests.
package sheettest

import (
	"archive/zip"
	"bytes"
	"io"
	"maps"
	"strconv"
	"testing"
)

// Workbook returns a workbook with one sheet, whose rows are given as XML. The parts are added, or replace its own.
func Workbook(t testing.TB, rows string, parts map[string]string) []byte {
	all := map[string]string{
		"xl/workbook.xml":            `<workbook><sheets><sheet name="Meters" id="a"/></sheets></workbook>`,
		"xl/_rels/workbook.xml.rels": `<Relationships><Relationship Id="a" Target="a.xml"/></Relationships>`,
		"xl/a.xml":                   `<worksheet><sheetData>` + rows + `</sheetData></worksheet>`,
	}
	maps.Copy(all, parts)
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	for name, text := range all {
		part, err := archive.Create(name)
		if err == nil {
			_, err = io.WriteString(part, text)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := archive.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// RepeatedNote returns a workbook in which each of some devices has the same note, which is stored once.
func RepeatedNote(t testing.TB, devices int, note string) []byte {
	var rows bytes.Buffer
	rows.WriteString(`<row><c t="str"><v>device</v></c><c t="str"><v>note</v></c></row>`)
	for i := range devices {
		rows.WriteString(`<row><c t="str"><v>d` + strconv.Itoa(i) + `</v></c><c t="s"><v>0</v></c></row>`)
	}
	shared := `<sst><si><t>` + note + `</t></si></sst>`
	return Workbook(t, rows.String(), map[string]string{"xl/sharedStrings.xml": shared})
}
