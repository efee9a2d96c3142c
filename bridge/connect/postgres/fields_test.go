package postgres

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
	"sluice/bridge/internal/columntype"
	"sluice/core/serde"
)

func TestParameters(t *testing.T) {
	text, union := &serde.Type{Kind: serde.String}, &serde.Type{Kind: serde.Any}
	for _, c := range []struct {
		column string
		typ    *serde.Type
		value  any
		want   string
	}{
		{"jsonb", text, `{"a":1}`, `{"a":1}`},
		{"jsonb", union, `12`, `"12"`},
		{"jsonb", nil, `no JSON`, `"no JSON"`},
		{"bytea", nil, "AP8=", `\x00ff`},
		{"bytea", nil, "!", `a bytea column needs base64, got "!"`},
		{"integer", nil, json.Number("5.0"), "5"},
		{"text", nil, serde.Object{{Name: "a", Value: "b"}}, `{"a":"b"}`},
		{"text[]", nil, []any{`a"\`, nil, "NULL"}, `{"a\"\\",NULL,"NULL"}`},
		{"integer[]", text, `[[1],[2]]`, `{{"1"},{"2"}}`},
		{"interval", nil, -1500 * time.Millisecond, "-1.500000 seconds"},
		{"timestamp with time zone", nil, serde.LocalTime{Time: time.Unix(86399, 999999999)}, "1970-01-01T23:59:59.999999Z"},
		{"timestamp with time zone", nil, columntype.MinusInfiniteTime, "-infinity"},
		{"timestamp without time zone", nil, serde.LocalTime{Time: time.UnixMicro(math.MaxInt64)}, "infinity"},
		{"timestamp without time zone", nil, "2026-01-01T10:00:00.5+02:00", "2026-01-01T08:00:00.5Z"},
		{"timestamp without time zone", text, "2026-01-01 10:00:00-05", "2026-01-01T15:00:00Z"},
		{"timestamp without time zone", nil, "2026-01-01t10:00:00+0530", "2026-01-01T04:30:00Z"},
		{"timestamp without time zone", nil, "2026-01-01T10:00:00", "2026-01-01T10:00:00"},
		{"date", nil, json.Number("200101"), "the number 200101 has no unit of time for a column of type date: " +
			"declare its type in the schema, or send text"},
	} {
		got, err := parameter(c.column, c.typ, c.value)
		if cmp.Or(string(got), fmt.Sprint(err)) != c.want {
			t.Errorf("%v as %s: got %s, %v; want %s", c.value, c.column, got, err, c.want)
		}
	}
}

// A statement ends where the order of the records matters.
func TestStatementsKeepTheOrder(t *testing.T) {
	s := &Sink{o: Options{Rows: fieldRows, Key: []string{"id"}}}
	var changes []*change
	for _, value := range []string{`{"id":1,"Name":"a"}`, `{"id":2,"Name":"b"}`, `{"id":1,"Name":"c"}`, `null`,
		`{"Name":"d","gone":null}`, `{"id":2,"Name":"e","big":"` + unavailable + `"}`} {
		data, err := serde.ParseJSON([]byte(value))
		c, _, failure := s.ConvertFields(&kgo.Record{},
			connect.Fields{Key: serde.Value{Data: "1"}, Value: serde.Value{Data: data}})
		if err = cmp.Or(err, failure); err != nil {
			t.Fatal(err)
		}
		changes = append(changes, c.(*change))
	}
	statements, err := group(tableColumns{"id": {name: "id"}, "name": {name: "name"}}, changes)
	got := "\n"
	for _, st := range statements {
		got += fmt.Sprintf("%s %s\n", st.sql("t"), st.values)
	}
	want := strings.ReplaceAll(`
INSERT INTO t ("id", "name") OVERRIDING SYSTEM VALUE VALUES ($1,$2),($3,$4) UPSERT [1 a 2 b]
INSERT INTO t ("id", "name") OVERRIDING SYSTEM VALUE VALUES ($1,$2) UPSERT [1 c]
DELETE FROM t WHERE "id" = $1 [1]
INSERT INTO t ("name", "id") OVERRIDING SYSTEM VALUE VALUES ($1,$2) UPSERT [d 1]
UPDATE t SET "name" = $2 WHERE "id" = $1 [2 e]
`, "UPSERT", `ON CONFLICT ("id") DO UPDATE SET "name" = EXCLUDED."name"`)
	if err != nil || got != want {
		t.Errorf("got %v\n%s\nwant\n%s", err, got, want)
	}
}

// A topic can be keyed by something else than the table, such as orders by their customer.
func TestTombstoneNeedsTheKeyOfTheRow(t *testing.T) {
	for _, c := range []struct {
		key     any
		value   string
		deletes bool
	}{
		{"7", `{"id":7}`, true}, {"007", `{"id":7.0}`, true}, {"AB-1", `{"id":"ab-1"}`, true}, {"7", `{"v":1}`, true},
		{nil, `{"id":1}`, true}, {serde.Object{{Name: "id", Value: "7"}}, `{"id":1}`, true},
		{"7", `{"id":1}`, false}, {int64(7), `{"id":1}`, false}, {"order-a", `{"id":"a"}`, false},
	} {
		s := &Sink{o: Options{Rows: fieldRows, Key: []string{"id"}}}
		convert := func(topic string, key, value any) error {
			_, _, err := s.ConvertFields(&kgo.Record{Topic: topic},
				connect.Fields{Key: serde.Value{Data: key}, Value: serde.Value{Data: value}})
			return err
		}
		value, err := serde.ParseJSON([]byte(c.value))
		if err = cmp.Or(err, convert("orders", c.key, value), convert("other", "7", nil)); err != nil {
			t.Fatal(err)
		}
		if err := convert("orders", "7", nil); (err == nil) != c.deletes {
			t.Errorf("a tombstone after %s with the key %v: %v", c.value, c.key, err)
		}
	}
}
