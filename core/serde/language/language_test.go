package language

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"sluice/core/serde"
)

// transcript runs the files in testdata. A schema is the input of a command; "~" on a line separates two.
type transcript struct {
	kind       string
	references map[string]string
	schema     serde.Schema // of the last parse
	anyOptions bool         // custom options may be undefined; a descriptor cannot hold those
}

func (s *transcript) parse(text string) (serde.Schema, error) {
	d := serde.Definition{Type: s.kind, Text: text}
	for name := range s.references {
		d.References = append(d.References, serde.Reference{Name: name, Subject: name, Version: 1})
	}
	return Parse(d, func(r serde.Reference) (serde.Definition, error) {
		return serde.Definition{Type: s.kind, Text: s.references[r.Name]}, nil
	})
}

// checkStable verifies what the registry relies on: every text of a schema parses, and gives the same schema.
func (s *transcript) checkStable(t *testing.T, schema serde.Schema) {
	t.Helper()
	for i, text := range []string{schema.Text(), schema.Normalized(), schema.Format("serialized")} {
		again, err := s.parse(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if i == 2 && s.anyOptions && strings.Contains(schema.Text(), "(") {
			continue
		}
		if i < 2 && again.Text() != text || again.Normalized() != schema.Normalized() {
			t.Fatalf("%s\nbecomes\n%s\nand normalized\n%s", text, again.Text(), again.Normalized())
		}
		if problems := serde.Compare(again, schema, true, true); problems != nil {
			t.Fatalf("%s: %s", text, problems)
		}
	}
}

func (s *transcript) run(t *testing.T, d *datadriven.TestData) (lines []string, err error) {
	switch d.Cmd {
	case "reference":
		s.references[d.CmdArgs[0].Key] = d.Input
	case "parse":
		if s.schema, err = s.parse(d.Input); err != nil {
			return nil, err
		}
		s.checkStable(t, s.schema)
		texts := map[string]string{"text": s.schema.Text(), "normalized": s.schema.Normalized(),
			"resolved": s.schema.Format("resolved"), "names": strings.Join(s.schema.Names(), " ")}
		for _, arg := range d.CmdArgs {
			lines = append(lines, strings.ReplaceAll(strings.TrimSpace(texts[arg.Key]), "\n\n", "\n.\n"))
		}
	case "invalid":
		for text := range strings.Lines(d.Input) {
			_, err := s.parse(text)
			lines = append(lines, fmt.Sprint(err))
		}
	case "backward", "forward":
		older, newer, _ := strings.Cut(d.Input, "\n~\n")
		a, errA := s.parse(older)
		b, errB := s.parse(newer)
		if err := errors.Join(errA, errB); err != nil {
			return nil, err
		}
		return serde.Compare(b, a, d.Cmd == "backward", d.Cmd == "forward"), nil
	case "encode", "decode":
		for line := range strings.SplitSeq(d.Input, "\n") {
			lines = append(lines, s.convert(t, d, line))
		}
	default:
		t.Fatalf("unknown command %s", d.Cmd)
	}
	return lines, nil
}

// convert decodes hexadecimal digits, or encodes JSON and decodes the result.
func (s *transcript) convert(t *testing.T, d *datadriven.TestData, line string) string {
	data, err := hex.DecodeString(line)
	prefix, message := "", ""
	if d.MaybeScanArgs(t, "message", &message); d.Cmd == "encode" {
		if data, err = s.schema.Encode(message, []byte(line)); s.kind != serde.JSON {
			prefix = hex.EncodeToString(data) + " "
		}
	}
	var v serde.Value
	if err == nil {
		v, err = s.schema.Decode(data)
	}
	if err != nil {
		return "error: " + strings.ReplaceAll(err.Error(), "\u00a0", " ") // Protobuf's library varies its spaces
	}
	if checkType(t, v.Type, v.Data); d.HasArg("type") {
		return typeText(v.Type)
	}
	return prefix + string(serde.AppendJSON(nil, v.Data))
}

var goTypes = map[serde.Kind]string{
	serde.Any: "any", serde.Bool: "bool", serde.Int32: "int32", serde.Int64: "int64", serde.Uint64: "uint64",
	serde.Float32: "float32", serde.Float64: "float64", serde.String: "string", serde.Bytes: "[]uint8",
	serde.Timestamp: "time.Time", serde.Date: "serde.Days", serde.Decimal: "serde.Scaled", serde.Record: "serde.Object",
	serde.List: "[]interface {}", serde.Map: "serde.Object",
}

func typeText(t *serde.Type) string {
	switch t.Kind {
	case serde.List:
		return "[]" + typeText(t.Elem)
	case serde.Map:
		return "map[string]" + typeText(t.Elem)
	case serde.Record:
		var fields []string
		for _, f := range t.Fields {
			fields = append(fields, f.Name+" "+typeText(f.Type))
		}
		return "{" + strings.Join(fields, ", ") + "}"
	}
	return goTypes[t.Kind]
}

// checkType verifies that a value has the Go types that its Type promises.
func checkType(t *testing.T, typ *serde.Type, value any) {
	if value == nil || typ.Kind == serde.Any {
		return
	}
	if got := fmt.Sprintf("%T", value); got != goTypes[typ.Kind] {
		t.Fatalf("a value of type %s is a %s", typeText(typ), got)
	}
	list, _ := value.([]any)
	for _, element := range list {
		checkType(t, typ.Elem, element)
	}
	object, _ := value.(serde.Object)
	for i, f := range typ.Fields {
		if checkType(t, f.Type, object[i].Value); object[i].Name != f.Name {
			t.Fatalf("member %d is %s, want %s", i, object[i].Name, f.Name)
		}
	}
	for i := 0; typ.Kind == serde.Map && i < len(object); i++ {
		checkType(t, typ.Elem, object[i].Value)
	}
}

func TestTranscripts(t *testing.T) {
	for _, kind := range Types() {
		t.Run(kind, func(t *testing.T) {
			s := transcript{kind: kind, references: map[string]string{}}
			datadriven.RunTest(t, "testdata/"+strings.ToLower(kind), func(t *testing.T, d *datadriven.TestData) string {
				lines, err := s.run(t, d)
				if err != nil {
					return "error: " + err.Error()
				} else if lines == nil {
					return "ok"
				}
				return strings.ReplaceAll(strings.Join(lines, "\n"), "\u00a0", " ")
			})
		})
	}
}

func FuzzSchemas(f *testing.F) {
	f.Add(uint8(0), `{"type":"object","properties":{"a":{"anyOf":[{"$ref":"#"},{"enum":[1]}]}}}`, []byte(`{"a":1}`))
	f.Add(uint8(1), `syntax="proto3";package p;message M{map<string,M> a=1;oneof o{sint32 b=2;}enum E{Z=0;}E e=3;}`,
		[]byte("\x00\x0a\x05\x0a\x01a\x12\x00\x10\x03"))
	f.Add(uint8(1), `import "confluent/meta.proto";message M{optional group G=1{optional float f=2[default=1.5];}`+
		`option (confluent.message_meta)={doc:"d"};reserved 5 to 9;}`, []byte("\x00\x0b\x0c"))
	f.Add(uint8(2), `{"type":"record","name":"a.R","fields":[{"name":"a","type":["null",{"type":"map","values":"R"}]}]}`,
		[]byte("\x02\x02\x02a\x00\x00"))
	f.Fuzz(func(t *testing.T, kind uint8, text string, data []byte) {
		s := transcript{kind: Types()[kind%3], anyOptions: true}
		schema, err := s.parse(text)
		if err != nil {
			return
		}
		s.checkStable(t, schema)
		_, _ = schema.Encode("", data)
		for _, form := range []serde.Form{serde.Typed, serde.Lenient, serde.Reversible} {
			_, _ = serde.DecodeAs(schema, form, data)
		}
		if v, err := schema.Decode(data); err == nil {
			checkType(t, v.Type, v.Data)
		}
	})
}
