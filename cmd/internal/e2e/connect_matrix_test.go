//go:build e2e

package e2e

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/connectors"
	"sluice/core/serde"
)

// recordFormats has for each topic a schema, if any, and a record with %v for its level.
var recordFormats = map[string]struct {
	serde.Definition
	record string
}{
	"plain": {record: `{"id":1,"level":%v}`},
	"avro": {serde.Definition{Type: serde.Avro, Text: `{"type":"record","name":"R","fields":[{"name":"id","type":"long"},
		{"name":"level","type":"double"}]}`}, `{"id":1,"level":%v}`},
	"protobuf": {serde.Definition{Type: serde.Protobuf,
		Text: `syntax = "proto3"; message R { int64 id = 1; double level = 2; }`}, `{"id":1,"level":%v}`},
	"jsonschema": {serde.Definition{Type: serde.JSON, Text: `{"type":"object","properties":{"id":{"type":"integer"},
		"level":{"type":"number"}}}`}, `{"id":1,"level":%v}`},
}

// matrixSink is a sink's section, and a function that returns the destination's data as text. In that text, typed
// precedes each level.
type matrixSink struct {
	section, typed string
	read           func() (string, error)
}

// Every table source in each of its formats, and every record format, reaches every kind of row of every sink.
func TestEverySourceFeedsEverySinkInPostgres(t *testing.T) {
	client, certs := startCoreWithRegistry(t), t.TempDir()
	startDatabase(t)
	certify(t, certs)
	db, my := openSQL(t, "postgres"), startMySQL(t, certs)
	_, err := my.ExecContext(t.Context(), "CREATE DATABASE shop")
	noError(t, err)
	config, levels := fmt.Sprintf("schemaRegistry: {urls: [%q]}\nconnectors:\n", "http://"+port(8081)), map[string]string{}
	addTopic := func(topic string) string {
		_, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, topic)
		noError(t, err)
		levels[topic] = fmt.Sprint(len(levels)+901, ".125")
		return levels[topic]
	}
	for topic, f := range recordFormats {
		value := fmt.Appendf(nil, f.record, addTopic(topic))
		if f.Text != "" {
			value = encodeWithSchema(t, topic, f.Definition, string(value))
		}
		noError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: value}).FirstErr())
	}
	for _, topic := range []string{"postgres_json", "postgres_avro", "mysql_json", "mysql_avro"} {
		const create = "CREATE TABLE %s (id bigint, level double precision, installed date, price decimal(9,2)); " +
			"INSERT INTO %[1]s VALUES (1, %s, '2025-01-02', 19.90)"
		database, format, _ := strings.Cut(topic, "_")
		url := db.url
		if database == "mysql" {
			url = "mysql://root@" + port(3306) + "/shop"
			_, err := my.ExecContext(t.Context(), fmt.Sprintf(create, "shop."+topic, addTopic(topic)))
			noError(t, err)
		} else {
			db.run(fmt.Sprintf(create, topic, addTopic(topic)))
		}
		config += fmt.Sprintf("- {name: %s, topic: %[1]s, from: {url: %q, table: %[1]s, column: id, every: 2s, "+
			"format: %[3]s}}\n", topic, url, format)
	}
	sinks := matrixSinks(t, db)
	for name, sink := range sinks {
		config += fmt.Sprintf("- {name: %s, topics: [%s], %s}\n", name,
			strings.Join(slices.Collect(maps.Keys(levels)), ", "), sink.section)
	}
	startConnectors(t, nil, config)
	for name, sink := range sinks {
		wait(t, name, func() error {
			s, err := connectorStatus(name)
			if err != nil || s.Written != int64(len(levels)) || s.Refused > 0 {
				return errors.Join(err, fmt.Errorf("status: %+v", s))
			}
			text, err := sink.read()
			for topic, level := range levels {
				if n := strings.Count(text, sink.typed+level); n != 1 {
					err = errors.Join(err, fmt.Errorf("the level of %s is there %d times in %s", topic, n, text))
				}
			}
			return err
		})
	}
	db.expect(`SELECT topic, partition, "offset", gateway, written > arrival FROM readings
		WHERE topic = 'avro' AND measure = 'level'`, "(avro,0,0,,t)")
	if text, err := sinks["files-records"].read(); err != nil || strings.Count(text, "installed=20090 ") != 2 {
		t.Errorf("the rows in Avro have no date: %s, %v", text, err)
	}
}

