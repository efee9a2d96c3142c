package site

import (
	"bytes"
	"encoding/csv"
	"fmt"

	"sluice/bridge/internal/sheet"
	"sluice/core/inventory"
	"sluice/core/payload/devicelist"
)

const (
	// valuesMax keeps the memory of an edit near 200 MB. It has room for editsMax devices in 25 columns.
	// Limit: Values that one edit or import on the dashboard sets, or rows times columns of its spreadsheet.
	valuesMax = 500_000
	// rowsMax has room for titles and totals.
	rowsMax = editsMax + 1000
	// sheetBytesMax limits the XML of a sheet. It has room for valuesMax cells.
	sheetBytesMax = 32 << 20
	// textBytesMax limits a sheet's text, in which a note that a workbook stores once may be in every row.
	// Limit: Bytes of text in a workbook of devices.
	textBytesMax = 16 << 20

	useCommandLine = "split it, or save it as CSV and use `sluice device import`"
)

// editsOfSpreadsheet reads a CSV or XLSX file. It checks the size before it builds the edits.
func editsOfSpreadsheet(file []byte) (_ []inventory.Edit, err error) {
	if sheet.IsWorkbook(file) {
		if file, err = workbookAsCSV(file); err != nil {
			return nil, invalid("%v", err)
		}
	}
	rows, columns, err := devicelist.Size(file)
	if err == nil {
		err = checkSize(rows, columns)
	}
	if err != nil {
		return nil, invalid("%v", err)
	}
	return inventory.ParseCSV(file)
}

func checkSize(rows, columns int) error {
	if rows > rowsMax {
		return fmt.Errorf("the spreadsheet has %d rows, and the limit is %d devices: %s",
			rows, editsMax, useCommandLine)
	}
	if rows*columns > valuesMax {
		return fmt.Errorf("the spreadsheet has %d rows of %d columns, and the limit is %d cells: %s",
			rows, columns, valuesMax, useCommandLine)
	}
	return nil
}

// workbookAsCSV converts the first visible sheet of an XLSX file. Its rows keep their numbers as lines.
func workbookAsCSV(file []byte) ([]byte, error) {
	book, err := sheet.OpenWorkbook(bytes.NewReader(file), int64(len(file)), sheetBytesMax)
	if err != nil {
		return nil, err
	}
	var rows []sheet.Row
	width, size := 2, 0 // with one column, any separator would fit
	for row, err := range book.Rows(0) {
		if err != nil {
			return nil, err
		} else if row.Err != nil {
			return nil, row.Err
		} else if row.Number > rowsMax {
			return nil, fmt.Errorf("row %d is beyond the limit of %d devices: %s", row.Number, editsMax, useCommandLine)
		}
		rows, width = append(rows, row), max(width, len(row.Cells))
		if err := checkSize(len(rows)-1, width); err != nil { // one is the header
			return nil, err
		}
		for _, cell := range row.Cells {
			size += len(cell)
		}
		if size > textBytesMax {
			return nil, fmt.Errorf("the sheet has more text than the limit of %d MiB: remove columns with long notes",
				textBytesMax>>20)
		}
	}
	var out bytes.Buffer
	w, line := csv.NewWriter(&out), 1
	for _, row := range rows {
		for ; line < row.Number; line++ {
			_ = w.Write([]string{"", ""}) // Error returns it
		}
		_ = w.Write(append(row.Cells, make([]string, width-len(row.Cells))...))
		line++
	}
	w.Flush()
	return out.Bytes(), w.Error()
}
