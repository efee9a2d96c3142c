package connect

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/payload/decode"
)

// table is a sink for readings that has no optional columns.
type table struct{ memory }

func (*table) Columns() (Columns, bool) { return nil, true }

func (*table) ConvertReadings(_ *kgo.Record, readings []payload.Reading) any {
	return fmt.Sprintf("%d: %s %s=%v", len(readings), readings[0].Device, readings[0].Measure, readings[0].Value)
}

func TestConnectorForReadings(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t", deadLetterTopic))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	publish := func(topic string, value []byte) {
		t.Helper()
		r := &kgo.Record{Topic: "t", Value: value, Headers: []kgo.RecordHeader{
			{Key: payload.HeaderTopic, Value: []byte(topic)}, {Key: "sluice.offset", Value: []byte("forged")}}}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	file := filepath.Join(t.TempDir(), "mappings.yaml")
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	mappings, err := decode.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	publish("plant/7/note", []byte("hello there"))
	publish("plant/7/gone", nil)
	publish("plant/7/mode", []byte(`{"value":"auto"}`))
	publish("plant/7", []byte(`{"t":nan,"rh":44}`))
	var fields strings.Builder
	for i := range readingsMax {
		fmt.Fprintf(&fields, `"a%d":1,`, i)
	}
	publish("plant/8", []byte(`{`+fields.String()+`"z":1}`))
	publish("plant/7/temperature", []byte("21.5"))

	sink := &table{memory{came: make(chan struct{}, 1)}}
	r := Open(Options{Brokers: cluster.ListenAddrs(), Mappings: mappings,
		Connectors: []Connector{{Name: "x", Topics: []string{"t"}, Sink: sink}}})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- r.Run(ctx) }()
	sink.await(t, 3)
	entries := r.Status().([]Status)[0].Undecoded
	if len(entries) != 2 || entries[0].Pattern != "plant/+/note" || entries[1].Reason != `field "t": not a number` {
		t.Errorf("undecoded: %+v", entries)
	}
	const pump = `mappings: [{name: p, match: {filter: "plant/#"}, device: pump}]`
	if err := os.WriteFile(file, []byte(pump), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := mappings.Reload(); err != nil {
		t.Fatal(err)
	}
	publish("plant/7/temperature", []byte("22"))
	sink.await(t, 4)
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}

	rows := []string{"1: plant/7 rh=44", "50001: plant/8 a0=1", "1: plant/7 temperature=21.5", "1: pump temperature=22"}
	if diff := cmp.Diff(rows, sink.has()); diff != "" {
		t.Error(diff)
	}
	status := []Status{{Name: "x", Written: 4, Refused: 1, Ignored: 1, OmittedText: 1, SkippedFields: 1,
		Undecoded: entries[:0]}}
	if diff := cmp.Diff(status, r.Status()); diff != "" {
		t.Error(diff)
	}
	letter := readAll(t, cluster.ListenAddrs(), deadLetterTopic, 1)["hello there"]
	if !strings.Contains(letter, "sluice.error="+entries[0].Reason) ||
		!strings.HasSuffix(letter, "sluice.offset=0 mqtt.topic=plant/7/note ") {
		t.Errorf("dead letter: %s", letter)
	}
}

func TestStatesAddNoRowsToSinksOfWholeRecords(t *testing.T) {
	recordOf := func(r payload.Reading) *kgo.Record {
		out := &kgo.Record{Value: canonical.Append(nil, &r)}
		for _, h := range canonical.AppendHeaders(nil, &r) {
			out.Headers = append(out.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
		}
		return out
	}
	original := &kgo.Record{Value: []byte("{}")}
	original.Headers = []kgo.RecordHeader{{Key: payload.HeaderDecoded, Value: []byte("1")}}
	f := &feed{Connector: &Connector{Sink: &memory{}}}
	for name, c := range map[string]struct {
		record *kgo.Record
		want   Status
	}{
		"state":    {recordOf(payload.Reading{Value: payload.String("tripped"), State: true}), Status{Ignored: 1}},
		"reading":  {recordOf(payload.Reading{Value: payload.String("tripped")}), Status{Written: 1}},
		"original": {original, Status{Written: 1}},
	} {
		it := item{record: c.record, row: Row{Record: c.record}}
		if err := f.convert(t.Context(), &it); err != nil {
			t.Fatal(err)
		}
		var got Status
		if it.count(&got); !cmp.Equal(got, c.want) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestExactTimeColumn(t *testing.T) {
	columns, err := ParseTableColumns([]string{"time_ns"})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		r    payload.Reading
		want string // "" is NULL
	}{
		{payload.Reading{Time: 1782900000000, Nanos: 250_001}, "1782900000000250001"},
		{payload.Reading{Time: 1782900000000}, ""},
		{payload.Reading{Time: 1 << 47, Nanos: 1}, ""}, // after 2262
	} {
		if got, ok := columns[0].CellOf(nil, &c.r); ok != (c.want != "") || ok && got != c.want {
			t.Errorf("%d and %d: got %s, %t", c.r.Time, c.r.Nanos, got, ok)
		}
	}
}
