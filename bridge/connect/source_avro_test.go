package connect

import (
	"strings"
	"testing"

	"sluice/core/serde"
)

func TestRowsAsAvro(t *testing.T) {
	columns := &serde.Type{Kind: serde.Record}
	for _, c := range []struct {
		name string
		serde.Type
	}{
		{"unit price", serde.Type{Kind: serde.Decimal, Precision: 20, Scale: 2}},
		{"unit_price", serde.Type{Kind: serde.Decimal}}, {"1st", serde.Type{Kind: serde.LocalTimestamp}},
		{"until", serde.Type{Kind: serde.Timestamp}}, {"doc", serde.Type{Kind: serde.JSONText}},
		{"other", serde.Type{Kind: serde.String}}, {"day", serde.Type{Kind: serde.Date}},
	} {
		columns.Fields = append(columns.Fields, serde.Field{Name: c.name, Type: &c.Type})
	}
	e := rowEncoder{id: 7}
	if err := e.describe(columns); err != nil {
		t.Fatal(err)
	}
	value, err := e.encode([]byte(`{"unit price":123456789012345678.90,"unit_price":1.50,` +
		`"1st":"2026-01-02T03:04:05.6+00:00","until":"infinity","doc":{"string":"a"},"other":["x"],"day":null}`))
	if err != nil {
		t.Fatal(err)
	}
	id, data, _ := serde.Unframe(nil, value)
	v, err := serde.DecodeAs(e.schema, serde.Typed, data)
	const want = `{"unit_price_":123456789012345678.90,"unit_price":1.50,"_1st":"2026-01-02T03:04:05.6",` +
		`"until":"294247-01-10T04:00:25.2Z","doc":"{\"string\":\"a\"}","other":"[\"x\"]","day":null}`
	if got := string(serde.AppendJSON(nil, v.Data)); err != nil || id.Number != 7 || got != want {
		t.Errorf("schema %s: got %s, %v\nwant %s", id, got, err, want)
	}
	if _, err := e.encode([]byte(`{"unit price":"NaN"}`)); err == nil || !strings.Contains(err.Error(), "unit_price_") {
		t.Errorf("a decimal that is no number gives %v", err)
	}
}
