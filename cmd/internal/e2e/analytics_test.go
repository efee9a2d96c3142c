//go:build e2e

package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
	"sluice/core/objstore/objstoretest"
	"sluice/core/serde"
	"sluice/core/serde/language"
)

// analyticsBlocks returns the code blocks of docs/data/analytics.md in a section, by language.
func analyticsBlocks(t *testing.T, heading string) map[string][]string {
	page, err := os.ReadFile(filepath.Join(root(t), "docs", "data", "analytics.md"))
	noError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := map[string][]string{}
	for _, found := range regexp.MustCompile("(?s)```([a-z]+)\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks[found[1]] = append(blocks[found[1]], found[2])
	}
	if len(blocks) == 0 {
		t.Fatalf("docs/data/analytics.md has no example under %s", heading)
	}
	return blocks
}

var firstSampleDay = time.Date(2026, 7, 1, 0, 0, 0, 0, time.UTC)

// produceSample produces the readings that the page's outputs are for, of the hours from one up to another.
func produceSample(t *testing.T, client *kgo.Client, from, to int) {
	var records []*kgo.Record
	for hour := from; hour < to; hour++ {
		for i, zone := range []string{"north", "south"} {
			records = append(records, &kgo.Record{Key: []byte("city/" + zone + "/temperature/1"),
				Value:     fmt.Append(nil, float64(10+5*i+hour/24)+float64(hour%24)/2),
				Timestamp: firstSampleDay.Add(time.Duration(hour) * time.Hour)})
		}
	}
	noError(t, client.ProduceSync(t.Context(), records...).FirstErr())
}

// awaitConnector waits until a connector has this many records, of which some may be buffered or dead letters.
func awaitConnector(t *testing.T, name string, records int64) {
	t.Helper()
	wait(t, "the connector has the records", func() error {
		s, err := connectorStatus(name)
		if err == nil && s.Written+s.Buffered+s.Refused < records {
			return fmt.Errorf("want %d: %+v", records, s)
		}
		return err
	})
}

func connectorStatus(name string) (found connect.Status, err error) {
	resp, err := http.Get("http://" + port(8091) + "/status")
	if err != nil {
		return found, err
	}
	var status struct{ Connectors []connect.Status }
	err = errors.Join(json.NewDecoder(resp.Body).Decode(&status), resp.Body.Close())
	for _, s := range status.Connectors {
		if s.Name == name {
			found = s
		}
	}
	return found, err
}

// startCoreWithRegistry is like startCoreWithInput. The schema registry is at port(8081).
func startCoreWithRegistry(t *testing.T) *kgo.Client {
	launch(t, "sluice core", nil, filepath.Join(root(t), "bin", "sluice"), "core", "--data", t.TempDir(),
		"--kafka", port(9092), "--node", port(9093), "--http", port(9644), "--schema-registry", port(8081))
	client := newClient(t, kgo.SeedBrokers(port(9092)), kgo.DefaultProduceTopic("mqtt"))
	_, err := kadm.NewClient(client).CreateTopics(t.Context(), 2, 1, nil, "mqtt", "orders", "proto", "json")
	noError(t, err)
	return client
}

// produceWithSchema registers a schema for a topic, and produces a record in that schema.
func produceWithSchema(t *testing.T, client *kgo.Client, topic string, d serde.Definition, record string) {
	noError(t, client.ProduceSync(t.Context(),
		&kgo.Record{Topic: topic, Key: []byte("k"), Value: encodeWithSchema(t, topic, d, record)}).FirstErr())
}

func encodeWithSchema(t *testing.T, topic string, d serde.Definition, record string) []byte {
	request, err := json.Marshal(map[string]string{"schemaType": d.Type, "schema": d.Text})
	noError(t, err)
	resp, err := http.Post("http://"+port(8081)+"/subjects/"+topic+"-value/versions", "application/json",
		bytes.NewReader(request))
	noError(t, err)
	var registered struct{ ID int32 }
	schema, err := language.Parse(d, nil)
	noError(t, err, json.NewDecoder(resp.Body).Decode(&registered), resp.Body.Close())
	value, err := schema.Encode("", []byte(record))
	noError(t, err)
	return serde.Frame(registered.ID, value)
}

// runDuckDB runs each argument, and prints the results as CSV. It loads httpfs from its Python package, and downloads
// no extension.
const runDuckDB = `
import duckdb, duckdb_extension_httpfs, pathlib, sys
db = duckdb.connect(config={"autoinstall_known_extensions": False})
db.load_extension(str(next(pathlib.Path(duckdb_extension_httpfs.__file__).parent.rglob("*.duckdb_extension"))))
for sql in sys.argv[1:]:
    result = db.sql(sql)
    if result is not None:
        for row in [result.columns] + result.project("COLUMNS(*)::VARCHAR").fetchall():
            print(",".join("NULL" if cell is None else cell for cell in row))
`

