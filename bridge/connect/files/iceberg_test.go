package files

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
	"sluice/bridge/internal/iceberg"
	"sluice/core/objstore/objstoretest"
	"sluice/core/serde"
	"sluice/core/serde/language"
)

// tableRig writes the topic t to a table.
type tableRig struct {
	*testing.T
	*tableSink
	next int64
}

func openTable(t *testing.T, o TableOptions) *tableRig {
	sink, err := o.NewSink("lake")
	noError(t, err)
	noError(t, sink.Open(t.Context()))
	return &tableRig{T: t, tableSink: sink.(*tableSink)}
}

func (r *tableRig) record(at time.Time) *kgo.Record {
	r.next++
	return &kgo.Record{Topic: "t", Offset: r.next - 1, Timestamp: at, Key: []byte("city/north/level/7"),
		Value: fmt.Append(nil, r.next-1)}
}

// readings returns a reading for each of some days after hour. Its value is its offset.
func (r *tableRig) readings(days ...int) (rows []connect.Row) {
	for _, day := range days {
		record := r.record(hour.AddDate(0, 0, day))
		value, err := r.Convert(record)
		noError(r, err)
		rows = append(rows, connect.Row{Record: record, Topic: "id", Value: value})
	}
	return rows
}

func (r *tableRig) write(rows []connect.Row) { r.Helper(); noError(r, r.Write(r.Context(), rows)) }

func (r *tableRig) maintain() error { return r.Maintain(r.Context(), []string{"t"}) }

// writeRecords commits JSON texts in a schema, which may be empty.
func (r *tableRig) writeRecords(d serde.Definition, texts ...string) {
	r.Helper()
	var rows []connect.Row
	for _, text := range texts {
		var f connect.Fields
		var err error
		if f.Value.Data, err = serde.ParseJSON([]byte(text)); d.Text != "" {
			schema, err := language.Parse(d, nil)
			noError(r, err)
			data, err := schema.Encode("", []byte(text))
			noError(r, err)
			f.Value, err = serde.DecodeAs(schema, serde.Typed, data)
			noError(r, err)
		}
		record := r.record(hour)
		value, _, failure := r.ConvertFields(record, f)
		noError(r, err, failure)
		rows = append(rows, connect.Row{Record: record, Topic: "id", Value: value})
	}
	r.write(rows)
}

func (r *tableRig) files() (fields []iceberg.Field, files []iceberg.File) {
	snapshot, err := r.opened.Load().recent(r.Context(), 0)
	noError(r, err)
	defer snapshot.Close()
	days, err := snapshot.Partitions(r.Context(), "t")
	noError(r, err)
	for _, day := range days {
		more, err := snapshot.Files(r.Context(), "t", day.Partition)
		noError(r, err)
		files = append(files, more...)
	}
	spec, _ := snapshot.Spec("t")
	return spec.Fields, files
}

// leaves returns value/repetition/definition for all rows, by the id and path of each leaf column of the schema.
func (r *tableRig) leaves() map[string]string {
	fields, files := r.files()
	schema, found := tableLayout(fields).schema, map[string]string{}
	for _, f := range files {
		for values, err := range r.opened.Load().read(r.Context(), f, fields) {
			noError(r, err)
			for _, v := range values {
				path := schema.Columns()[v.Column()]
				leaf, _ := schema.Lookup(path...)
				if name := fmt.Sprint(leaf.Node.ID(), " ", strings.Join(path, ".")); path[0][0] != '_' {
					found[name] += fmt.Sprintf("%s/%d/%d ", v, v.RepetitionLevel(), v.DefinitionLevel())
				}
			}
		}
	}
	return found
}

// expect compares the table with want before and after a merge.
func (r *tableRig) expect(want map[string]string) {
	r.Helper()
	for _, when := range []string{"before", "after"} {
		if diff := cmp.Diff(want, r.leaves()); diff != "" {
			r.Errorf("%s the merge:\n%s", when, diff)
		}
		fields, files := r.files()
		noError(r, r.opened.Load().merge(r.Context(), "t", fields, files))
	}
}

