package files

import (
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/serde"
)

func field(name string, kind serde.Kind) serde.Field {
	return serde.Field{Name: name, Type: &serde.Type{Kind: kind}}
}

func recordOf(fields ...serde.Field) *serde.Type {
	return &serde.Type{Kind: serde.Record, Fields: fields}
}

func object(pairs ...any) (o serde.Object) {
	for i := 0; i < len(pairs); i += 2 {
		o = append(o, serde.Member{Name: pairs[i].(string), Value: pairs[i+1]})
	}
	return o
}

// leaves converts a value, and returns value/repetition/definition for each leaf column that the schema gives.
func leaves(t *serde.Type, data any) (map[string]string, error) {
	one, err := new(recordLayouts).convert(&kgo.Record{Timestamp: hour}, serde.ID{},
		serde.Value{Type: t, Data: data})
	if err != nil {
		return nil, err
	}
	found := map[string]string{}
	for _, v := range one.layout.decodeRow(nil, one.data) {
		name := strings.Join(one.layout.schema.Columns()[v.Column()], ".")
		if name[0] != '_' || name == extraColumn && !v.IsNull() {
			found[name] += fmt.Sprintf("%s/%d/%d ", v, v.RepetitionLevel(), v.DefinitionLevel())
		}
	}
	return found, nil
}

func TestRecordColumns(t *testing.T) {
	t.Parallel()
	list := func(of *serde.Type) *serde.Type { return &serde.Type{Kind: serde.List, Elem: of} }
	integer, cents := &serde.Type{Kind: serde.Int32}, &serde.Type{Kind: serde.Decimal, Precision: 4, Scale: 2}
	for name, c := range map[string]struct {
		schema *serde.Type
		data   any
		want   map[string]string
	}{
		"lists": {list(list(integer)), []any{[]any{int32(1), nil}, []any{}, nil, []any{int32(2)}},
			map[string]string{"value.list.element.list.element": "1/0/5 <null>/2/4 <null>/1/3 <null>/1/2 2/1/5 "}},
		"repeated key": {&serde.Type{Kind: serde.Map, Elem: integer}, object("a", int32(1), "b", nil, "a", int32(3)),
			map[string]string{"value.key_value.key": "b/0/2 a/1/2 ", "value.key_value.value": "<null>/0/2 3/1/3 "}},
		"names": {recordOf(field("Date", serde.Bool), field("a", serde.Bool), field("A", serde.Bool)),
			object("Date", true, "a", false, "A", nil),
			map[string]string{"Date_": "true/0/1 ", "a": "false/0/1 ", "A_": "<null>/0/0 "}},
		"undeclared": {list(recordOf(field("a", serde.Any))), []any{object("a", []any{true}, "b", "x")},
			map[string]string{"value.list.element.a": "[true]/0/4 ", "_extra": `{"value.0.b":"x"}/0/1 `}},
		"dotted": {recordOf(serde.Field{Name: "o", Type: recordOf(field("a", serde.Bool))}),
			object("o", object("a", true, "q", "x"), "o.q", "y"),
			map[string]string{"o.a": "true/0/2 ", "_extra": `{"o.q":"x","o\\.q":"y"}/0/1 `}},
		"no fields": {recordOf(serde.Field{Name: "e", Type: recordOf()}), object("e", serde.Object{}),
			map[string]string{"e": "{}/0/1 "}},
		"decimal": {cents, serde.Scaled{Unscaled: big.NewInt(-2), Scale: 2}, map[string]string{"value": "\xff\xfe/0/1 "}},
	} {
		got, err := leaves(c.schema, c.data)
		if diff := cmp.Diff(c.want, got); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", name, err, diff)
		}
	}
	for want, v := range map[string]serde.Value{
		`"value": the decimal 100.00 has more than the 4 digits`: {Type: cents,
			Data: serde.Scaled{Unscaled: big.NewInt(10000), Scale: 2}},
		"the year 300000 is out of range": {Type: &serde.Type{Kind: serde.Timestamp},
			Data: time.Date(300000, 1, 1, 0, 0, 0, 0, time.UTC)},
		"more than 1048576 values": {Type: list(integer), Data: make([]any, rowValuesMax+2)},
	} {
		if _, err := leaves(v.Type, v.Data); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestUniqueNames(t *testing.T) {
	var fields []serde.Field
	for _, name := range []string{"ab", "Ab", "ab_2", "aB", "AB", "ab_", ""} {
		fields = append(fields, field(name, serde.Bool))
	}
	var got []string
	for _, f := range new(catalog).name(fields) {
		got = append(got, f.Name)
	}
	if diff := cmp.Diff([]string{"ab", "Ab_", "ab_2", "aB_3", "AB_4", "ab__", "_"}, got); diff != "" {
		t.Error(diff)
	}
}
