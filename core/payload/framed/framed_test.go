package framed

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/record"
	"sluice/core/serde"
)

var guid = [16]byte{1, 2, 3}

// fakeRegistry counts its requests. It fails for ids, or for references, while the respective error is set.
type fakeRegistry struct {
	schemas             map[serde.ID]serde.Definition
	down, referenceDown error
	requests            int
}

func newRegistry() *fakeRegistry {
	climate := serde.Definition{Type: serde.Protobuf, References: []serde.Reference{{Name: "air.proto"}},
		Text: `syntax = "proto3"; import "air.proto"; message Other {} message Climate { Air air = 1; }`}
	return &fakeRegistry{schemas: map[serde.ID]serde.Definition{
		{Number: 1}: {Text: `{"type": "record", "name": "R", "fields": [
			{"name": "ts", "type": {"type": "long", "logicalType": "timestamp-millis"}},
			{"name": "temperature", "type": "float"}, {"name": "door", "type": ["null", "boolean"]}]}`},
		{Number: 2}: climate, {GUID: guid}: climate,
		{Number: 3}: {Type: serde.JSON, Text: `{"properties": {"level": {"type": "number"}, "absent": {}}}`},
		{Number: 4}: {Text: `"string"`},
		{Number: 5}: {Text: `"nonsense"`},
	}}
}

func (r *fakeRegistry) ByID(_ context.Context, id serde.ID) (serde.Definition, error) {
	r.requests++
	if d, ok := r.schemas[id]; ok || r.down != nil {
		return d, r.down
	}
	return serde.Definition{}, ErrNotFound
}

func (r *fakeRegistry) ByReference(context.Context, serde.Reference) (serde.Definition, error) {
	return serde.Definition{Type: serde.Protobuf, Text: `syntax = "proto3"; message Air { sint32 co2 = 1; }`},
		r.referenceDown
}

func frame(id int32, data string) []byte { return serde.Frame(id, []byte(data)) }

const (
	avroValue     = "\x80\x94\xf8\xd1\xe3\x67" + "\x66\x66\xaa\x41" + "\x02\x01" // 2026-07-01T10:00:00Z, 21.3, true
	protobufValue = "\x0a\x02\x08\x0e"                                           // air.co2 = 7
	arrival       = 1782900005000
)

func describe(t *testing.T, d *decode.Decoder, m payload.Message) string {
	t.Helper()
	if m.Time = arrival; m.Key == nil {
		m.Key = []byte("plant/7")
	}
	if err := d.LoadSchemas(t.Context(), &m); err != nil {
		return "wait: " + err.Error()
	}
	var result decode.Result
	if d.Decode(&m, &result); result.Err != nil {
		return "error: " + result.Err.Error()
	}
	text := result.Format
	for _, r := range result.Readings {
		text += fmt.Sprintf(", %s %s=%v at %d", r.Device, r.Measure, r.Value, r.Time-arrival)
	}
	return text
}

