// Command franz-go calls the schema registry at $REGISTRY with franz-go's pkg/sr, in each schema format.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

// format has a schema, with %s for the type of its field, and a schema that imports it by a name.
type format struct {
	kind                  sr.SchemaType
	base, name, importing string
}

var formats = []format{
	{sr.TypeAvro, `{"type":"record","name":"Place","fields":[{"name":"open","type":"%s"}]}`, "Place",
		`{"type":"record","name":"Reading","fields":[{"name":"place","type":"Place"}]}`},
	{sr.TypeProtobuf, `syntax = "proto3"; message Place { %s open = 1; }`, "place.proto",
		`syntax = "proto3"; import "place.proto"; message Reading { Place place = 1; }`},
	{sr.TypeJSON, `{"type":"object","properties":{"open":{"type":"%s"}}}`, "place.json",
		`{"type":"object","properties":{"place":{"$ref":"place.json"}}}`},
}

func main() {
	client := must(sr.NewClient(sr.URLs(os.Getenv("REGISTRY"))))
	for _, f := range formats {
		check(context.Background(), client, f)
		fmt.Println("ok franz-go", f.kind)
	}
}

func check(ctx context.Context, client *sr.Client, f format) {
	place, reading := "franz/place-"+f.kind.String(), "franz-reading-"+f.kind.String()
	base := sr.Schema{Type: f.kind, Schema: fmt.Sprintf(f.base, "string")}
	first := must(client.CreateSchema(ctx, place, base))
	expect("the lookup", must(client.LookupSchema(ctx, place, base)).ID, first.ID)
	expect("the type", must(client.SchemaByID(ctx, first.ID)).Type, f.kind)
	expect("the text", must(client.SchemaTextByVersion(ctx, place, -1)), first.Schema.Schema)

	other := map[sr.SchemaType]string{sr.TypeAvro: "long", sr.TypeProtobuf: "int64", sr.TypeJSON: "integer"}[f.kind]
	changed := sr.Schema{Type: f.kind, Schema: fmt.Sprintf(f.base, other)}
	result := must(client.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), place, -1, changed))
	expect("the field is named", !result.Is && strings.Contains(result.Messages[0], "open"), true)
	_, err := client.CreateSchema(ctx, place, changed)
	expect("an incompatible schema", code(err), 409)
	expect("set the level", client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatNone}, place)[0].Err, nil)
	expect("the second version", must(client.CreateSchema(ctx, place, changed)).Version, 2)
	expect("the reset level", client.ResetCompatibility(ctx, place)[0].Level, sr.CompatNone)

	references := []sr.SchemaReference{{Name: f.name, Subject: place, Version: 1}}
	must(client.CreateSchema(ctx, reading, sr.Schema{Type: f.kind, Schema: f.importing, References: references}))
	expect("the referrer", must(client.SchemaReferences(ctx, place, 1))[0].Subject, reading)
	expect("a referenced version", code(client.DeleteSchema(ctx, place, 1, sr.SoftDelete)), 42206)
	must(client.DeleteSubject(ctx, reading, sr.SoftDelete))
	must(client.DeleteSubject(ctx, reading, sr.HardDelete))
	expect("the deleted versions", fmt.Sprint(must(client.DeleteSubject(ctx, place, sr.SoftDelete))), "[1 2]")

	expect("the mode", client.SetMode(ctx, sr.ModeImport, reading)[0].Mode, sr.ModeImport)
	imported := must(client.CreateSchemaWithIDAndVersion(ctx, reading, base, first.ID+1000, 5))
	expect("the import", [2]int{imported.ID, imported.Version}, [2]int{first.ID + 1000, 5})
}

func code(err error) int {
	if e, ok := errors.AsType[*sr.ResponseError](err); ok {
		return e.ErrorCode
	}
	return 0
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return v
}

func expect[T comparable](what string, got, want T) {
	if got != want {
		log.Panicf("%s: got %v, want %v", what, got, want)
	}
}
