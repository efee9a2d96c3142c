package connect

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/payload"
)

func TestOriginColumns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		columns, err := ParseTableColumns([]string{"written", "offset", "arrival", "gateway", "partition", "topic", "name"})
		record := &kgo.Record{Topic: "mqtt", Partition: 2, Offset: 1 << 40, Timestamp: time.UnixMilli(5),
			Headers: []kgo.RecordHeader{{Key: payload.HeaderGateway, Value: []byte("pier\x00")},
				{Key: payload.HeaderArrival, Value: []byte("1500")}}}
		var cells []string
		for _, c := range columns {
			cell, _ := c.CellOf(record, &payload.Reading{Name: "Pump"})
			cells = append(cells, cell)
		}
		const want = "Pump mqtt 2 1099511627776 pier\uFFFD 1970-01-01T00:00:01.5Z 2000-01-01T00:00:00Z"
		if got := strings.Join(cells, " "); err != nil || got != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	})
	if slices.Contains(AllColumns().Names(), "offset") {
		t.Error("existing Parquet sinks get a new column")
	}
}
