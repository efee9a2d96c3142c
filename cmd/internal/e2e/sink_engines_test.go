//go:build e2e && engines

package e2e

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/objstore/objstoretest"
	"sluice/core/serde"
)

// orderVersions has three versions of a schema, each with a record and the row that readers must return.
var orderVersions = []struct{ id, precision, item, more, record, row string }{
	{"int", "9", "", `{"name":"note","type":"string"},{"name":"ratio","type":"float"}`,
		`"items":[{"sku":"a"}],"note":"first","ratio":0.5`, `"items":[{"sku":"a"}],"comment":"first","ratio":0.5`},
	{"long", "20", `,{"name":"n","type":"int"}`, `{"name":"note","type":"string"},{"name":"ratio","type":"double"},
		{"name":"tags","type":{"type":"map","values":"boolean"}}`,
		`"items":[{"sku":"b","n":2},{"sku":"c","n":3}],"note":"second","ratio":0.1,"tags":{"k":true}`,
		`"items":[{"sku":"b","n":2},{"sku":"c","n":3}],"comment":"second","ratio":0.1,"tags":{"k":true}`},
	{"long", "20", "", `{"name":"comment","aliases":["note"],"type":"string"},{"name":"ratio","type":"string"},
		{"name":"day","type":{"type":"int","logicalType":"date"}},
		{"name":"local","type":{"type":"long","logicalType":"local-timestamp-micros"}}`,
		`"items":[],"comment":"third","ratio":"high","day":"2026-01-31","local":1000001`,
		`"items":[],"comment":"third","ratio_string":"high","day":"2026-01-31","local":1000001`},
}

// lakeRig has an Iceberg sink for readings and one for records, and the rows that their tables must have.
type lakeRig struct {
	*testing.T
	client           *kgo.Client
	today            time.Time
	orders, readings []string
}

func (r *lakeRig) sendOrders(version int, daysAgo ...int) {
	v := orderVersions[version]
	d := serde.Definition{Type: serde.Avro, Text: fmt.Sprintf(`{"type":"record","name":"Order","fields":[
		{"name":"id","type":%q},{"name":"total","type":{"type":"bytes","logicalType":"decimal","precision":%s,"scale":2}},
		{"name":"items","type":{"type":"array","items":{"type":"record","name":"Item","fields":[
		{"name":"sku","type":"string"}%s]}}},%s]}`, v.id, v.precision, v.item, v.more)}
	for _, days := range daysAgo {
		both := fmt.Sprintf(`{"id":%d,"total":"-19.90",`, len(r.orders))
		record := &kgo.Record{Topic: "orders", Key: []byte{byte(len(r.orders))}, Timestamp: r.today.AddDate(0, 0, -days),
			Value: encodeWithSchema(r.T, fmt.Sprint("version", version), d, both+v.record+"}")}
		noError(r.T, r.client.ProduceSync(r.Context(), record).FirstErr())
		r.orders = append(r.orders, fmt.Sprintf(`%s%s,"_timestamp":%d,"_kafka_partition":%d,"_offset":%d,"_key":"%x",`+
			`"_schema_id":"%d"}`, both, v.row, record.Timestamp.UnixMicro(), record.Partition, record.Offset, record.Key,
			record.Value[4]))
	}
}

// queriedDay is how many days ago the day is that the engines select.
const queriedDay = 100

// sendReadings produces a reading for each day in a range of days ago.
func (r *lakeRig) sendReadings(hour, from, to int) {
	var records []*kgo.Record
	for days := from; days <= to; days++ {
		at := r.today.AddDate(0, 0, -days).Add(time.Duration(hour) * time.Hour)
		records = append(records, &kgo.Record{Key: []byte("city/north/level/7"), Value: fmt.Append(nil, hour), Timestamp: at})
		if days == queriedDay {
			r.readings = append(r.readings, fmt.Sprintf(`{"time":%d,"zone":"north","measure":"level","device":"7",`+
				`"value":%d,"unit":"","integer":"%[2]d","arrival":%[1]d}`, at.UnixMicro(), hour))
		}
	}
	noError(r.T, r.client.ProduceSync(r.Context(), records...).FirstErr())
}

// await waits until the catalog reports a number of rows in at most a number of files.
func (r *lakeRig) await(connector, table string, rows, files int) {
	wait(r.T, "the table "+table, func() error {
		resp, err := http.Get("http://" + port(8091) + "/iceberg/" + connector + "/v1/namespaces/topics/tables/" + table)
		if err != nil {
			return err
		}
		body, err := io.ReadAll(resp.Body)
		var loaded struct {
			Metadata struct {
				Snapshots []struct {
					Summary struct {
						Rows  int `json:"total-records,string"`
						Files int `json:"total-data-files,string"`
					}
				}
			}
		}
		err = errors.Join(err, resp.Body.Close(), json.Unmarshal(body, &loaded))
		all := loaded.Metadata.Snapshots
		if len(all) == 0 || all[len(all)-1].Summary.Rows != rows || all[len(all)-1].Summary.Files > files {
			s, _ := connectorStatus(connector)
			return errors.Join(err, fmt.Errorf("want %d rows in %d files: %v, %+v", rows, files, all, s))
		}
		return err
	})
}

// fill writes a year of readings and three versions of orders, with late data and kills. Today's orders stay in files
// of their own versions, and the others are merged.
func (r *lakeRig) fill(start func() *process) {
	connector := start()
	r.sendReadings(12, 2, 366)
	for version := range orderVersions {
		r.sendOrders(version, 0, 3, 4)
		r.await("shop", "orders", len(r.orders), 1000)
		r.sendOrders(version, 3, 9+version)
		r.sendReadings(version, queriedDay-1, queriedDay+1)
		kill(r.T, connector)
		evictMembers(r.T, r.client, "connect-shop")
		evictMembers(r.T, r.client, "connect-lake")
		connector = start()
	}
	r.await("shop", "orders", len(r.orders), 3+5)
	r.await("lake", "mqtt", 365+9, 365)
}

