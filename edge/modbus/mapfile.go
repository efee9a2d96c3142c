package modbus

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"sluice/core/payload/decode"
	"sluice/core/payload/devicelist"
)

const (
	// pointsMax limits the points of a map. The readings of one poll are stored together; a large meter has 500.
	// Limit: Points in a register map.
	pointsMax = 5000
	// mapBytesMax limits the file, which may have long descriptions.
	// Limit: Size of a register map's file.
	mapBytesMax = 8 << 20
	// headerRowsMax is how many rows of a CSV file are searched for the header.
	headerRowsMax = 50
	// problemsMax is how many invalid rows an error lists, so that it fits on a screen.
	problemsMax = 20
)

// fields are those of a point.
var fields = []string{
	"name", "table", "address", "type", "order", "scale", "offset", "unit", "bit", "bits", "length", "noValue",
	"writable", "min", "max", "states", "interval", "description",
}

// synonyms are further titles of CSV columns, with lower-case letters only.
var synonyms = map[string]string{
	"measure": "name", "registertype": "table", "addr": "address", "datatype": "type", "byteorder": "order",
	"factor": "scale", "multiplier": "scale", "scalefactor": "scale", "units": "unit", "minimum": "min",
	"maximum": "max", "comment": "description", "notes": "description", "wordorder": "order",
}

// row is the definition of a point as its file has it.
type row struct {
	line  int
	cells map[string]string // by field; empty ones are left out
	// semicolons is set if the file comes from a locale in which a point may group thousands.
	semicolons bool
	factors    map[string]bool // the names of the map's scale factors
}

// registerMap is a parsed file.
type registerMap struct {
	points  []*point
	ignored []string // the titles of CSV columns that have no meaning
}

func loadMap(path, defaultOrder string) (registerMap, error) {
	f, err := os.Open(path)
	if err != nil {
		return registerMap{}, err
	}
	defer func() { _ = f.Close() }()
	data, err := io.ReadAll(io.LimitReader(f, mapBytesMax+1))
	if err != nil {
		return registerMap{}, err
	}
	isYAML := slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(path)))
	m, err := parseMap(data, isYAML, defaultOrder)
	if err != nil {
		return m, fmt.Errorf("%s: %w", path, err)
	}
	return m, nil
}

func parseMap(data []byte, isYAML bool, defaultOrder string) (m registerMap, err error) {
	var rows []row
	switch {
	case len(data) > mapBytesMax:
		err = fmt.Errorf("the file is larger than %d MiB", mapBytesMax>>20)
	case bytes.HasPrefix(data, []byte("PK\x03\x04")) || bytes.HasPrefix(data, []byte("\xd0\xcf\x11\xe0")):
		err = errors.New("the file is a spreadsheet: save it as CSV")
	case isYAML:
		rows, err = yamlRows(devicelist.DecodeText(data))
	default:
		rows, m.ignored, err = csvRows(devicelist.DecodeText(data))
	}
	if err != nil {
		return m, err
	}
	if len(rows) == 0 || len(rows) > pointsMax {
		return m, fmt.Errorf("the register map has %d points: it must have 1 to %d", len(rows), pointsMax)
	}
	lines, factors := map[string]int{}, map[string]bool{}
	for _, r := range rows {
		if types[letters(r.cells["type"])].kind == exponent && r.cells["name"] != "" {
			factors[r.cells["name"]] = true
		}
	}
	var problems []error
	for _, r := range rows {
		r.factors = factors
		p, err := r.point(defaultOrder)
		if err != nil {
			problems = append(problems, fmt.Errorf("line %d: %w", r.line, err))
		} else if first, twice := lines[p.name]; twice {
			problems = append(problems, fmt.Errorf("line %d: name: %q is already used by the point in line %d",
				r.line, p.name, first))
		} else {
			m.points, lines[p.name] = append(m.points, p), r.line
		}
	}
	return m, joinProblems(problems)
}

func joinProblems(problems []error) error {
	if more := len(problems) - problemsMax; more > 0 {
		problems = append(problems[:problemsMax], fmt.Errorf("and %d more", more))
	}
	return errors.Join(problems...)
}

var errNoPoints = errors.New(`the file must have a single top-level key, "points", whose value is a list`)

