package reduce

import (
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice/core/payload"
	"sluice/core/record"
	"sluice/core/vfs"
	"sluice/edge/ingest"
)

var recordings = flag.String("recordings", "", "directory of CSV files with the columns timestamp and value")

// TestSavingsOnRecordings replays recordings through routes with and without a dead band, and prints
// the table of docs/reference/gateway-performance.md. It fails if an omitted value lies outside its band.
func TestSavingsOnRecordings(t *testing.T) {
	if *recordings == "" {
		t.Skip("this is a measurement: run make dead-band")
	}
	files, _ := filepath.Glob(filepath.Join(*recordings, "*.csv"))
	if len(files) == 0 {
		t.Fatalf("%s has no CSV files", *recordings)
	}
	const heartbeat = 6 * time.Hour
	rules := []ingest.Rule{
		{},
		{DeadBand: &ingest.DeadBand{Percent: 2, Heartbeat: heartbeat}},
		{DeadBand: &ingest.DeadBand{Percent: 10, Heartbeat: heartbeat}},
	}
	table := "\n| recording | readings | kB without | stored at 2% | bytes at 2% | stored at 10% | bytes at 10% |\n"
	totals := make([]traffic, len(rules))
	for _, file := range files {
		inputs := readRecording(t, file)
		results := make([]traffic, len(rules))
		for i, rule := range rules {
			results[i] = replay(t, rule, inputs)
			totals[i] = traffic{
				totals[i].records + results[i].records, totals[i].live + results[i].live,
				totals[i].backlog + results[i].backlog,
			}
		}
		table += rowOf(strings.TrimSuffix(filepath.Base(file), ".csv"), results, func(r traffic) int { return r.live })
	}
	table += rowOf("all", totals, func(r traffic) int { return r.live })
	t.Log(table + rowOf("all, sent as a backlog", totals, func(r traffic) int { return r.backlog }))
}

// traffic is the size of gzip record batches: one for each record, or one for each backlogRecords.
type traffic struct{ records, live, backlog int }

const backlogRecords = 1000

func rowOf(name string, results []traffic, bytes func(traffic) int) string {
	all := results[0]
	row := fmt.Sprintf("| %s | %d | %d |", name, all.records, bytes(all)/1000)
	for _, r := range results[1:] {
		row += fmt.Sprintf(" %d | %+.0f%% |", r.records, 100*float64(bytes(r)-bytes(all))/float64(bytes(all)))
	}
	return row + "\n"
}

func readRecording(t *testing.T, file string) (inputs []ingest.Input) {
	data, err := os.ReadFile(file)
	must(t, err)
	for _, line := range strings.Split(strings.TrimSpace(string(data)), "\n")[1:] {
		when, value, _ := strings.Cut(strings.TrimSpace(line), ",")
		arrival, err := time.Parse(time.DateTime, when)
		must(t, err)
		inputs = append(inputs, ingest.Input{
			Client: "sensor-7", Topic: "plant/7/level", QoS: 1, Payload: []byte(value), Time: arrival,
		})
	}
	return inputs
}

func replay(t *testing.T, rule ingest.Rule, inputs []ingest.Input) (result traffic) {
	r := start(t, vfs.NewMem(), rule)
	defer r.stop()
	var s ingest.Scratch
	for _, in := range inputs {
		must(t, r.door.Put(&in, &s))
	}
	r.send()
	messages := r.messages()
	builder := record.NewBuilder(record.BuilderOptions{Codec: record.Gzip})
	size := func(batch []payload.Message) int {
		builder.Reset()
		for _, m := range batch {
			builder.Add(m.Time, m.Key, m.Value, m.Headers)
		}
		return len(builder.Build(nil))
	}
	for i := range messages {
		if result.live += size(messages[i : i+1]); i%backlogRecords == 0 {
			result.backlog += size(messages[i:min(len(messages), i+backlogRecords)])
		}
	}
	if result.records = len(messages); rule.DeadBand != nil {
		checkBand(t, rule.DeadBand, inputs, r.readings(), r.status().Omitted)
	}
	return result
}

func checkBand(t *testing.T, band *ingest.DeadBand, inputs []ingest.Input, stored []payload.Reading, omitted int64) {
	var last payload.Reading
	for _, in := range inputs {
		v, err := strconv.ParseFloat(string(in.Payload), 64)
		must(t, err)
		if len(stored) > 0 && stored[0].Time == in.Time.UnixMilli() {
			if next, _ := stored[0].Value.Float(); next == v {
				last, stored = stored[0], stored[1:]
				continue
			}
		}
		omitted--
		reference, _ := last.Value.Float()
		if math.Abs(v-reference) > math.Abs(reference)*band.Percent/100+1e-6 ||
			in.Time.Sub(time.UnixMilli(last.Time)) >= band.Heartbeat {
			t.Fatalf("%v at %v was omitted after %+v", v, in.Time, last)
		}
	}
	if len(stored) > 0 || omitted != 0 {
		t.Fatalf("%d stored readings were never sent, and the count of omitted ones is off by %d", len(stored), omitted)
	}
}