func TestTableEvolvesByFieldID(t *testing.T) {
	t.Parallel()
	avro := func(id string, precision int, item, more string) serde.Definition {
		return serde.Definition{Text: fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":"id","type":%q},
			{"name":"sum","type":{"type":"bytes","logicalType":"decimal","precision":%d,"scale":1}},
			{"name":"items","type":{"type":"array","items":["null",{"type":"record","name":"I","fields":[%s]}]}},%s]}`,
			id, precision, item, more)}
	}
	r := openTable(t, TableOptions{Location: t.TempDir(), Rows: Records})
	first := avro("int", 2, `{"name":"tags","type":{"type":"array","items":"string"}}`, `{"name":"note","type":"string"}`)
	r.writeRecords(first, `{"id":1,"sum":-0.2,"items":[{"tags":["a","b"]},null,{"tags":[]}],"note":"x"}`)
	r.writeRecords(avro("long", 4, `{"name":"n","type":"int"}`, `{"name":"text","aliases":["note"],"type":"string"}`),
		`{"id":5000000000,"sum":25.7,"items":[{"n":7}],"text":"y"}`)
	r.writeRecords(first, `{"id":3,"sum":0,"items":[],"note":"z"}`)
	r.writeRecords(avro("string", 4, `{"name":"n","type":"int"}`, `{"name":"note","type":"boolean"}`),
		`{"id":"four","sum":0,"items":[],"note":true}`)
	const nulls = "<null>/0/0 <null>/0/0 <null>/0/0 "
	r.expect(map[string]string{
		"7 id":  "1/0/1 5000000000/0/1 3/0/1 <null>/0/0 ",
		"8 sum": "\xff\xfe/0/1 \x01\x01/0/1 \x00\x00/0/1 \x00\x00/0/1 ",
		"12 items.list.element.tags.list.element": "a/0/6 b/2/6 <null>/1/2 <null>/1/4 <null>/0/3 <null>/0/1 <null>/0/1 ",
		"14 items.list.element.n":                 "<null>/0/3 <null>/1/2 <null>/1/3 7/0/4 <null>/0/1 <null>/0/1 ",
		"13 text":                                 "x/0/1 y/0/1 z/0/1 <null>/0/0 ",
		"15 id_string":                            nulls + "four/0/1 ",
		"16 note":                                 nulls + "true/0/1 ",
	})
}

func TestProtobufFieldKeepsItsColumn(t *testing.T) {
	t.Parallel()
	r := openTable(t, TableOptions{Location: t.TempDir(), Rows: Records})
	for i, name := range []string{"old", "new"} {
		r.writeRecords(serde.Definition{Type: serde.Protobuf,
			Text: `syntax = "proto3"; message M { map<string, float> ` + name + ` = 1; }`},
			fmt.Sprintf(`{%q:{"k":%d.5}}`, name, i))
	}
	r.expect(map[string]string{"8 new.key_value.key": "k/0/2 k/0/2 ", "9 new.key_value.value": "0.5/0/3 1.5/0/3 "})
}

func TestJSONWithoutSchemaInTable(t *testing.T) {
	t.Parallel()
	r := openTable(t, TableOptions{Location: t.TempDir(), Rows: Records})
	r.writeRecords(serde.Definition{}, `{"n":21,"a.b":{"c":1}}`, `{"a.b":null,"n":21.5}`, `{"n":9007199254740993}`)
	if _, files := r.files(); len(files) != 1 {
		t.Errorf("one flush has written %d files", len(files))
	}
	r.expect(map[string]string{
		"7 n":       "21/0/1 21.5/0/1 <null>/0/0 ",
		"8 a_b":     `{"c":1}/0/1 <null>/0/0 <null>/0/0 `,
		"9 n_int64": "<null>/0/0 <null>/0/0 9007199254740993/0/1 ",
	})
}

func TestInferredColumnsAreLimited(t *testing.T) {
	var document serde.Object
	for i := range inferredFieldsMax + 1 {
		document = append(document, serde.Member{Name: fmt.Sprint("k", i), Value: json.Number("1")})
	}
	if got, err := leaves(nil, document); len(got) != inferredFieldsMax+1 || got[extraColumn] != `{"k200":1}/0/1 ` {
		t.Errorf("%d columns, and %s is %s: %v", len(got), extraColumn, got[extraColumn], err)
	}
}

func (r *tableRig) expectValues(n int) {
	r.Helper()
	var want []string
	for i := range n {
		want = append(want, fmt.Sprint(i, "/0/1"))
	}
	got := strings.Fields(r.leaves()["5 value"])
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		r.Errorf("the table has the values %v, want 0 to %d", got, n-1)
	}
}

func TestTableIsMergedAndExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(hour))
		dir := t.TempDir()
		r := openTable(t, TableOptions{Location: dir})
		expect := func(listed, stored int) {
			t.Helper()
			noError(t, r.maintain())
			names, err := filepath.Glob(dir + "/t/data/*")
			if _, files := r.files(); err != nil || len(files) != listed || len(names) != stored {
				t.Fatalf("%d files are listed and %d stored, want %d and %d: %v", len(files), len(names), listed, stored, err)
			}
			r.expectValues(int(r.next))
		}
		for range 3 {
			r.write(r.readings(0, -2))
		}
		expect(4, 7) // the current day has too few files
		r.write(r.readings(-2))
		noError(t, os.WriteFile(dir+"/t/data/all_00000001_orphan.parquet", nil, 0o644))
		expect(4, 10)
		time.Sleep(snapshotRetentionDefault)
		expect(4, 5)
		time.Sleep(24 * time.Hour)
		expect(2, 5)
		for _, f := range second(r.files()) {
			if lower, upper, _ := f.Longs(partitionFieldID); iceberg.Day.Of(time.UnixMicro(lower)) != f.Partition ||
				lower != upper {
				t.Errorf("%s has the times %d to %d", f.Name, lower, upper)
			}
		}
	})
}

func second[A, B any](_ A, b B) B { return b }

func TestLateRowsDoNotRewriteLargeFiles(t *testing.T) {
	const mb = 1 << 20
	for _, c := range []struct{ sizes, want []int64 }{
		{[]int64{50 * mb, 10, 2 * mb, 20}, []int64{10, 20}},
		{[]int64{4 * mb, 5 * mb, 30 * mb}, []int64{4 * mb, 5 * mb}},
		{[]int64{60 * mb, 60 * mb, 60 * mb}, []int64{60 * mb, 60 * mb}},
	} {
		var files []iceberg.File
		var got []int64
		for _, size := range c.sizes {
			files = append(files, iceberg.File{Bytes: size})
		}
		for _, f := range mergeable(files) {
			got = append(got, f.Bytes)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("of %v, %v are merged; want %v", c.sizes, got, c.want)
		}
	}
}

func TestCorruptFileIsReportedAndNotMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(hour.AddDate(0, 0, 2)))
		dir := t.TempDir()
		r := openTable(t, TableOptions{Location: dir})
		for range 3 {
			r.write(r.readings(0))
		}
		bad := second(r.files())[1]
		noError(t, os.WriteFile(filepath.Join(dir, bad.Name), make([]byte, bad.Bytes), 0o644))
		for _, want := range []int{3, 2} {
			if err := r.maintain(); !strings.Contains(fmt.Sprint(err), bad.Name) || len(second(r.files())) != want {
				t.Errorf("%d files, want %d; the error is %v", len(second(r.files())), want, err)
			}
		}
	})
}

func TestTwoProcessesWriteARowOnce(t *testing.T) {
	t.Parallel()
	o := TableOptions{Location: t.TempDir()}
	one, two := openTable(t, o), openTable(t, o)
	move := connect.Move{}
	move.Topic, move.To.Next = "t", 2
	noError(t, one.Commit(t.Context(), one.readings(0, 1), []connect.Move{move}))
	if err := two.Commit(t.Context(), two.readings(0, 1), []connect.Move{move}); !errors.Is(err,
		connect.ErrPositionChanged) {
		t.Errorf("the second commit returns %v", err)
	}
	two.expectValues(2)
}

// The process stops before or after each request of a flush and a merge. Another one repeats the records.
func TestTableSurvivesACrashAtEachRequest(t *testing.T) {
	t.Parallel()
	for step, crashed := int32(1), true; crashed; step++ {
		var left atomic.Int32
		store := objstoretest.Handler(t)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if req.Method != http.MethodPut || left.Load() == 0 {
				store.ServeHTTP(w, req)
			} else if left.CompareAndSwap(1, -1) { // only the response is lost
				store.ServeHTTP(httptest.NewRecorder(), req)
				deny(w)
			} else if left.Load() < 0 {
				deny(w)
			} else {
				left.Add(-1)
				store.ServeHTTP(w, req)
			}
		}))
		start := func() *tableRig {
			sink, err := TableOptions{Location: "s3://" + objstoretest.Bucket + "/city"}.NewSink("lake")
			noError(t, err)
			r := &tableRig{T: t, tableSink: sink.(*tableSink)}
			r.env = func(name string) string {
				return map[string]string{"AWS_ENDPOINT_URL": server.URL, "AWS_ACCESS_KEY_ID": "k",
					"AWS_SECRET_ACCESS_KEY": "s"}[name]
			}
			noError(t, r.Open(t.Context()))
			return r
		}
		r := start()
		r.write(r.readings(-9000))
		left.Store(step)
		_ = errors.Join(r.Write(t.Context(), r.readings(-9000)), r.maintain()) // a crash returns nothing
		crashed = left.Swap(0) < 0
		r = start()
		r.write(r.readings(-9000, -9000, -9000))
		noError(t, r.maintain())
		r.expectValues(3)
		server.Close()
	}
}

func TestTableRejectsForeignLocations(t *testing.T) {
	t.Parallel()
	readings := openTable(t, TableOptions{Location: t.TempDir()})
	history := openTable(t, TableOptions{Location: t.TempDir()})
	readings.write(readings.readings(0))
	noError(t, history.opened.Load().Commit(t.Context(), func(tx *iceberg.Tx) error {
		tx.SetState([]byte(`{"format":1}`))
		return nil
	}))
	for location, want := range map[string]string{
		openDirectory(t, Options{}).o.Location: "is the location of a file sink",
		history.o.Location:                     "has other tables",
	} {
		sink, err := TableOptions{Location: location}.NewSink("lake")
		noError(t, err)
		if err := sink.Open(t.Context()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	rows := readings.readings(0)
	rows[0].Record.Topic = "T"
	if err := readings.Write(t.Context(), rows); !strings.Contains(fmt.Sprint(err), "not the readings of topic T") {
		t.Errorf("a topic with the same table name gives %v", err)
	}
}

func TestColumnsSettingExtendsTheTable(t *testing.T) {
	t.Parallel()
	o := TableOptions{Location: t.TempDir(), Columns: []string{"offset"}}
	r := openTable(t, o)
	r.write(r.readings(0))
	o.Columns = []string{"type"}
	r.tableSink = openTable(t, o).tableSink
	r.write(r.readings(0))
	got := r.leaves()
	if got["7 offset"] != "0/0/1 <null>/0/0 " || got["8 type"] != "<null>/0/0 integer/0/1 " {
		t.Errorf("the columns are %v: %v", slices.Sorted(maps.Keys(got)), got)
	}
}

// runTable starts a process of the connector with an Iceberg sink.
func (p *pipeline) runTable(location string, newest bool) (*tableRig, process) {
	table := openTable(p.T, TableOptions{Location: location, FlushInterval: flushIntervalMin})
	runner := connect.Open(connect.Options{Brokers: p.brokers,
		KgoOptions: []kgo.Opt{kgo.HeartbeatInterval(100 * time.Millisecond), kgo.FetchMinBytes(1)},
		Connectors: []connect.Connector{{Name: "lake", Topics: []string{"mqtt"}, Sink: table.tableSink, Newest: newest}}})
	ctx, cancel := context.WithCancel(p.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = runner.Run(ctx) }) // it returns nil
	started := process{runner: runner, stop: func() { cancel(); running.Wait() }}
	p.Cleanup(started.stop)
	return table, started
}

// expectRows waits until the connector has consumed all records.
func (p *pipeline) expectRows(table *tableRig, want int) {
	p.Helper()
	p.await("all records", func() bool { return p.committed() == int64(len(p.sent)) })
	snapshot, err := table.opened.Load().recent(p.Context(), 0)
	noError(p, err)
	defer snapshot.Close()
	if rows := snapshot.Totals("mqtt").Rows; rows != int64(want) {
		p.Errorf("the table has %d rows, want %d", rows, want)
	}
}

// The manual's way from Parquet files to a table: the same connector, with newest.
func TestTableContinuesWhereFilesEnd(t *testing.T) {
	p := newPipeline(t)
	p.run(2).stop()
	p.produce(3)
	table, _ := p.runTable(t.TempDir(), true)
	p.expectRows(table, 3)
}

func TestProcessesShareATable(t *testing.T) {
	p, location := newPipeline(t), t.TempDir()
	table, one := p.runTable(location, false)
	_, two := p.runTable(location, false)
	p.await("rows of both processes", func() bool {
		p.produce(2)
		return one.status().Written > 0 && two.status().Written > 0
	})
	one.stop()
	p.produce(2)
	p.expectRows(table, len(p.sent))
}