// canonical returns JSON texts with their members in order, sorted.
func canonical(t *testing.T, texts []string) (sorted []string) {
	for _, text := range texts {
		var v any
		noError(t, json.Unmarshal([]byte(text), &v))
		data, err := json.Marshal(v)
		noError(t, err)
		sorted = append(sorted, string(data))
	}
	return slices.Sorted(slices.Values(sorted))
}

// loadtest/iceberg/run.sh installs the programs and runs this test.
func TestOtherProgramsReadTheSinksTables(t *testing.T) {
	bucket, variables := objstoretest.SeaweedFS(t)
	r := &lakeRig{T: t, client: startCoreWithRegistry(t), today: time.Now().UTC().Truncate(24 * time.Hour)}
	r.fill(func() *process {
		return startConnectors(t, environment(variables), fmt.Sprintf(`schemaRegistry: {urls: [%q]}
connectors:
- {name: lake, topics: [mqtt], iceberg: {location: %s/lake, columns: [integer, arrival], flushInterval: 1s}}
- {name: shop, topics: [orders], iceberg: {location: %[2]s/shop, rows: records, flushInterval: 1s,
   snapshotRetention: 1s}}`, "http://"+port(8081), bucket))
	})

	var opened sync.Map // the names of the readings' data files and manifests
	store, err := url.Parse(variables["AWS_ENDPOINT_URL"])
	noError(t, err)
	forward := httputil.NewSingleHostReverseProxy(store)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if name := path.Base(req.URL.Path); strings.Contains(req.URL.Path, "/lake/mqtt/") && name[0] == '2' {
			opened.Store(name, true)
		}
		forward.ServeHTTP(w, req)
	}))
	t.Cleanup(proxy.Close)
	variables["AWS_ENDPOINT_URL"] = proxy.URL

	day := r.today.AddDate(0, 0, -queriedDay)
	for engine := range strings.SplitSeq(cmp.Or(os.Getenv("ENGINES"), "duckdb,pyiceberg,spark"), ",") {
		t.Run(engine, func(t *testing.T) {
			opened.Clear()
			r.read(t, engine, bucket, environment(variables), day)
			var names []string
			for name := range opened.Range { // DuckDB 1.5 reads all manifests before it has the query's conditions
				if name := name.(string); engine != "duckdb" || path.Ext(name) == ".parquet" {
					names = append(names, name)
				}
			}
			isOther := func(name string) bool { return !strings.HasPrefix(name, day.Format(time.DateOnly)) }
			if len(names) == 0 || slices.ContainsFunc(names, isOther) {
				t.Errorf("the query for %s has opened %v", day, names)
			}
		})
	}
}

func (r *lakeRig) read(t *testing.T, engine, bucket string, env []string, day time.Time) {
	catalog, dates := "http://"+port(8091)+"/iceberg/", []string{day.Format(time.DateOnly),
		day.AddDate(0, 0, 1).Format(time.DateOnly)}
	where := fmt.Sprintf("time >= '%sT00:00:00+00:00' and time < '%sT00:00:00+00:00'", dates[0], dates[1])
	queries := []map[string]string{
		{"catalog": catalog + "shop", "table": "topics.orders", "where": "true"},
		{"catalog": catalog + "lake", "table": "topics.mqtt", "where": where, "vectorized": "true"},
	}
	wants := [][]string{r.orders, r.readings}
	if engine == "duckdb" {
		page, err := os.ReadFile(root(t) + "/docs/data/connect-iceberg.md")
		noError(t, err)
		here := strings.NewReplacer("s3://lake/tables", bucket+"/lake", "2026-07-02", dates[0], "2026-07-03", dates[1],
			"127.0.0.1:8091", port(8091))
		queries = append(queries, map[string]string{"table": bucket + "/shop/orders", "where": "true"})
		wants = append(wants, r.orders)
		for _, block := range regexp.MustCompile("(?s)```sql\n(.*?)```").FindAllSubmatch(page, -1) {
			queries, wants = append(queries, map[string]string{"program": here.Replace(string(block[1]))}),
				append(wants, []string{"{}"})
		}
	}
	input, err := json.Marshal(queries)
	noError(t, err)
	python := exec.CommandContext(t.Context(), root(t)+"/.data/iceberg/python/bin/python3",
		root(t)+"/loadtest/iceberg/read.py", engine)
	var log strings.Builder
	python.Dir, python.Stdin, python.Stderr = t.TempDir(), bytes.NewReader(input), &log
	python.Env = slices.Concat(os.Environ(), env, []string{"CATALOG_USER=any", "CATALOG_PASSWORD=any", "TZ=UTC",
		"HOME=" + python.Dir, "AWS_EC2_METADATA_DISABLED=true", "SPARK_LOCAL_IP=127.0.0.1"})
	out, err := python.Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, &log)
	}
	results := json.NewDecoder(bytes.NewReader(out))
	for i, want := range wants {
		var rows []json.RawMessage
		noError(t, results.Decode(&rows))
		var got []string
		for _, row := range rows {
			got = append(got, string(row))
		}
		if diff := gocmp.Diff(canonical(t, want), canonical(t, got)); diff != "" {
			t.Errorf("%v:\n%s", queries[i], diff)
		}
	}
}