func expectPython(t *testing.T, env []string, want, program string, args ...string) {
	t.Helper()
	python := exec.CommandContext(t.Context(), filepath.Join(root(t), ".data", "python", "bin", "python3"),
		append([]string{"-c", program}, args...)...)
	var errs strings.Builder
	python.Env, python.Stderr = append(env, "AWS_EC2_METADATA_DISABLED=true", "HOME="+t.TempDir()), &errs
	out, err := python.Output()
	if diff := cmp.Diff(want, string(out)); err != nil || diff != "" {
		t.Errorf("%v\n%s\n%s", err, diff, errs.String())
	}
}

const orderSchema = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},
	{"name":"total","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
	{"name":"items","type":{"type":"array","items":{"type":"record","name":"Item","fields":[
		{"name":"sku","type":"string"}]}}}%s]}`

// typedRecords has a schema and a record for each of the topics, with the query and the result that DuckDB must give.
var typedRecords = []struct{ topic, language, schema, record, query, want string }{
	{"orders", "AVRO", fmt.Sprintf(orderSchema, ""), `{"id":1,"total":"19.90","items":[{"sku":"valve"}]}`, "", ""},
	{"orders", "AVRO", fmt.Sprintf(orderSchema, `,{"name":"coupon","type":["null","string"],"default":null}`),
		`{"id":2,"total":"-5.00","items":[],"coupon":"SUMMER"}`, "", ""},
	{"proto", "PROTOBUF", `syntax = "proto3"; import "google/protobuf/timestamp.proto";
		message M { uint64 n = 1; map<string, float> by = 2; google.protobuf.Timestamp date = 3; bytes raw = 4; }`,
		`{"n":"18446744073709551615","by":{"a":1.5},"date":"2026-07-01T10:00:00.000001Z","raw":"QQ=="}`,
		`n, typeof(n) AS t, "by"['a'] AS a, epoch_us(date_) AS us, raw`,
		"n,t,a,us,raw\n18446744073709551615,UBIGINT,1.5,1782900000000001,A\n"},
	{"json", "JSON", `{"type":"object","properties":{"ok":{"type":"boolean"},"any":{},
		"grid":{"type":"array","items":{"type":"array","items":{"type":"integer"}}}}}`,
		`{"ok":true,"any":{"a":1},"grid":[[1,2],[],[3]],"new":7}`, `ok, "any", grid, _extra, _offset, _schema_id`,
		"ok,any,grid,_extra,_offset,_schema_id\n" + `true,{"a":1},[[1, 2], [], [3]],{"new":7},0,4` +
			"\nNULL,NULL,NULL,NULL,1,NULL\n"},
}

// The connector is killed with records in its buffer, and the first day arrives last.
func TestAnalyticsManualOnSeaweedFS(t *testing.T) {
	bucket, variables := objstoretest.SeaweedFS(t)
	client := startCoreWithRegistry(t)
	env, duckDB, arrow := environment(variables), analyticsBlocks(t, "DuckDB"), analyticsBlocks(t, "pyarrow")
	here := strings.NewReplacer("s3://lake", bucket, `"lake/`, `"`+objstoretest.Bucket+"/", "USE_SSL true",
		"USE_SSL false", "'analyst'", "'reader'", "'secret'", "'"+variables["AWS_SECRET_ACCESS_KEY"]+"'",
		"store.example:9000", strings.TrimPrefix(variables["AWS_ENDPOINT_URL"], "http://"))
	config := here.Replace(duckDB["yaml"][0])

	produceSample(t, client, 24, 48)
	connector := startConnectors(t, env, config)
	awaitConnector(t, "lake", 48)
	connector.stop(syscall.SIGTERM)
	produceSample(t, client, 48, 72)
	connector = startConnectors(t, env, config)
	awaitConnector(t, "lake", 48)
	noError(t, connector.cmd.Process.Kill())
	<-connector.done
	evictMembers(t, client, "connect-lake")
	produceSample(t, client, 0, 24)
	for _, r := range typedRecords {
		produceWithSchema(t, client, r.topic, serde.Definition{Type: r.language, Text: r.schema}, r.record)
	}
	noError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("no schema")},
		&kgo.Record{Topic: "json", Key: []byte("k")}).FirstErr())
	connector = startConnectors(t, env, config+fmt.Sprintf(
		"  - {name: typed, topics: [orders, proto, json], files: {location: %q, rows: records}}\n"+
			"schemaRegistry: {urls: [%q]}", bucket+"/city", "http://"+port(8081)))
	awaitConnector(t, "typed", int64(len(typedRecords))+2)
	awaitConnector(t, "lake", 96)
	connector.stop(syscall.SIGTERM)

	var queries []string
	for _, sql := range duckDB["sql"] {
		queries = append(queries, here.Replace(sql))
	}
	want := strings.Join(duckDB["text"], "")
	for _, r := range typedRecords {
		if want += r.want; r.query != "" {
			queries = append(queries, fmt.Sprintf("SELECT %s FROM '%s/city/%s/*/*.parquet'", r.query, bucket, r.topic))
		}
	}
	expectPython(t, env, want, runDuckDB, queries...)
	expectPython(t, env, arrow["text"][0], here.Replace(arrow["python"][0]))
}

// grafanaDashboard has the queries of a dashboard for PostgreSQL.
type grafanaDashboard struct {
	Templating struct {
		List []struct{ Name, Type, Query, AllValue string }
	}
	Panels []struct {
		Title   string
		Targets []struct{ RawSQL string }
	}
}

// The queries run as the page's user, with the macros expanded as Grafana's data source for PostgreSQL does.
func TestGrafanaDashboardInPostgres(t *testing.T) {
	client := startCoreWithInput(t)
	startDatabase(t)
	url := "postgres://city@" + port(5432) + "/postgres"
	produceSample(t, client, 0, 72)
	noError(t, client.ProduceSync(t.Context(), &kgo.Record{Key: []byte("o'hare/temperature"), Value: []byte("30"),
		Timestamp: firstSampleDay.Add(25 * time.Hour)}).FirstErr())
	startConnectors(t, nil, fmt.Sprintf("connectors: [{name: a, topics: [mqtt], postgres: {url: %q, table: readings}}]",
		url))
	awaitConnector(t, "a", 145)
	db := connectTo(t, url)
	_, err := db.Exec(t.Context(), analyticsBlocks(t, "Grafana")["postgresql"][0]+"SET ROLE grafana; SET TIME ZONE 0")
	text, failed := os.ReadFile(filepath.Join(root(t), "deploy", "grafana", "readings.json"))
	var dashboard grafanaDashboard
	noError(t, err, failed, json.Unmarshal(text, &dashboard))

	const noon, midnight = "1782993600", "1782950400" // of the second day
	want := map[string]string{
		"measure": "(temperature)", "zone": `("(none)") (north) (south)`, "device": "(1) (o'hare)",
		"Totals":                "(49,3)",
		"Range":                 "(" + midnight + ",11,16.8,30) (" + noon + ",17,22.25,27.5)",
		"Readings per interval": "(" + midnight + ",25) (" + noon + ",24)",
		"Mean by zone": "(" + midnight + `,"(none)",30) (` + midnight + ",north,13.75) (" + midnight + ",south,18.75) (" +
			noon + ",north,19.75) (" + noon + ",south,24.75)",
		"Mean by device": "(" + midnight + ",north/1,13.75) (" + midnight + ",o'hare,30) (" + midnight +
			",south/1,18.75) (" + noon + ",north/1,19.75) (" + noon + ",south/1,24.75)",
		"Latest readings": `("2026-07-02 01:00:00+00","",o'hare,30,"") ("2026-07-02 23:00:00+00",north,1,22.5,"") ` +
			`("2026-07-02 23:00:00+00",south,1,27.5,"")`,
	}
	if diff := cmp.Diff(want, dashboard.run(t, db, nil)); diff != "" {
		t.Error(diff)
	}
	selected := map[string]string{"zone": "'(none)','north'", "device": "'o''hare'"}
	if got := dashboard.run(t, db, selected)["Totals"]; got != "(1,1)" {
		t.Errorf("one device has the totals %s", got)
	}
}

