package connect

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/payload/decode"
	"sluice/core/payload/framed"
	"sluice/core/serde"
)

// definitions is a registry. It is unavailable for the id 99.
type definitions map[int32]serde.Definition

func (d definitions) ByID(_ context.Context, id serde.ID) (serde.Definition, error) {
	if definition, ok := d[id.Number]; ok {
		return definition, nil
	} else if id.Number == 99 {
		return definition, errors.New("connection refused")
	}
	return serde.Definition{}, framed.ErrNotFound
}

func (definitions) ByReference(context.Context, serde.Reference) (serde.Definition, error) {
	return serde.Definition{}, framed.ErrNotFound
}

func (d definitions) mappings() *decode.Source {
	return decode.Fixed(decode.Default()).WithSchemas(framed.New(d))
}

// prepared passes a record through a connector as far as the sink's conversion.
func prepared(t *testing.T, sink Sink, mappings *decode.Source, r *kgo.Record) (item, Status, error) {
	t.Helper()
	c := Connector{Name: "x", Sink: sink}
	runner := Open(Options{Mappings: mappings, Connectors: []Connector{c}})
	it := item{record: r, row: Row{Record: r}}
	err := newFeed(runner, &c).prepare(t.Context(), &it)
	status := runner.Status().([]Status)[0]
	it.count(&status)
	return it, status, err
}

// keyed is a sink of whole records that also keeps their keys.
type keyed struct{ memory }

func (*keyed) Convert(r *kgo.Record) (any, error) { return string(r.Key) + " " + string(r.Value), nil }

func TestSinksOfWholeRecordsGetJSON(t *testing.T) {
	mappings := definitions{
		1: {Text: `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}`},
		2: {Type: serde.Protobuf, Text: `syntax = "proto3"; message Order { int64 id = 1; }`},
		3: {Type: serde.JSON, Text: `{"type":"object"}`},
		4: {Text: `"string"`},
	}.mappings()
	key := serde.Frame(4, []byte("\x02k"))
	for id, data := range map[int32]string{1: "\x02", 2: "\x00\x08\x01", 3: `{"id": 1}`} {
		r := &kgo.Record{Key: key, Value: serde.Frame(id, []byte(data))}
		it, _, err := prepared(t, &keyed{}, mappings, r)
		if err != nil || it.row.Value != `k {"id":1}` || it.row.Record != r || r.Value[0] != 0 {
			t.Errorf("schema %d: %q, %v", id, it.row.Value, err)
		}
	}
	for id, reason := range map[int32]string{1: "does not match schema 1", 7: "not in the registry"} {
		r := &kgo.Record{Value: serde.Frame(id, []byte{0xff})}
		it, status, err := prepared(t, &keyed{}, mappings, r)
		if err != nil || it.row.Value != " "+string(r.Value) || status.Written != 1 || status.SkippedFields != 1 ||
			len(status.Undecoded) != 1 || !strings.Contains(status.Undecoded[0].Reason, reason) {
			t.Errorf("schema %d: %q, %+v, %v", id, it.row.Value, status, err)
		}
	}
	_, _, err := prepared(t, &keyed{}, mappings, &kgo.Record{Value: serde.Frame(99, nil)})
	if !errors.Is(err, payload.ErrSchemaUnavailable) {
		t.Errorf("during an outage of the registry: %v", err)
	}
}

func TestTransientReadingsAreCountedAndNotStored(t *testing.T) {
	transient := payload.Reading{Time: 1, Device: "d", Measure: "m", Value: payload.Int(1), Transient: true}
	r := &kgo.Record{Value: canonical.Append(nil, &transient)}
	for _, h := range canonical.AppendHeaders(nil, &transient) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
	}
	it, status, err := prepared(t, &table{}, nil, r)
	if err != nil || it.write || it.rejected != nil || status.OmittedTransient != 1 {
		t.Errorf("%+v, %+v, %v", it, status, err)
	}
}
