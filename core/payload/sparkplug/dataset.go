package sparkplug

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"

	"sluice/core/payload"
)

// dataSet describes a table.
type dataSet struct {
	columns []string
	types   []dataType
	rows    int
}

func parseDataSet(data []byte) (s dataSet, _ error) {
	r := reader{rest: data}
	for r.next() {
		switch {
		case r.number == dataSetColumns && len(r.bytes) > payload.NameBytesMax:
			return s, fmt.Errorf("a column name is longer than %d bytes", payload.NameBytesMax)
		case r.number == dataSetColumns:
			s.columns = append(s.columns, string(r.bytes))
		case r.number == dataSetTypes && r.bytes == nil:
			s.types = append(s.types, dataType(r.bits))
		case r.number == dataSetTypes:
			for packed := r.bytes; len(s.types) <= ElementsMax; {
				t, n := protowire.ConsumeVarint(packed)
				if n < 0 {
					break
				}
				s.types, packed = append(s.types, dataType(t)), packed[n:]
			}
		case r.number == dataSetRows:
			s.rows++
		}
		if max(len(s.columns), len(s.types)) > ElementsMax {
			return s, errElements
		}
	}
	if r.invalid || len(s.types) != len(s.columns) {
		return s, errors.New("invalid data set")
	}
	return s, nil
}

// addDataSet adds a reading for each cell. If a column has the type DateTime, the rows are samples of the measures
// <metric>.<column>. Otherwise the measures are <metric>.<row>.<column>.
func (d *decoder) addDataSet(r payload.Reading, data []byte) error {
	s, err := parseDataSet(data)
	if err != nil {
		return err
	}
	timeColumn := slices.Index(s.types, typeDateTime)
	if timeColumn < 0 && s.rows > ElementsMax/max(len(s.columns), 1) {
		return errElements
	}
	name, metricTime := r.Measure, r.Time
	cells := make([]raw, 0, len(s.columns))
	for row, rows := 0, (reader{rest: data}); rows.seek(dataSetRows); row++ {
		cells = cells[:0]
		for c := (reader{rest: rows.bytes}); len(cells) < len(s.columns) && c.seek(rowCells); {
			cells = append(cells, parseScalar(c.bytes, cellScalar))
		}
		if len(cells) < len(s.columns) {
			d.out.Skip(name, fmt.Sprintf("row %d is incomplete", row))
			continue
		}
		prefix := name + "."
		if timeColumn < 0 {
			prefix += strconv.Itoa(row) + "."
		} else {
			r.Time = d.timeOf(cells[timeColumn].bits, metricTime)
		}
		for i, cell := range cells {
			if i != timeColumn {
				r.Measure = prefix + s.columns[i]
				d.addScalar(r, cell, s.types[i])
			}
		}
	}
	return nil
}