func matrixSinks(t *testing.T, db sqlRig) map[string]matrixSink {
	dir, sinks := t.TempDir(), map[string]matrixSink{}
	for rows, s := range map[string][2]string{
		"readings": {"columns: [topic, partition, offset, gateway, arrival, written]", "value::text"},
		"records":  {"", "value->>'level'"},
		"fields":   {"createTable: true, addColumns: true", "level"},
	} {
		sinks["postgres-"+rows] = matrixSink{
			fmt.Sprintf("postgres: {url: %q, table: %s, rows: %[2]s, %s}", db.url, rows, s[0]), "(",
			func() (string, error) { return db.rows("SELECT " + s[1] + " FROM " + rows) }}
	}
	for name, s := range map[string][3]string{
		"files-csv":        {"files: {dir: %q, format: csv, columns: [offset, arrival]}", ",", "/*/*.csv"},
		"files-jsonl":      {"files: {dir: %q, format: jsonl}", `"level":`, "/*/*.jsonl"},
		"files-parquet":    {"files: {dir: %q, format: parquet}", ",", "/*/.*.lines"},
		"files-lines":      {"files: {location: %q, format: jsonl, flushInterval: 1s}", `"level":`, "/*/date=*/*"},
		"files-readings":   {"files: {location: %q, columns: [offset, arrival], flushInterval: 1s}", "value=", "/*/date=*/*"},
		"files-records":    {"files: {location: %q, rows: records, flushInterval: 1s}", "level=", "/*/date=*/*"},
		"iceberg-readings": {"iceberg: {location: %q, flushInterval: 1s}", "value=", "/*/data"},
		"iceberg-records":  {"iceberg: {location: %q, rows: records, flushInterval: 1s}", "level=", "/*/data"},
	} {
		sinks[name] = matrixSink{fmt.Sprintf(s[0], dir+"/"+name), s[1],
			func() (string, error) { return filesAsText(dir + "/" + name + s[2]) }}
	}
	for name, s := range map[string][2]string{
		"http": {"http: {url: %q}", `"level":`}, "influx": {"influx: {url: %q, database: city}", "value="},
	} {
		url, read := startRecorder(t)
		sinks[name] = matrixSink{fmt.Sprintf(s[0], url), s[1], read}
	}
	sections, _ := reflect.TypeOf(connectors.Config{}.Connectors).Elem().FieldByName("Sinks")
	for field := range sections.Type.Fields() {
		if name := field.Tag.Get("yaml"); sinks[name].section+sinks[name+"-readings"].section == "" {
			t.Errorf("add a matrixSink for the section %s", name)
		}
	}
	return sinks
}

// startRecorder starts a server that accepts every request, and returns their bodies.
func startRecorder(t *testing.T) (url string, read func() (string, error)) {
	var mu sync.Mutex
	var bodies strings.Builder
	var failure error
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		body, err := io.Reader(r.Body), error(nil)
		if r.Header.Get("Content-Encoding") == "gzip" {
			body, err = gzip.NewReader(r.Body)
		}
		if err == nil {
			_, err = io.Copy(&bodies, body)
		}
		failure = errors.Join(failure, err)
		w.WriteHeader(http.StatusNoContent)
	}))
	t.Cleanup(server.Close)
	return server.URL, func() (string, error) {
		mu.Lock()
		defer mu.Unlock()
		return bodies.String(), failure
	}
}

// filesAsText returns the contents of files, or of the Iceberg tables whose data directories match. Parquet becomes
// column=value.
func filesAsText(pattern string) (text string, err error) {
	names, err := filepath.Glob(pattern)
	for _, name := range names {
		data, failure := os.ReadFile(name)
		files := [][]byte{data}
		if table, ok := strings.CutSuffix(name, "/data"); ok {
			files, failure = icebergFiles(table)
		}
		for _, data := range files {
			if !bytes.HasPrefix(data, []byte("PAR1")) {
				text += string(data)
				continue
			}
			reader, rows := parquet.NewReader(bytes.NewReader(data)), make([]parquet.Row, 100)
			n, _ := reader.ReadRows(rows) // missing rows fail the test
			for _, v := range slices.Concat(rows[:n]...) {
				text += fmt.Sprintf("%s=%s ", reader.Schema().Columns()[v.Column()][0], v)
			}
		}
		err = errors.Join(err, failure)
	}
	return text, err
}
