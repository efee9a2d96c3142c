package connectors

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/cmd/internal/conf"
)

func TestConnectFile(t *testing.T) {
	const begin = "connectors: [{name: a, topics: [t], "
	const from = "connectors: [{name: a, topic: t, from: {url: 'mysql://u:pw-x@h/d', "
	for _, c := range []struct{ text, want string }{
		{begin + "postgres: {url: 'postgres://u@h/d', table: t}}]", ""},
		{begin + "files: {dir: /srv}}]", ""},
		{begin + "http: {url: 'https://h/'}}]", ""},
		{begin + "files: {dir: /srv}}, {name: a, topics: [t], files: {dir: /srv}}]", "connectors[1].name: duplicate name"},
		{begin + "files: {dir: /srv}, http: {url: 'https://h/'}}]", "[0].http: cannot be combined with the section files"},
		{begin + "}]", "connectors[0].postgres: a sink needs exactly one"},
		{begin + "files: {dir: /srv, format: xls}}]", `connectors[0].files.format: "xls": must be csv, jsonl or parquet`},
		{begin + "files: {dir: /srv, columns: [text, labels]}}]", ""},
		{begin + "files: {dir: /srv, columns: [label]}}]", `files.columns: unknown column "label": use type, text,`},
		{begin + "files: {dir: /srv, format: jsonl, columns: [text]}}]", "files.columns: applies only to"},
		{begin + "postgres: {url: 'postgres://u@h/d', table: t, rows: records, columns: [text]}}]",
			"postgres.columns: applies only to"},
		{begin + "files: {location: 's3://lake/city', flushInterval: 1h}}]", ""},
		{begin + "files: {dir: 's3://lake/city'}}]", "set location instead of dir"},
		{begin + "files: {location: 'gs://lake'}}]", "files.location: gs://lake: gs is not supported"},
		{begin + "files: {location: /a, dir: /b}}]", "files.location: cannot be combined"},
		{begin + "files: {location: /a, rows: records, format: csv}}]",
			"files.rows: \"records\" requires `format` to be"},
		{begin + "files: {location: /a, flushInterval: 1ms}}]", "files.flushInterval: 1ms: must be at least"},
		{begin + "files: {location: /a, rows: records}}]", "files.rows: \"records\" requires schemaRegistry.urls"},
		{begin + "files: {dir: /a, rows: records}}]", "requires the location setting"},
		{begin + "postgres: {url: 'postgres://u@h/d', table: t, rows: fields, key: [id], columns: [a]}}]", ""},
		{begin + "postgres: {url: 'postgres://u@h/d', table: t, addColumns: true}}]", "postgres.addColumns: applies only"},
		{begin + "postgres: {url: 'postgres://u@h/d', table: t, rows: fields, key: [a, a]}}]", "list each field once"},
		{begin + "iceberg: {location: 's3://lake/city', rows: records}}]", ""},
		{begin + "iceberg: {rows: records}}]", "iceberg.location: a destination is required"},
		{begin + "iceberg: {location: /a, rows: records, columns: [text]}}]", "iceberg.columns: applies only"},
		{begin + "influx: {url: 'http://h:8428', columns: [offset]}}]", `influx.columns: unknown column "offset"`},
		{from + "table: t, column: id, format: avro}}]", `from.format: "avro" requires schemaRegistry.urls`},
		{from + "table: t, column: id, format: csv}}]", `from.format: "csv": must be json or avro`},
		{begin + "influx: {url: 'http://h:8428', retention: 31d}}]", ""},
		{begin + "influx: {url: 'http://h/write?db=a&p=pw-x'}}]", "influx.url: must not include /write"},
		{begin + "influx: {url: 'http://h', bucket: b}}]", "influx.bucket: InfluxDB 2 requires both"},
		{begin + "influx: {url: 'http://h', database: d, user: u}}]", "influx.user: set both"},
		{begin + "influx: {url: 'http://h', measurement: '#a'}}]", `influx.measurement: "#a"`},
		{begin + "files: {format: csv}}]", "connectors[0].files.dir: an output"},
		{begin + "postgres: {url: 'postgres://u:pw-x@h:port/d', table: t}}]", "connectors[0].postgres.url: "},
		{begin + "postgres: {url: 'postgres://u@h/d'}}]", "connectors[0].postgres.table: a table name"},
		{begin + "postgres: {url: 'postgres://u@h/d', table: t, rows: all}}]", `connectors[0].postgres.rows: "all"`},
		{"connectors: [{name: 'a/b', topics: [t], files: {dir: /srv}}]", `connectors[0].name: "a/b"`},
		{"connectors: [{name: a, files: {dir: /srv}}]", "connectors[0].topics: at least one"},
		{"connectors: [{name: a, topic: t, files: {dir: /srv}}]", "connectors[0].topic: applies only to a source"},
		{from + "table: t, column: id, key: id, every: 2s}}]", ""},
		{from + "table: t, column: id}, files: {dir: /srv}}]",
			"connectors[0].from: a source connector cannot also have the sink section files"},
		{from + "column: id}}]", "connectors[0].from.table: a table name"},
		{from + "table: t}}]", "connectors[0].from.column: an incrementing"},
		{from + "table: t, column: id, every: 100ms}}]",
			"connectors[0].from.every: 100ms: the poll interval must be at least 2s"},
		{begin + "from: {url: 'mysql://u@h/d', table: t, column: id}}]", "connectors[0].topics: applies only to a sink"},
		{"connectors: [{name: a, from: {url: 'mysql://u@h/d', table: t, column: id}}]",
			"connectors[0].topic: the output topic"},
		{"connectors: [{name: a, topic: t, from: {url: 'postgresql://u@h/d', table: t, column: n}}]", ""},
		{"connectors: [{name: a, topic: t, from: {url: 'oracle://u@h/d', table: t, column: id}}]",
			"connectors[0].from.url: must begin"},
		{"connectors: [{name: a, topic: t, from: {url: 'mysql://u:pw-x/@h/d', table: t, column: n}}]",
			"connectors[0].from.url: must be mysql://"},
		{"connectors: [{name: a, topic: t, from: {url: 'postgres://u:pw-x/@h/d', table: t, column: n}}]",
			"connectors[0].from.url: "},
	} {
		text, want := c.text, c.want
		file := filepath.Join(t.TempDir(), "connect.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		config := Default()
		err := conf.Load(file, &config)
		if (want == "") != (err == nil) ||
			err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "pw-x")) {
			t.Errorf("%s\ngives %v, want %q", text, err, want)
		}
	}
}

// Printing writes the unused sections with empty values, which must not count as further sinks.
func TestPrintedFileLoads(t *testing.T) {
	config, reloaded := Default(), Default()
	const text = "connectors: [{name: a, topics: [t], http: {url: 'https://h/'}}]"
	if err := conf.Parse("connect.yaml", []byte(text), &config); err != nil {
		t.Fatal(err)
	}
	var printed strings.Builder
	if err := conf.Print(&printed, &config); err != nil {
		t.Fatal(err)
	}
	if err := conf.Parse("printed.yaml", []byte(printed.String()), &reloaded); err != nil {
		t.Error(err)
	}
}
