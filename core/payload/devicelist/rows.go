package devicelist

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"sluice/core/payload"
)

const (
	// columnsMax has room for all tags of a device, and for the attributes of its measures.
	// Limit: Columns of a spreadsheet of devices.
	columnsMax = 1000
	// omittedMax limits the cells that short rows leave out, each of which takes memory but no byte of the file.
	omittedMax = 1_000_000
)

// Row is a row of a list together with its other columns.
type Row struct {
	Line int
	ID   string
	Device
	HasName, HasPosition bool // the list has these columns
	// Cells has a value for each column but those of the id, the name, the zone and the position, by its title.
	Cells map[string]string
}

// openRows finds a header that has at least the device column.
func openRows(data []byte) (*table, error) {
	t, err := openTable(data)
	for width := 2; err != nil && width > 0; width-- { // a wrong separator also gives one column
		t, err = findHeader(data, 1, width)
	}
	if err != nil {
		return nil, err
	}
	return t, t.checkHeader()
}

func (t *table) checkHeader() error {
	if len(t.header) > columnsMax {
		return fmt.Errorf("the list has %d columns, and the limit is %d: remove the unused ones",
			len(t.header), columnsMax)
	}
	for i, title := range t.header {
		if len(title) > payload.NameBytesMax {
			return fmt.Errorf("the title of column %d is longer than the limit of %d bytes: shorten it",
				i+1, payload.NameBytesMax)
		}
	}
	return nil
}

// Size returns the numbers of filled rows and of columns, without the memory that Rows needs for them.
func Size(data []byte) (rows, columns int, err error) {
	t, err := openRows(data)
	if err != nil {
		return 0, 0, err
	}
	return t.size()
}

func (t *table) size() (rows, columns int, err error) {
	for t.next() {
		if t.filled() {
			rows++
		}
	}
	return rows, len(t.header), t.err
}

func (t *table) filled() bool {
	return slices.ContainsFunc(t.row, func(cell string) bool { return strings.TrimSpace(cell) != "" })
}

// Rows reads a list like Parse, but needs only the device column, and keeps duplicates and unknown columns.
func Rows(data []byte) (rows []Row, err error) {
	t, err := openRows(data)
	if err != nil {
		return nil, err
	}
	omitted := 0
	for t.next() {
		row := Row{Line: t.line, Cells: map[string]string{}}
		row.HasName, row.HasPosition = t.index[columnName] >= 0, t.index[columnLat] >= 0
		row.ID, row.Device, err = parseRow(t)
		switch {
		case !t.filled() || strings.HasPrefix(row.ID, "```") || IsMargin(t.row, len(rows) == 0):
			continue
		case err != nil:
			return nil, fmt.Errorf("line %d: %w", t.line, err)
		case row.ID == "":
			return nil, fmt.Errorf("line %d: the row has no device id", t.line)
		case len(rows) == devicesMax:
			return nil, fmt.Errorf("the device list has more than %d devices", devicesMax)
		}
		omitted += max(0, len(t.header)-len(t.row))
		if omitted > omittedMax {
			return nil, fmt.Errorf("line %d: the rows have fewer cells than the header's %d, and the limit is %d "+
				"missing cells: remove the unused columns", t.line, len(t.header), omittedMax)
		}
		for i, title := range t.header {
			if !slices.Contains(t.index[:], i) {
				title = cmp.Or(strings.TrimSpace(title), fmt.Sprint("column ", i+1))
				if _, twice := row.Cells[title]; twice {
					return nil, fmt.Errorf("two columns have the title %q: rename one", title)
				}
				row.Cells[title] = t.text(i)
			}
		}
		rows = append(rows, row)
	}
	return rows, t.err
}
