package inventory

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sluice/core/payload/devicelist"
)

// The columns with which an export identifies the device and the version that each row shows.
const (
	columnID      = "sluice_id"
	columnVersion = "sluice_version"
)

// synonyms are other titles of the attributes' columns.
var synonyms = map[string]string{
	"location": "place", "lieu": "place", "emplacement": "place", "modèle": "model", "modele": "model",
	"expected_interval": "interval", "intervalle": "interval",
}

var ofMeasure = regexp.MustCompile(`^(label|unit|kind|range|sentinels|confirmed)\..`)

// formulaStarts make a spreadsheet evaluate a cell.
const formulaStarts = "=+-@"

// ParseCSV reads a spreadsheet that was saved as CSV, and returns an edit for each row. Unknown columns become tags. An
// empty cell removes its attribute in a row that WriteCSV has written, and otherwise leaves it as it is.
func ParseCSV(data []byte) ([]Edit, error) {
	rows, err := devicelist.Rows(data)
	if err != nil {
		return nil, fail(ErrInvalid, "%v", err)
	}
	edits := make([]Edit, len(rows))
	for i := range rows {
		if edits[i], err = editOf(&rows[i]); err != nil {
			return nil, err
		}
	}
	return edits, nil
}

func editOf(row *devicelist.Row) (e Edit, err error) {
	e = Edit{Device: row.ID, Action: ActionAdd, Line: row.Line, Set: map[string]string{}}
	for title, cell := range row.Cells {
		field := tagName(title)
		switch field = cmp.Or(synonyms[field], field); {
		case field == columnID && cell != "":
			e.Device, e.Action, e.rowName = strings.TrimPrefix(cell, "id:"), ActionSet, row.ID
		case field == columnVersion && cell != "":
			if e.Version, err = strconv.ParseInt(cell, 10, 64); err != nil {
				return e, fail(ErrInvalid, "line %d: invalid %s %q: leave this column as it was exported", row.Line, field, cell)
			}
		case field == columnID || field == columnVersion:
		case ofMeasure.MatchString(title): // the name of a measure keeps its case
			e.Set[title] = cell
		case slices.Contains(fieldNames, field) || slices.Contains(rareFieldNames, field) || strings.HasPrefix(field, "tag."):
			e.Set[field] = cell
		default:
			e.Set["tag."+field] = cell
		}
	}
	if place := cleanPlace(e.Set["place"]); row.Zone != "" && !strings.HasPrefix(place+"/", row.Zone+"/") {
		e.Set["place"] = row.Zone + "/" + place
	}
	if row.HasName {
		e.Set["display_name"] = row.Name
	}
	if row.HasPosition {
		e.Set["lat"], e.Set["lon"] = "", ""
	}
	if row.Position != nil {
		maps.Copy(e.Set, (&Device{Lat: &row.Position.Lat, Lon: &row.Position.Lon}).Attributes())
	}
	for field, cell := range e.Set {
		if len(cell) > 1 && cell[0] == '\'' && strings.IndexByte(formulaStarts, cell[1]) >= 0 {
			e.Set[field] = cell[1:]
		} else if cell == "" && e.Version == 0 {
			delete(e.Set, field)
		}
	}
	return e, nil
}

// WriteCSV writes devices as a spreadsheet that ParseCSV reads.
func WriteCSV(w io.Writer, devices []Device) error {
	more := map[string]string{}
	for i := range devices {
		maps.Copy(more, devices[i].Attributes())
	}
	maps.DeleteFunc(more, func(field, _ string) bool { return slices.Contains(fieldNames, field) })
	fields := slices.Concat(fieldNames, slices.Sorted(maps.Keys(more)))
	rows := [][]string{slices.Concat([]string{"device"}, fields, []string{columnID, columnVersion})}
	for i := range devices {
		d := &devices[i]
		values, row := d.Attributes(), []string{asText(d.Name)}
		for _, field := range fields {
			if field == "lat" || field == "lon" {
				row = append(row, values[field])
			} else {
				row = append(row, asText(values[field]))
			}
		}
		// The prefix keeps a spreadsheet from taking an id of digits for a number.
		rows = append(rows, append(row, "id:"+d.ID, strconv.FormatInt(d.Version, 10)))
	}
	_, err := io.WriteString(w, "\ufeff") // Excel otherwise assumes Windows-1252
	if err = cmp.Or(err, csv.NewWriter(w).WriteAll(rows)); err != nil {
		return fmt.Errorf("write the devices: %w", err)
	}
	return nil
}

func asText(cell string) string {
	if cell != "" && strings.IndexByte(formulaStarts, cell[0]) >= 0 {
		return "'" + cell
	}
	return cell
}

// hasRowName allows for a suffix that has changed since the export, and for a spreadsheet that drops leading zeros.
func (x *index) hasRowName(e *entry, name string) bool {
	return slices.ContainsFunc([]string{e.Address.Name, x.namer(e).Address.Name}, func(own string) bool {
		return strings.TrimLeft(name, "0") == strings.TrimLeft(own, "0") || strings.HasPrefix(name, own+"@")
	})
}