func yamlRows(text string) (rows []row, err error) {
	var file struct {
		Points []yaml.Node `yaml:"points"`
	}
	report, err := decode.YAML([]byte(text), &file, nil)
	switch {
	case err != nil && report.Lines == nil: // the syntax
		return nil, err
	case err != nil || file.Points == nil:
		return nil, errors.Join(errNoPoints, err)
	case len(report.Warnings) > 0:
		return nil, errors.New(report.Warnings[0])
	}
	for _, node := range file.Points {
		r := row{line: node.Line}
		if node.Decode(&r.cells) != nil {
			return nil, fmt.Errorf("line %d: a point of the register map must be a YAML mapping with scalar values and no "+
				"duplicate keys", r.line)
		}
		for field, cell := range r.cells {
			if !slices.Contains(fields, field) {
				return nil, fmt.Errorf("line %d: unknown field %q: use %s", r.line, field, strings.Join(fields, ", "))
			} else if cell == "" {
				delete(r.cells, field)
			}
		}
		rows = append(rows, r)
	}
	return rows, nil
}

func csvRows(text string) (rows []row, ignored []string, err error) {
	for _, separator := range ",;\t|" {
		r := csv.NewReader(strings.NewReader(text))
		r.Comma, r.FieldsPerRecord, r.TrimLeadingSpace = separator, -1, separator != '\t'
		for range headerRowsMax {
			header, _ := r.Read() // a title above the header may be anything
			columns := make([]string, len(header))
			if len(header) > 0 { // the header itself may be written as a comment row
				header[0] = uncommentRequired(header[0])
			}
			for i, title := range header {
				columns[i] = fieldOf(title)
			}
			if slices.Contains(columns, "name") && slices.Contains(columns, "address") {
				return csvBody(r, header, columns)
			}
		}
	}
	return nil, nil, errors.New(`no header row with the columns "name" and "address" was found: ` +
		"the file was read as CSV because its name does not end in .yaml, .yml or .json")
}

// uncommentRequired removes a # before the title of a column that every map must have.
func uncommentRequired(title string) string {
	if bare := strings.TrimLeft(title, "# "); slices.Contains([]string{"name", "table", "address"}, fieldOf(bare)) {
		return bare
	}
	return title
}

// fieldOf returns the field that a column's title names, or "".
func fieldOf(title string) string {
	if commentedOut(title) {
		return ""
	}
	title, _, _ = strings.Cut(title, "(") // Address (decimal)
	title = letters(title)
	if i := slices.IndexFunc(fields, func(f string) bool { return strings.EqualFold(f, title) }); i >= 0 {
		return fields[i]
	}
	return synonyms[title]
}

// letters returns the letters and digits of a text in lower case.
func letters(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, text)
}

func csvBody(r *csv.Reader, header, columns []string) (rows []row, ignored []string, err error) {
	var problems []error
	for i, field := range columns {
		if first := slices.Index(columns, field); field != "" && field != "description" && first < i {
			return nil, nil, fmt.Errorf("the register map's columns %q and %q both map to the field %s: remove one of them",
				header[first], header[i], field)
		} else if err := checkTitle(header[i], field, columns); err != nil {
			problems = append(problems, err)
		} else if field == "" && letters(header[i]) != "" && !commentedOut(header[i]) {
			ignored = append(ignored, header[i])
		}
		if len(problems) > problemsMax {
			break
		}
	}
	if len(problems) > 0 {
		return nil, nil, errors.Join(problems...)
	}
	for {
		cells, err := r.Read()
		if parseErr, ok := errors.AsType[*csv.ParseError](err); ok {
			return nil, nil, fmt.Errorf("line %d: invalid quotes: enclose the value in double quotes, "+
				`and write each " inside the value as ""`, parseErr.StartLine)
		} else if err != nil {
			return rows, ignored, nil
		}
		one := row{cells: map[string]string{}, semicolons: r.Comma == ';'}
		one.line, _ = r.FieldPos(0)
		for i, cell := range cells {
			if cell = cleanCell(cell); cell != "" && i >= len(columns) {
				return nil, nil, fmt.Errorf("line %d: %d values, but the header has %d columns: quote values that "+
					"contain %q", one.line, len(cells), len(columns), r.Comma)
			} else if cell != "" && columns[i] != "" && columns[i] != "description" {
				one.cells[columns[i]] = cell
			} else if cell != "" && columns[i] == "" && !strings.HasPrefix(cells[0], "#") {
				if err := checkIgnoredCell(header[i], cell); err != nil {
					return nil, nil, fmt.Errorf("line %d: %w", one.line, err)
				}
			}
		}
		if _, err := one.point(""); err != nil && devicelist.IsMargin(cells, len(rows) == 0) {
			continue
		}
		if len(one.cells) > 0 && !strings.HasPrefix(cells[0], "#") && !slices.Equal(cells, header) {
			rows = append(rows, one)
		}
	}
}

// cleanCell removes spare spaces, and the marks that spreadsheets use to keep a number as text.
func cleanCell(cell string) string {
	cell = strings.Join(strings.Fields(cell), " ")
	if inner, ok := strings.CutPrefix(cell, `="`); ok {
		return strings.TrimSuffix(inner, `"`)
	}
	return strings.TrimPrefix(cell, "'")
}
