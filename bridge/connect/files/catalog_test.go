package files

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/parquet-go/parquet-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
	"sluice/bridge/position"
	"sluice/core/serde"
)

func listOf(name string, element *serde.Type) serde.Field {
	return serde.Field{Name: name, Type: &serde.Type{Kind: serde.List, Elem: element}}
}

// fieldColumns returns the leaf columns of a schema other than originFields.
func fieldColumns(s *parquet.Schema) string {
	var names []string
	for _, path := range s.Columns()[:len(s.Columns())-len(originFields)] {
		names = append(names, strings.ReplaceAll(strings.Join(path, "."), ".list.element", "[]"))
	}
	return strings.Join(names, " ")
}

func TestColumnsAcrossVersions(t *testing.T) {
	t.Parallel()
	type version = []serde.Field
	kinds := func(kinds ...serde.Kind) (versions []version) {
		for _, k := range kinds {
			versions = append(versions, version{field("a", k)})
		}
		return versions
	}
	decimal := func(precision, scale int) version {
		return version{{Name: "a", Type: &serde.Type{Kind: serde.Decimal, Precision: precision, Scale: scale}}}
	}
	x, id := field("x", serde.Int32), field("id", serde.Int32)
	for want, versions := range map[string][]version{
		"a, a_bytes, a_json, a":       kinds(serde.String, serde.Bytes, serde.Any, serde.String),
		"a, a_timestamp, a_uint64":    kinds(serde.Int64, serde.Timestamp, serde.Uint64),
		"a, a, a_double, a_double, a": kinds(serde.Int32, serde.Int64, serde.Float64, serde.Float32, serde.Int32),
		"a, a_float, a":               kinds(serde.Int32, serde.Float32, serde.Float64),
		"a, a, a_decimal3, a_string":  {decimal(4, 2), decimal(20, 2), decimal(20, 3), decimal(40, 2)},
		"id, ID_ id, ID_":             {{id}, {field("ID", serde.Int32), id}, {field("ID", serde.Int32)}},
		"x, x_list_int32[], x_bytes, x_bytes_": {{x}, {listOf("x", x.Type)}, {field("x", serde.Bytes)},
			{field("x_bytes", serde.Bytes)}},
		"p.x, p_json, p_json": {{{Name: "p", Type: recordOf(x)}}, {field("p", serde.Any)},
			{{Name: "p", Type: recordOf()}}},
		"l[].x, l[].id l[].x_date": {{listOf("l", recordOf(x))}, {listOf("l", recordOf(id, field("x", serde.Date)))}},
	} {
		var c catalog
		var got []string
		for _, fields := range versions {
			l, _ := layoutOfFields(c.name(storedFields(fields, 0)))
			got = append(got, fieldColumns(l.schema))
		}
		if got := strings.Join(got, ", "); got != want {
			t.Errorf("got the columns %q, want %q", got, want)
		}
	}
}

func TestColumnsAreStored(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	location := t.TempDir()
	// write commits a record of each kind with a new sink. The partition of the record is the number of its kind.
	write := func(connector string, kinds ...serde.Kind) error {
		s, err := NewPartitioned(Options{Name: connector, Location: location, Rows: Records})
		noError(t, err)
		s.SetLogger(slog.New(slog.NewTextHandler(&log, nil)))
		var rows []connect.Row
		for _, kind := range kinds {
			r := &kgo.Record{Topic: "t", Timestamp: hour, Partition: int32(kind)}
			v := serde.Value{Type: recordOf(field("s", kind)), Data: object("s", "hi")}
			value, _, err := s.ConvertValue(r, serde.ID{Number: 1}, v)
			noError(t, err)
			rows = append(rows, connect.Row{Record: r, Value: value})
		}
		return start(t, s).Commit(t.Context(), rows, []connect.Move{{Partition: position.Partition{Topic: "t"}}})
	}
	noError(t, write("first", serde.String, serde.Any), write("second", serde.Bytes, serde.Any))

	names, err := filepath.Glob(filepath.Join(location, "t", "*", "*.parquet"))
	noError(t, err)
	got := map[string]int{}
	for _, name := range names {
		data, err := os.ReadFile(name)
		noError(t, err)
		r, rows := parquet.NewReader(bytes.NewReader(data)), make([]parquet.Row, 2)
		n, _ := r.ReadRows(rows)
		for _, row := range rows[:n] {
			got[fieldColumns(r.Schema())+"="+row[0].String()]++
		}
	}
	if diff := cmp.Diff(map[string]int{"s=hi": 1, `s_json="hi"`: 2, "s_bytes=hi": 1}, got); diff != "" {
		t.Error(diff)
	}
	if text := log.String(); strings.Count(text, "\n") != 2 ||
		!strings.Contains(text, "topic=t field=s type=bytes column=s_bytes") {
		t.Errorf("want a warning for each renamed column, got:\n%s", text)
	}

	for contents, want := range map[string]string{
		`{"format":1,"columns":[null]}`: "is corrupt", `{`: "is corrupt", `{"format":2}`: "upgrade sluice",
	} {
		noError(t, os.WriteFile(filepath.Join(location, catalogPath("t")), []byte(contents), 0o600))
		if err := write("third", serde.String); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", contents, err, want)
		}
	}
}
