package connect

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/payload"
	"sluice/core/payload/canonical"
)

func TestRowsOfAggregatesAndFailedPolls(t *testing.T) {
	mean := payload.Reading{Value: payload.Float(2), Window: &payload.Window{Millis: 1, Count: 3, Min: -1, Max: 4, Sum: 6}}
	fault := payload.Reading{Quality: payload.QualityBad}
	for _, c := range []struct {
		reading payload.Reading
		columns []string
		want    string
	}{
		{mean, []string{"window_count", "window_min", "window_max", "window_sum"}, `["2" "3" "-1" "4" "6"]`},
		{fault, []string{"text", "quality"}, `["" "" "bad"]`},
		{fault, []string{"quality"}, "[]"}, // value is NOT NULL
		{fault, nil, "[]"},
	} {
		c.reading.Device, c.reading.Measure = "meter", "power"
		columns, _ := ParseColumns(c.columns)
		rows, err := columns.Decode(&kgo.Record{
			Value:   canonical.Append(nil, &c.reading),
			Headers: []kgo.RecordHeader{{Key: canonical.HeaderFormat, Value: []byte("reading")}},
		})
		var cells []string
		for _, r := range rows {
			cells = append(cells, r.Value.Numeral())
			for _, column := range columns {
				cell, _ := column.Cell(&r)
				cells = append(cells, cell)
			}
		}
		if got := fmt.Sprintf("%q", cells); got != c.want || err != nil {
			t.Errorf("got %s and %v, want %s", got, err, c.want)
		}
	}
}