// run returns the results of all variables and panels for the second day. Variables that are not selected are All.
func (d *grafanaDashboard) run(t *testing.T, db *pgx.Conn, selected map[string]string) map[string]string {
	expansions := []string{
		"$__timeFilter(time)", "time BETWEEN '2026-07-02T00:00:00Z' AND '2026-07-02T23:59:59Z'",
		"$__timeGroupAlias(time, $__interval)", `floor(extract(epoch from time)/43200)*43200 AS "time"`,
		"${measure:sqlstring}", "'temperature'",
	}
	results := map[string]string{}
	query := func(sql string) []string {
		rows, _ := db.Query(t.Context(), "SELECT q::text FROM ("+strings.NewReplacer(expansions...).Replace(sql)+") q")
		found, err := pgx.CollectRows(rows, pgx.RowTo[string]) // it also returns the error of Query
		noError(t, err)
		return found
	}
	for _, v := range d.Templating.List {
		if v.Type == "query" {
			results[v.Name] = strings.Join(slices.Sorted(slices.Values(query(v.Query))), " ")
		}
		value, ok := selected[v.Name]
		if !ok {
			value = v.AllValue
		}
		expansions = append(expansions, "${"+v.Name+":raw}", v.Query, "${"+v.Name+":sqlstring}", value)
	}
	for _, p := range d.Panels {
		results[p.Title] = strings.Join(query(p.Targets[0].RawSQL), " ")
	}
	return results
}
