package schema

import (
	"fmt"
	"net/http"
	"path"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/sr"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/cli/clitest"
)

func run(t *testing.T, registry *clitest.Server, line string, code int) string {
	t.Helper()
	return clitest.Run(t, Command(), line+" --registry "+registry.URL, code)
}

func accept(*http.Request, string) (int, string) { return 200, "{}" }

func TestTypeOfAFile(t *testing.T) {
	for _, c := range []struct {
		name, flag, text string
		want             sr.SchemaType
	}{
		{"ORDER.PROTO", "", "// Café\nmessage Order {}\n", sr.TypeProtobuf},
		{"order.json", "", `{"type": ["object", "null"]}`, sr.TypeJSON},
		{"order.json", "AVRO", `{"type": "string"}`, sr.TypeAvro},
		{"order.json", "json", `{"type": "record"}`, sr.TypeJSON},
		{"order.txt", "protobuf", "message Order {}\n", sr.TypeProtobuf},
	} {
		for encoding, text := range clitest.Encodings(t, c.text) {
			flags := fileFlags{kind: c.flag}
			got, err := flags.read(Command(), clitest.File(t, c.name, text))
			if err != nil || got.Type != c.want || got.Schema != c.text {
				t.Errorf("%+v in %s: got %+v, %v", c, encoding, got, err)
			}
		}
	}
}

func TestReferences(t *testing.T) {
	got, err := parseReferences(Command(), []string{"a/money.proto=money:010", "urn:money=:.shop:money:latest"})
	if err != nil {
		t.Fatal(err)
	}
	want := []sr.SchemaReference{
		{Name: "a/money.proto", Subject: "money", Version: 10},
		{Name: "urn:money", Subject: ":.shop:money", Version: -1},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	for _, flag := range []string{"money:1", "a=money", "=money:1", "a=:1", "a=money:v1", "a=money:99999999999"} {
		if _, err := parseReferences(Command(), []string{flag}); !cli.IsUsage(err) {
			t.Errorf("%s: got %v, want a usage error", flag, err)
		}
	}
}

func TestWrongInputChangesNothing(t *testing.T) {
	registry := clitest.Serve(t, accept)
	for _, c := range []struct {
		line, want string
		code       int
	}{
		{"register s -", "--type avro, protobuf or json", 2},
		{"register s " + clitest.File(t, "latin1.proto", "// Caf\xe9"), "save it as UTF-8", 1},
		{"delete s 0", `invalid version "0"`, 2},
		{"compare s 1 2 --file -", "either the version NEW or --file", 2},
		{"import " + clitest.File(t, "order.json", `{"type": "object"}`), "sluice schema export", 1},
		{"import " + clitest.File(t, "truncated.json", `{"versions": [`), "sluice schema export", 1},
	} {
		clitest.Contains(t, run(t, registry, c.line, c.code), c.want)
	}
	registry.ExpectWrites(t)
}

func TestCompareChoosesTheVersions(t *testing.T) {
	for _, c := range []struct{ args, older, newer string }{
		{"", "2", "5"}, // 3 and 4 are deleted
		{"1", "1", "5"},
		{"1 2", "1", "2"},
		{"latest 1", "5", "1"},
	} {
		registry := clitest.Serve(t, func(r *http.Request, _ string) (int, string) {
			switch {
			case r.Method == http.MethodPost:
				return 200, `{"is_compatible": true}`
			case r.URL.Path == "/config/s":
				return 200, `{"compatibilityLevel": "BACKWARD"}`
			case r.URL.Path == "/subjects/s/versions":
				return 200, "[1, 2, 5]"
			}
			version := strings.Replace(path.Base(r.URL.Path), "latest", "5", 1)
			return 200, fmt.Sprintf(`{"subject": "s", "version": %s, "schema": "message V%[1]s {}"}`, version)
		})
		clitest.Contains(t, run(t, registry, "compare s "+c.args, 0), "- message V"+c.older, "+ message V"+c.newer)
		check := "POST /compatibility/subjects/s/versions/" + c.older
		clitest.Contains(t, registry.Body(check), "message V"+c.newer)
	}
}

// In this export, invoice references order and money, and order also references money.
const exportedShop = `{"versions": [
	{"subject": "invoice", "version": 1, "id": 3, "schema": "i", "deleted": true,
		"references": [{"subject": "order", "version": 2}, {"subject": "money", "version": 1}]},
	{"subject": "money", "version": 1, "id": 9, "schema": "€", "schemaType": "PROTOBUF"},
	{"subject": "order", "version": 2, "id": 2, "schema": "o", "deleted": true,
		"references": [{"subject": "money", "version": 1}]}
], "settings": [{"mode": "READONLY"}, {"subject": "money", "compatibility": "FULL", "normalize": true}]}
`

func TestImportFollowsReferences(t *testing.T) {
	for encoding, text := range clitest.Encodings(t, exportedShop) {
		t.Run(encoding, func(t *testing.T) {
			registry := clitest.Serve(t, accept)
			run(t, registry, "import "+clitest.File(t, "schemas.json", text), 0)
			registry.ExpectWrites(t, "PUT /mode",
				"POST /subjects/money/versions", "POST /subjects/order/versions", "POST /subjects/invoice/versions",
				"DELETE /subjects/invoice/versions/1", "DELETE /subjects/order/versions/2",
				"PUT /config/money", "PUT /mode")
			clitest.SameJSON(t, registry.Body("POST /subjects/money/versions"),
				`{"subject": "money", "version": 1, "id": 9, "schema": "€", "schemaType": "PROTOBUF"}`)
			clitest.SameJSON(t, registry.Body("PUT /config/money"), `{"compatibility": "FULL", "normalize": true}`)
			clitest.SameJSON(t, registry.Body("PUT /mode"), `{"mode": "READWRITE"}`)
		})
	}
}

func TestFailedImportStopsAndKeepsTheImportMode(t *testing.T) {
	registry := clitest.Serve(t, func(r *http.Request, _ string) (int, string) {
		if r.URL.Path == "/subjects/order/versions" {
			return 422, `{"error_code": 42205, "message": "the id is in use"}`
		}
		return 200, "{}"
	})
	out := run(t, registry, "import "+clitest.File(t, "schemas.json", exportedShop), 1)
	clitest.Contains(t, out, "version 2 of subject order", "the id is in use", "--mode readwrite")
	registry.ExpectWrites(t, "PUT /mode", "POST /subjects/money/versions", "POST /subjects/order/versions")
	clitest.SameJSON(t, registry.Body("PUT /mode"), `{"mode": "IMPORT"}`)
}

func TestLevelIsSetWhileTheRegistryIsWritable(t *testing.T) {
	for mode, want := range map[string][]string{
		"readwrite":         {"PUT /mode", "PUT /config"},
		"readonly_override": {"PUT /config", "PUT /mode"},
	} {
		registry := clitest.Serve(t, accept)
		run(t, registry, "config --compatibility full --mode "+mode, 0)
		registry.ExpectWrites(t, want...)
	}
}