func TestReadings(t *testing.T) {
	var builtIn *decode.Source
	d := builtIn.WithSchemas(New(newRegistry())).Decoder()
	header := []record.Header{{Key: serde.ValueHeader, Value: append(append([]byte{1}, guid[:]...), 2, 2)}}
	for _, c := range []struct {
		m    payload.Message
		want string
	}{
		{payload.Message{Value: frame(1, avroValue)}, "avro, plant/7 temperature=21.3 at -5000, plant/7 door=true at -5000"},
		{payload.Message{Value: frame(2, "\x02\x02"+protobufValue)}, "protobuf, plant/7 air.co2=7 at 0"},
		{payload.Message{Value: []byte(protobufValue), Headers: header}, "protobuf, plant/7 air.co2=7 at 0"},
		{payload.Message{Key: frame(4, "\x08tank"), Value: frame(3, `{"level":3}`)}, "json-schema, tank level=3 at 0"},
		{payload.Message{Value: frame(4, "\x0821.5")}, "avro, plant 7=21.5 at 0"},
		{payload.Message{Value: []byte(`{"a":1}`)}, "json, plant/7 a=1 at 0"},
		{payload.Message{Value: frame(1, avroValue[:8])},
			`error: the payload does not match schema 1: field "temperature": the data ends unexpectedly`},
		{payload.Message{Value: frame(9, "\xff")},
			"error: the payload appears to begin with the id of schema 9, but the schema is not in the registry"},
		{payload.Message{Value: frame(5, "\xff")}, `error: fetch schema 5: invalid Avro schema: unknown type "nonsense"; ` +
			"define it before it is used, or reference the schema that defines it"},
	} {
		if got := describe(t, d, c.m); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
	got := describe(t, builtIn.Decoder(), payload.Message{Value: frame(1, avroValue)})
	if !strings.Contains(got, "schemaRegistry.urls") {
		t.Errorf("without a registry: %s", got)
	}
}

// Binary payloads that begin like a schema id keep their readings when a registry is added, also while it is down.
func TestMappingsForBinaryPayloads(t *testing.T) {
	config, err := decode.ParseConfig([]byte(`mappings:
  - {name: lora, match: {filter: "lora/#"}, format: bytes, jq: "{count: .[4]}"}
  - {name: tanks, match: {has: level}, device: tank}`))
	if err != nil {
		t.Fatal(err)
	}
	plain, err := decode.New(config, nil)
	if err != nil {
		t.Fatal(err)
	}
	registry := newRegistry()
	d := decode.Fixed(plain).WithSchemas(New(registry)).Decoder()
	got := describe(t, d, payload.Message{Key: []byte("lora/1"), Value: frame(1, avroValue)})
	if got != "bytes, lora/1 count=1 at 0" || registry.requests != 0 {
		t.Error(got, registry.requests)
	}
	if got := describe(t, d, payload.Message{Value: frame(3, `{"level":3}`)}); got != "json-schema, tank level=3 at 0" {
		t.Error(got)
	}
}

func TestOutageIsNeverCached(t *testing.T) {
	registry, refused := newRegistry(), errors.New("connection refused")
	d, m := New(registry), &payload.Message{Value: frame(2, "\x00")}
	for _, failing := range []*error{&registry.down, &registry.referenceDown} {
		*failing = refused
		if err := d.Load(t.Context(), m); !errors.Is(err, payload.ErrSchemaUnavailable) || !errors.Is(err, refused) {
			t.Fatal(err)
		}
		*failing = nil
	}
	first, err := d.Value(t.Context(), m)
	registry.down = refused
	if again, failed := d.Value(t.Context(), m); err != nil || failed != nil || again.Type != first.Type {
		t.Error(err, failed)
	}
}

func TestCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := newRegistry()
		d := New(registry)
		fetch := func(id int32) error {
			_, err := d.Schema(t.Context(), serde.ID{Number: id})
			return err
		}
		if !errors.Is(fetch(9), payload.ErrSchemaUnknown) || !errors.Is(fetch(9), ErrNotFound) || registry.requests != 1 {
			t.Fatal("an unknown id is not remembered")
		}
		for id := int32(9); id < 19; id++ {
			registry.schemas[serde.ID{Number: id}] = serde.Definition{Text: `"int"` + strings.Repeat(" ", cacheBytes/9)}
		}
		time.Sleep(failureTime)
		for id := int32(9); id < 19; id++ {
			if err := fetch(id); err != nil {
				t.Fatal(err)
			}
		}
		if len(d.schemas) != 10 {
			t.Errorf("%d schemas in use are kept", len(d.schemas))
		}
		time.Sleep(idleTime)
		if err := errors.Join(fetch(9), fetch(1)); err != nil || len(d.schemas) != 2 {
			t.Errorf("%d schemas are kept: %v", len(d.schemas), err)
		}
		for id := range int32(failuresMax + 1) {
			_ = fetch(100 + id)
		}
		if len(d.failures) > failuresMax {
			t.Errorf("%d failures are kept", len(d.failures))
		}
	})
}

func (r *fakeRegistry) NumberOf(_ context.Context, id serde.ID) (int32, error) {
	if r.requests++; id.GUID != guid {
		return 0, ErrNotFound
	}
	return 2, r.down
}

func TestNumbered(t *testing.T) {
	registry, known, other := newRegistry(), serde.ID{GUID: guid}, serde.ID{GUID: [16]byte{0xff}}
	registry.schemas[other] = serde.Definition{Text: `"int"`}
	d := New(registry)
	for id, want := range map[serde.ID]serde.ID{known: {Number: 2}, other: other, {Number: 1}: {Number: 1}} {
		if _, err := d.Schema(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		before := registry.requests
		for range 2 {
			if got, err := d.Numbered(t.Context(), id); got != want || err != nil || registry.requests > before+1 {
				t.Errorf("%s: got %s, %v after %d requests, want %s", id, got, err, registry.requests-before, want)
			}
		}
	}
	registry.down = errors.New("connection refused")
	if _, err := New(registry).Numbered(t.Context(), known); !errors.Is(err, payload.ErrSchemaUnavailable) {
		t.Errorf("got %v, want a temporary error", err)
	}
}
