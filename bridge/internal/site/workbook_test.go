package site

import (
	"archive/zip"
	"bytes"
	"strings"
	"testing"
)

func TestWorkbookCellsAreReadAsShown(t *testing.T) {
	for _, c := range []struct{ properties, cell, want string }{
		{"", `<c><v>45352</v></c>`, "45352,"},
		{"", `<c s="1"><v>45352</v></c>`, "2024-03-01,"},
		{`<workbookPr date1904="1"/>`, `<c s="1"><v>43890</v></c>`, "2024-03-01,"},
		{"", `<c s="2"><v>45352.75</v></c>`, "2024-03-01 18:00:00,"},
		{"", `<c s="3"><v>0.2708333333333333</v></c>`, "06:30:00,"},
		{"", `<c s="4"><v>7</v></c>`, "0007,"},
		{"", `<c s="5"><v>7.5</v></c>`, "7.5,"},
		{"", `<c s="9"><v>7</v></c>`, "7,"},
		{"", `<c r="A1" t="e"><v>#N/A</v></c>`, "cell A1 has the error #N/A"},
	} {
		var out bytes.Buffer
		archive := zip.NewWriter(&out)
		for name, text := range map[string]string{
			"xl/workbook.xml": `<workbook>` + c.properties + `<sheets><sheet id="a"/></sheets></workbook>`,
			"xl/styles.xml": `<styleSheet><numFmts><numFmt numFmtId="164" formatCode="DD/MM/YYYY\ HH:MM"/>` +
				`<numFmt numFmtId="165" formatCode="0000"/>` +
				`<numFmt numFmtId="166" formatCode="[Red]0.0&quot; days&quot;\h"/></numFmts>` +
				`<cellXfs><xf/><xf numFmtId="14"/><xf numFmtId="164"/><xf numFmtId="20"/><xf numFmtId="165"/>` +
				`<xf numFmtId="166"/></cellXfs></styleSheet>`,
			"xl/_rels/workbook.xml.rels": `<Relationships><Relationship Id="a" Target="a.xml"/></Relationships>`,
			"xl/a.xml":                   `<worksheet><sheetData><row r="1">` + c.cell + `</row></sheetData></worksheet>`,
		} {
			must(must(archive.Create(name)).Write([]byte(text)))
		}
		must(0, archive.Close())
		got, err := workbookAsCSV(out.Bytes())
		if string(got) != c.want+"\n" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %q and %v, want %q", c.cell, got, err, c.want)
		}
	}
}
