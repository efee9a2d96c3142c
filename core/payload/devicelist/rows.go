package devicelist

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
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

// Rows reads a list like Parse, but needs only the device column, and keeps duplicates and unknown columns.
func Rows(data []byte) (rows []Row, err error) {
	t, err := openTable(data)
	for width := 2; err != nil && width > 0; width-- { // a wrong separator also gives one column
		t, err = findHeader(data, 1, width)
	}
	if err != nil {
		return nil, err
	}
	for t.next() {
		row := Row{Line: t.line, Cells: map[string]string{}}
		row.HasName, row.HasPosition = t.index[columnName] >= 0, t.index[columnLat] >= 0
		row.ID, row.Device, err = parseRow(t)
		filled := slices.ContainsFunc(t.row, func(cell string) bool { return strings.TrimSpace(cell) != "" })
		switch {
		case !filled || strings.HasPrefix(row.ID, "```") || IsMargin(t.row, len(rows) == 0):
			continue
		case err != nil:
			return nil, fmt.Errorf("line %d: %w", t.line, err)
		case row.ID == "":
			return nil, fmt.Errorf("line %d: the row has no device id", t.line)
		case len(rows) == devicesMax:
			return nil, fmt.Errorf("the device list has more than %d devices", devicesMax)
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
