//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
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
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
	"github.com/parquet-go/parquet-go"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"sluice/bridge/connect"
	"sluice/cmd/internal/connectors"
)

// The sinks of the contract test. A name begins with the sink's section in the configuration.
var (
	sinksWithoutTools = map[string]func(*testing.T) sinkUnderTest{
		"files-csv": fileSink("csv"), "files-jsonl": fileSink("jsonl"), "files-parquet": fileSink("parquet"),
		"files-partitions": partitionedDirectorySink, "http": httpSink, "iceberg": icebergSink,
	}
	sinksWithServers = map[string]func(*testing.T) sinkUnderTest{
		"postgres-readings": postgresSink("readings"), "postgres-records": postgresSink("records"),
		"files-s3": bucketSink, "influx-influxdb": influxDBSink, "influx-victoriametrics": victoriaMetricsSink,
	}
)

func TestSinkContract(t *testing.T) { runSinkContract(t, sinksWithoutTools) }

func TestSinkContractInPostgresSeaweedFSAndInflux(t *testing.T) {
	startDatabase(t)
	runSinkContract(t, sinksWithServers)
}

func TestEverySinkHasAContract(t *testing.T) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(sinksWithoutTools)), maps.Keys(sinksWithServers))
	sections, _ := reflect.TypeOf(connectors.Config{}.Connectors).Elem().FieldByName("Sinks")
	for field := range sections.Type.Fields() {
		section := field.Tag.Get("yaml")
		if !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, section) }) {
			t.Errorf("add a sinkUnderTest for the section %s", section)
		}
	}
}

func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func fileSink(format string) func(*testing.T) sinkUnderTest {
	return func(t *testing.T) sinkUnderTest {
		dir := filepath.Join(t.TempDir(), "out")
		s := sinkUnderTest{
			section: fmt.Sprintf("files: {dir: %q, format: %s}", dir, format),
			read:    func() ([]string, error) { return readSinkFiles(filepath.Join(dir, contractTopic)) },
			faults: map[string]func() func(){
				"denied": readOnly(t, dir),
				"down": func() func() { // a link to a volume that is not mounted
					noError(t, os.Symlink(dir+".missing/out", dir+".away"), swapPaths(dir, dir+".away"))
					return func() { noError(t, swapPaths(dir, dir+".away"), os.Remove(dir+".away")) }
				},
			},
			snapshot: func() func() {
				noError(t, os.CopyFS(dir+".snapshot", os.DirFS(dir)))
				return func() { noError(t, swapPaths(dir, dir+".snapshot")) }
			},
		}
		if format == "jsonl" {
			s.rejects = func(*kgo.Record) bool { return false }
		}
		return s
	}
}

// swapPaths is atomic, because a running connector would create its directory between two renames.
func swapPaths(a, b string) error {
	return unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE)
}

func readOnly(t *testing.T, dir string) func() func() {
	return func() func() {
		noError(t, os.Chmod(dir, 0o555))
		return func() { noError(t, os.Chmod(dir, 0o755)) }
	}
}

func readSinkFiles(dir string) (entries []string, err error) {
	names, err := filepath.Glob(filepath.Join(dir, "*"))
	for _, name := range names {
		text, failed := os.ReadFile(name)
		var more []string
		switch filepath.Ext(name) {
		case ".jsonl":
			list := bytes.ReplaceAll(bytes.TrimSuffix(text, []byte("\n")), []byte("\n"), []byte(","))
			more, err = messageEntries(slices.Concat([]byte("["), list, []byte("]")))
		case ".csv":
			_, rows, _ := bytes.Cut(text, []byte("\n"))
			more, err = csvEntries(rows)
		case ".lines": // staged for Parquet. Once it looks old, the connector's next start converts it
			more, err = csvEntries(text)
			failed = errors.Join(failed, os.Chtimes(name, time.Time{}, time.Now().Add(-time.Hour)))
		case ".parquet":
			more, err = parquetEntries(text)
		}
		if err = errors.Join(failed, err); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		entries = append(entries, more...)
	}
	return entries, err
}

func csvEntries(text []byte) (entries []string, err error) {
	rows, err := csv.NewReader(bytes.NewReader(text)).ReadAll()
	for _, row := range rows {
		value, failed := strconv.ParseFloat(row[4], 64)
		entries, err = append(entries, readingEntry(row[2], value)), errors.Join(err, failed)
	}
	return entries, err
}

func parquetEntries(file []byte) (entries []string, err error) {
	rows, err := parquet.Read[struct {
		Measure string  `parquet:"measure"`
		Value   float64 `parquet:"value"`
	}](bytes.NewReader(file), int64(len(file)))
	for _, row := range rows {
		entries = append(entries, readingEntry(row.Measure, row.Value))
	}
	return entries, err
}

// messageEntries reverses connect.MessageOf for a JSON array.
func messageEntries(text []byte) (entries []string, err error) {
	var messages []connect.Message
	if !utf8.Valid(text) {
		return nil, errors.New("invalid UTF-8")
	}
	err = json.Unmarshal(text, &messages)
	for _, m := range messages {
		value := []byte(m.Value)
		if string(value) == "null" {
			value = m.Base64
		} else if s := ""; json.Unmarshal(value, &s) == nil {
			value = append([]byte{}, s...)
		}
		entries = append(entries, recordEntry(append(m.KeyBase64, m.Key...), value))
	}
	return entries, err
}

func httpSink(t *testing.T) sinkUnderTest {
	const bodyLimit = 100 << 10
	var mu sync.Mutex
	var received []string
	var status atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		entries, invalid := messageEntries(body)
		mu.Lock()
		defer mu.Unlock()
		switch code := int(status.Load()); {
		case code != 0:
			w.Header().Set("Retry-After", "0.2")
			w.WriteHeader(code)
		case len(body) > bodyLimit:
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		case err != nil || invalid != nil || bytes.Contains(body, []byte("poison")):
			w.WriteHeader(http.StatusBadRequest)
		default:
			received = append(received, entries...)
		}
	}))
	t.Cleanup(server.Close)
	respond := func(code int32) func() func() {
		return func() func() {
			status.Store(code)
			return func() { status.Store(0) }
		}
	}
	return sinkUnderTest{
		section: `http: {url: "http://ADDRESS/"}`, address: server.Listener.Addr().String(), atLeastOnce: true,
		rejects: func(r *kgo.Record) bool {
			return len(r.Value) > bodyLimit || bytes.HasPrefix(r.Value, []byte("poison"))
		},
		faults: map[string]func() func(){"denied": respond(403), "rate-limited": respond(429), "not JSON": respond(415)},
		read: func() ([]string, error) {
			mu.Lock()
			defer mu.Unlock()
			return slices.Clone(received), nil
		},
	}
}

// postgresSink has a user and a schema with the name of its rows.
func postgresSink(rows string) func(*testing.T) sinkUnderTest {
	return func(t *testing.T) sinkUnderTest {
		db := connectTo(t, "postgres://city@"+port(5432)+"/postgres?search_path="+rows)
		run := func(statements string) {
			_, err := db.Exec(context.Background(), os.Expand(statements, func(string) string { return rows }))
			noError(t, err)
		}
		fault := func(inject, undo string) func() func() {
			return func() func() {
				run(inject)
				return func() { run(undo) }
			}
		}
		run("CREATE ROLE $x LOGIN; CREATE SCHEMA $x AUTHORIZATION $x")
		s := sinkUnderTest{
			section: fmt.Sprintf(`postgres: {url: "postgres://%s@ADDRESS/postgres", table: t, rows: %[1]s}`, rows),
			address: port(5432),
			read:    func() ([]string, error) { return readSinkTable(db, rows) },
			faults: map[string]func() func(){
				"denied": fault("REVOKE INSERT ON t FROM $x", "GRANT INSERT ON t TO $x"),
				"rate-limited": fault("ALTER ROLE $x CONNECTION LIMIT 0; COMMIT; SELECT pg_terminate_backend(pid) "+
					"FROM pg_stat_activity WHERE usename = '$x'", "ALTER ROLE $x CONNECTION LIMIT -1"),
			},
			snapshot: fault("CREATE TABLE t0 AS TABLE t; CREATE TABLE o0 AS TABLE sluice_offsets",
				"TRUNCATE sluice_offsets, t; INSERT INTO t TABLE t0; INSERT INTO sluice_offsets TABLE o0"),
		}
		if rows == "records" {
			s.rejects = func(r *kgo.Record) bool { return r.Value != nil && !(json.Valid(r.Value) && utf8.Valid(r.Value)) }
		}
		return s
	}
}

func readSinkTable(db *pgx.Conn, kind string) ([]string, error) {
	query := "SELECT measure, value FROM t"
	if kind == "records" {
		query = `SELECT CASE WHEN starts_with(key, '\x') THEN key::bytea ELSE convert_to(key, 'UTF8') END, value FROM t`
	}
	rows, _ := db.Query(context.Background(), query) // CollectRows returns the error
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (string, error) {
		var key, value []byte
		var number float64
		if kind == "records" {
			err := row.Scan(&key, &value)
			return recordEntry(key, value), err
		}
		err := row.Scan(&key, &number)
		return readingEntry(string(key), number), err
	})
}
