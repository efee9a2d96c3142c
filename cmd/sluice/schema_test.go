package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/text/encoding/unicode"

	"sluice/core/audit"
)

const (
	orderV1 = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}`
	orderV2 = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},` +
		`{"name":"note","type":"string","default":""}]}`
	orderBad = `{"type":"record","name":"Order","fields":[{"name":"id","type":"string"}]}`
	invoice  = `{"type":"record","name":"Invoice","fields":[{"name":"order","type":"Order"}]}`
)

// startRegistry runs a node with the schema registry, makes it the one that commands use, and returns its URL.
func startRegistry(t *testing.T) (*process, string) {
	core := startCore(t, t.TempDir(), "--schema-registry", "127.0.0.1:0")
	url := "http://" + core.address("schema registry")
	t.Setenv("SLUICE_REGISTRY", url)
	return core, url
}

func schemaBody(text, more string) string { return fmt.Sprintf(`{"schema":%q%s}`, text, more) }

// exchange is a request, "METHOD PATH", with the beginning of its response, "STATUS BODY".
type exchange struct{ request, body, want string }

func checkExchanges(t *testing.T, send func(method, path, body string) (int, string), list []exchange) {
	t.Helper()
	for _, e := range list {
		method, path, _ := strings.Cut(e.request, " ")
		status, body := send(method, path, e.body)
		if got := fmt.Sprint(status, " ", body); !strings.HasPrefix(got, e.want) {
			t.Errorf("%s %.200s\n got %.400s\nwant %s", e.request, e.body, got, e.want)
		}
	}
}

func sender(t *testing.T, url string, headers ...string) func(method, path, body string) (int, string) {
	return func(method, path, body string) (int, string) {
		req, err := http.NewRequestWithContext(t.Context(), method, url+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
		for header := range slices.Chunk(headers, 2) {
			req.Header.Set(header[0], header[1])
		}
		req.Host = req.Header.Get("Host")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		text, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(text)
	}
}

func rejected(code int) string { return fmt.Sprintf(`%.3s {"error_code":%d,`, fmt.Sprint(code), code) }

const referencesOrder = `,"references":[{"name":"Order","subject":"a/b","version":1}]`

var deletedOrder = rejected(42201) + `"message":"Invalid schema: the reference \"Order\" names version 1 of ` +
	`subject 'a/b', which is soft-deleted. `

var registryExchanges = []exchange{
	{"GET /subjects", "", "200 []"},
	{"GET /associations/resources//t", "", rejected(404)},
	{"PUT /subjects", "", rejected(405)},
	{"POST /subjects/t-value/versions?normalize=False", schemaBody(orderV1, `,"metadata":{"tags":{}},"ruleSet":null`),
		`200 {"id":1}`},
	{"POST /subjects/t-value/versions", schemaBody(" "+orderV1, ""), `200 {"id":1}`},
	{"POST /subjects/a%2Fb/versions", schemaBody(orderV1, ""), `200 {"id":1}`},
	{"POST /subjects/t-value/versions", schemaBody(orderBad, ""), rejected(409)},
	{"POST /compatibility/subjects/t-value/versions/latest", schemaBody(orderBad, ""), `200 {"is_compatible":false}`},
	{"POST /compatibility/subjects/new/versions?verbose=True", schemaBody(orderBad, ""),
		`200 {"is_compatible":true,"messages":[]}`},
	{"POST /subjects/t-value/versions", schemaBody(orderV2, ""), `200 {"id":2}`},
	{"POST /subjects/t-value", schemaBody(orderV1, ""), `200 {"subject":"t-value","version":1,"id":1,"schema":`},
	{"GET /subjects/t-value/versions/-1/schema", "", "200 " + orderV2},
	{"GET /subjects/t-value/versions/0", "", rejected(42202)},
	{"GET /subjects/t-value/versions/3", "", rejected(40402)},
	{"GET /schemas/ids/1/versions", "", `200 [{"subject":"a/b","version":1},{"subject":"t-value","version":1}]`},
	{"GET /schemas/ids/9", "", rejected(40403)},
	{"GET /subjects?offset=1&limit=5", "", `200 ["t-value"]`},

	// Bad input.
	{"POST /subjects/x/versions", `{"schema":`, rejected(400)},
	{"POST /subjects/x/versions", `{"schema":{}}`, rejected(422)},
	{"POST /subjects/x/versions", schemaBody("{", ""), rejected(42201)},
	{"POST /subjects/x/versions", schemaBody(`"int"`, `,"ruleSet":{"domainRules":[{"name":"r"}]}`), rejected(42210)},
	{"POST /subjects/x/versions", schemaBody(strings.Repeat("[", 2<<20), ""), rejected(42209)},
	{"POST /subjects/x/versions", schemaBody(strings.Repeat("[", 5<<20), ""), rejected(413)},
	{"POST /subjects/:.context:x/versions", schemaBody(`"int"`, ""), rejected(42208)},
	{"PUT /config", `{"compatibility":"NONE","compatibilityGroup":"g"}`, rejected(422)},

	// References and deletes.
	{"POST /subjects/invoice/versions", schemaBody(invoice, ""), rejected(42201)},
	{"POST /subjects/invoice/versions", schemaBody(invoice, referencesOrder), `200 {"id":3}`},
	{"GET /subjects/a%2Fb/versions/1/referencedby", "", "200 [3]"},
	{"DELETE /subjects/a%2Fb", "", rejected(42206)},
	{"DELETE /subjects/invoice?permanent=true", "", rejected(40405)},
	{"DELETE /subjects/invoice", "", "200 [1]"},
	{"DELETE /subjects/invoice", "", rejected(40404)},
	{"GET /schemas/ids/3", "", `200 {"references":`},
	{"DELETE /subjects/a%2Fb", "", rejected(42206)},
	{"GET /subjects?deletedOnly=true", "", `200 ["invoice"]`},
	{"DELETE /subjects/invoice/versions/1?permanent=true", "", "200 1"},
	{"DELETE /subjects/a%2Fb/versions/latest", "", "200 1"},
	{"GET /schemas/ids/3", "", rejected(40403)},
	{"POST /subjects/x/versions", schemaBody(`"int"`, ""), `200 {"id":4}`},
	{"POST /subjects/invoice/versions", schemaBody(invoice, referencesOrder), deletedOrder + "Register that schema"},
	{"POST /subjects/a%2Fb/versions", schemaBody(orderV1, ""), `200 {"id":1}`},
	{"POST /subjects/invoice/versions", schemaBody(invoice, referencesOrder), deletedOrder +
		"Change the reference to version 2,"},

	// Only a transitive level looks beyond the latest version.
	{"GET /config/x", "", rejected(40408)},
	{"DELETE /config/x", "", rejected(40401)},
	{"PUT /config/x", `{"compatibility":"none"}`, `200 {"compatibility":"NONE"}`},
	{"POST /subjects/x/versions", schemaBody(`"string"`, ""), `200 {"id":5}`},
	{"PUT /config/x", `{"compatibility":"FULL_TRANSITIVE"}`, "200"},
	{"POST /subjects/x/versions", schemaBody(`"bytes"`, ""), rejected(409)},
	{"DELETE /config/x", "", `200 {"compatibilityLevel":"FULL_TRANSITIVE"}`},
	{"POST /subjects/x/versions", schemaBody(`"bytes"`, ""), `200 {"id":6}`},

	// Modes.
	{"POST /subjects/y/versions", schemaBody(`"long"`, `,"id":50`), rejected(42205)},
	{"PUT /mode", `{"mode":"IMPORT"}`, rejected(42205)},
	{"PUT /mode/y", `{"mode":"IMPORT"}`, `200 {"mode":"IMPORT"}`},
	{"POST /subjects/y/versions", schemaBody(`"long"`, ""), rejected(42205)},
	{"POST /subjects/y/versions", schemaBody(`"long"`, `,"id":3`), rejected(42205)},
	{"POST /subjects/y/versions", schemaBody(`"long"`, `,"id":50,"version":7`), `200 {"id":50}`},
	{"POST /subjects/y/versions", schemaBody(`"null"`, `,"id":51,"version":7`), rejected(42205)},
	{"GET /subjects/y/versions", "", "200 [7]"},
	{"POST /subjects/z/versions", schemaBody(`"null"`, ""), `200 {"id":51}`},
	{"PUT /mode", `{"mode":"READONLY"}`, "200"},
	{"POST /subjects/z/versions", schemaBody(`"null"`, ""), `200 {"id":51}`},
	{"POST /subjects/w/versions", schemaBody(`"null"`, ""), rejected(42205)},
	{"DELETE /subjects/z", "", rejected(42205)},
	{"GET /mode/z?defaultToGlobal=true", "", `200 {"mode":"READONLY"}`},
}

func clusterIDOf(t *testing.T) string {
	client, err := kgo.NewClient(kgo.SeedBrokers(os.Getenv("SLUICE_BOOTSTRAP")), testDialer())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	metadata, err := kadm.NewClient(client).BrokerMetadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return metadata.Cluster
}

func TestSchemaRegistryAPI(t *testing.T) {
	_, url := startRegistry(t)
	checkExchanges(t, sender(t, url), registryExchanges)
	checkExchanges(t, sender(t, url), []exchange{
		{"GET /v1/metadata/id", "", `200 {"scope":{"clusters":{"kafka-cluster":"` + clusterIDOf(t) + `",`},
	})
	checkExchanges(t, sender(t, url, "Confluent-Accept-Unknown-Properties", "true"), []exchange{
		{"POST /subjects/t-value/versions", schemaBody(orderV1, ""),
			`200 {"subject":"t-value","version":1,"id":1,"guid":"99fc56e5-0652-91cc-5754-3f97ee242de9"}`},
		{"GET /schemas/guids/99fc56e5-0652-91cc-5754-3f97ee242de9", "", `200 {"id":1,`},
	})
	for _, c := range [][3]string{
		{"Origin", "http://page.example", rejected(40301)}, {"Host", "page.example", rejected(421)},
		{"Content-Type", "text/plain", rejected(415)}, {"Accept", "text/html", rejected(406)},
	} {
		checkExchanges(t, sender(t, url, c[0], c[1]), []exchange{{"PUT /mode", `{"mode":"READWRITE"}`, c[2]}})
	}
}

func TestSchemaCompareAtTransitiveLevel(t *testing.T) {
	startRegistry(t)
	record := func(field string) string {
		return writeFile(t, "r.avsc", `{"type":"record","name":"R","fields":[`+field+`]}`)
	}
	succeeds(t, "schema register s "+record(`{"name":"a","type":"long"}`))
	succeeds(t, "schema register s "+record(""))
	file := record(`{"name":"a","type":"string","default":""}`)
	succeeds(t, "schema compare s --file "+file)
	succeeds(t, "schema config s --compatibility backward_transitive")
	failsWith(t, "schema compare s --file "+file, "the schema is incompatible")
	const want = "compatible with version 2; other versions were not checked"
	if got := succeeds(t, "schema compare s 2 --file "+file); !strings.Contains(got, want) {
		t.Errorf("printed %q, want %q", got, want)
	}
}

func TestSchemaCommands(t *testing.T) { simulated(t, testSchemaCommands) }

func testSchemaCommands(t *testing.T) {
	_, source := startRegistry(t)
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(orderV1 + "\r\n")
	v1, v2 := writeFile(t, "v1.avsc", utf16), writeFile(t, "v2.json", "\ufeff"+orderV2)
	bad, importing := writeFile(t, "bad.avsc", orderBad), writeFile(t, "invoice.avsc", invoice)
	for _, c := range [][2]string{
		{"register z/orders " + v1, "registered z/orders version 1 with id 1\n"},
		{"register invoices --dry-run --reference Order=z/orders:latest " + importing, "compatible at the level"},
		{"register z/orders --dry-run " + v2, "compatible at the level BACKWARD\n"},
		{"register z/orders " + v2, "registered z/orders version 2 with id 2\n"},
		{"register invoices --reference Order=z/orders:1 " + importing, "version 1 with id 3\n"},
		{"list", "invoices  1        3   AVRO\nz/orders  2        2   AVRO\n"},
		{"show --id 1", "{\n  \"type\": \"record\",\n"},
		{"compare z/orders", "+       \"name\": \"note\",\n"},
		{"config z/orders --compatibility full --mode readonly", "compatibility  FULL\nmode           READONLY\n"},
		{"config z/orders --mode readwrite", "READWRITE\n"},
		{"delete z/orders 2", "soft-deleted z/orders version 2\n"},
		{"list z/orders --deleted", "z/orders  2        2   AVRO\n"},
	} {
		if got := succeeds(t, "schema "+c[0]); !strings.Contains(got, c[1]) {
			t.Errorf("sluice schema %s printed %q, want %q", c[0], got, c[1])
		}
	}
	failsWith(t, "schema register z/orders "+bad, "is incompatible with an earlier schema", "Order.id")
	failsWith(t, "schema compare z/orders --file "+bad, "the schema is incompatible")
	failsWith(t, "schema compare invoices --file "+importing, "add --reference Order=z/orders:1")
	failsWith(t, "schema register invoices "+importing, "add --reference Order=z/orders:1")
	failsWith(t, "schema delete z/orders", "with --permanent: invoices version 1")
	if r := sluice(t, "", "schema", "show", "invoices"); !strings.Contains(r.err, "--reference Order=z/orders:1") {
		t.Errorf("show does not name the references: %+v", r)
	}
	failsWith(t, "schema list --registry 127.0.0.1:"+freePort(t), "connect to the schema registry", "--registry")
	fails(t, 2, "schema show z/orders first", `invalid version "first"`)

	exported := succeeds(t, "schema export --registry "+source)
	startRegistry(t)
	for range 2 {
		if got := ok(t, exported, "schema", "import", "-"); got != "imported 3 versions\n" {
			t.Errorf("import printed %q", got)
		}
	}
	want := strings.Replace(exported, "\"FULL\",\n      \"mode\": \"READWRITE\"", `"FULL"`, 1)
	if got := succeeds(t, "schema export"); got != want {
		t.Errorf("imported:\n%s\nexported:\n%s", got, exported)
	}
}

func TestSchemasInABackup(t *testing.T) { simulated(t, testSchemasInABackup) }

func testSchemasInABackup(t *testing.T) {
	startRegistry(t)
	place, empty := t.TempDir(), t.TempDir()
	register := func(subject, text string) int {
		return asJSONFrom[struct{ ID int }](t, text, "schema", "register", subject, "-", "--type", "avro").ID
	}
	succeeds(t, "backup "+empty)
	register("gone", `"int"`)
	register("orders-value", orderV1)
	register("orders-value", orderV2)
	for _, line := range []string{"delete gone", "delete gone --permanent", "config orders-value --compatibility full"} {
		succeeds(t, "schema "+line)
	}
	const create = "topic create orders -c confluent.value.schema.validation=true"
	succeeds(t, create)
	ok(t, "\x00\x00\x00\x00\x02\x02\n", "produce", "orders")
	for _, line := range []string{"delete orders-value 1", "config --mode readonly"} {
		succeeds(t, "schema "+line)
	}
	succeeds(t, "backup "+place)
	want := succeeds(t, "schema export")

	startRegistry(t)
	succeeds(t, create) // it would reject the record, whose version is deleted
	succeeds(t, "restore "+place)
	if got := succeeds(t, "schema export"); got != want {
		t.Errorf("restored:\n%s\nwant:\n%s", got, want)
	}
	succeeds(t, "schema config --mode readwrite")
	if old, next := register("gone", `"int"`), register("new", `"long"`); old != 1 || next <= 100_003 {
		t.Errorf("after the restore, the ids are %d and %d", old, next)
	}
	if r := sluice(t, "plain\n", "produce", "orders"); !strings.Contains(r.err, "INVALID_RECORD") {
		t.Errorf("the restored topic does not validate: %+v", r)
	}

	startRegistry(t)
	if r := sluice(t, "", "restore", place, "--topics", "orders"); !strings.Contains(r.out+r.err,
		"also restored 2 schema versions that were missing from the schema registry, in these subjects: orders-value") {
		t.Errorf("the restore of one topic does not report the schemas: %+v", r)
	}

	startRegistry(t)
	register("other", `"long"`)
	succeeds(t, "restore --topics orders "+place) // it does not use id 1
	succeeds(t, "topic delete orders")
	failsWith(t, "restore "+place, "The schema with id 1 differs between the backup and the cluster.", "--skip-schemas")
	succeeds(t, "restore --skip-schemas "+place)
	succeeds(t, "restore "+empty)
	if id := register("new", `"null"`); id <= 100_000 {
		t.Errorf("after restoring a backup without schemas, the next id is %d", id)
	}
}

func TestRestoreOfTopicsPassesOverUnrelatedSchemaConflicts(t *testing.T) {
	simulated(t, testRestoreOfTopicsPassesOverUnrelatedSchemaConflicts)
}

func testRestoreOfTopicsPassesOverUnrelatedSchemaConflicts(t *testing.T) {
	startRegistry(t)
	place := t.TempDir()
	for _, line := range []string{
		"schema register unrelated " + writeFile(t, "u.avsc", `"int"`),
		"schema register order " + writeFile(t, "o.avsc", orderV1),
		"schema register invoice --reference Order=order:1 " + writeFile(t, "i.avsc", invoice),
		"schema register invoices-key " + writeFile(t, "k.avsc", `"string"`),
		"topic create invoices", "topic create plain", "topic create numbers",
	} {
		succeeds(t, line)
	}
	ok(t, "\x00\x00\x00\x00\x03\x02\n", "produce", "invoices")
	ok(t, "\x00\x00\x00\x00\x01\x02\n", "produce", "numbers")
	ok(t, "text\n", "produce", "plain")
	succeeds(t, "backup "+place)

	startRegistry(t)
	succeeds(t, "schema register other "+writeFile(t, "l.avsc", `"long"`))
	failsWith(t, "restore --topics numbers "+place, "The schema with id 1 differs")
	for _, c := range []struct{ topic, subjects string }{
		{"plain", "other"}, {"invoices", "invoice invoices-key order other"},
	} {
		r := sluice(t, "", "restore", "--topics", c.topic, place)
		if r.code != 0 || !has("only the schemas that these topics need", "The schema with id 1 differs")(r.err) {
			t.Errorf("restore of %s: %+v", c.topic, r)
		}
		var subjects []string
		for _, line := range strings.Split(strings.TrimSpace(succeeds(t, "schema list")), "\n")[1:] {
			subjects = append(subjects, strings.Fields(line)[0])
		}
		if got := strings.Join(subjects, " "); got != c.subjects {
			t.Errorf("after the restore of %s, the subjects are %s, want %s", c.topic, got, c.subjects)
		}
	}
}

func TestSchemaValidationMakesDeadLetters(t *testing.T) {
	core, _ := startRegistry(t)
	ok(t, `"int"`, "schema", "register", "mqtt-value", "-", "--type", "avro")
	succeeds(t, "topic create mqtt -p 1 -c confluent.value.schema.validation=true")
	data := t.TempDir()
	offline := start(t, "edge", "--data", data, "--mqtt", "127.0.0.1:0", "--websocket", "", "--http", "127.0.0.1:0",
		"--core", "127.0.0.1:"+freePort(t)) // so that the records form one batch
	const frame = "\x00\x00\x00\x00\x01"
	for _, value := range []string{frame + "A", "plain", frame + "B", "\x00\x00\x00\x00\x09C", frame + "D"} {
		publish(t, offline, value)
	}
	offline.stop()
	gatewayOn(t, data, core)
	if got := succeeds(t, "consume mqtt --from earliest -n 3"); got != frame+"A\n"+frame+"B\n"+frame+"D\n" {
		t.Errorf("the topic has %q", got)
	}
	letters := succeeds(t, "consume sluice.dead-letter --from earliest -n 2 -o json")
	if !has("the record's value has no schema id", "The schema id 9 of the record's value is not registered")(letters) {
		t.Errorf("the dead letters are %s", letters)
	}
	reasons := has("INVALID_RECORD: ", "the record's value has no schema id", "The schema id 9 of the record's value")
	flags := " --data " + data + " --core " + core.address("kafka")
	r := sluice(t, "", strings.Fields("edge dead-letters resend"+flags)...)
	if r.code != 1 || r.out != "0 resent, 2 rejected again\n" || !reasons(r.err) {
		t.Errorf("resend: %+v", r)
	}
	if listed := succeeds(t, "edge dead-letters list"+flags); !reasons(listed) {
		t.Errorf("after resend, the dead letters are %s", listed)
	}
}

// The cluster of `sluice init` denies everything by default.
func TestSchemaRegistryPermissions(t *testing.T) {
	s := newSite(t)
	ok(t, "", "init", s.dir, "--local", "--nodes", "127.0.0.1")
	s.remapFiles()
	s.append("node-1/core.yaml", "audit: {file: "+s.path("audit.log")+"}\n")
	core := start(t, "core", "-c", s.path("node-1/core.yaml"))
	t.Setenv("SLUICE_PROFILE", s.path(filepath.Join("person", "profiles.yaml")))
	password := write(t, "a long password")
	for _, line := range []string{
		"user add alice --password-file " + password, "acl add alice --allow write --topic invoices",
		"schema register secret-value " + writeFile(t, "s.avsc", `"int"`),
		"schema register a/b " + writeFile(t, "o.avsc", orderV1),
		"schema register invoices-value --reference Order=a/b:1 " + writeFile(t, "i.avsc", invoice),
	} {
		succeeds(t, line)
	}
	as := func(password string) func(method, path, body string) (int, string) {
		return func(method, path, body string) (int, string) {
			return s.request(method, "https://127.0.0.1:8181"+path, "alice", password, body)
		}
	}
	checkExchanges(t, as("wrong"), []exchange{{"GET /subjects", "", rejected(40101)}})
	denied := rejected(40301)
	checkExchanges(t, as("a long password"), []exchange{
		{"GET /subjects", "", `200 ["invoices-value"]`},
		{"GET /schemas/ids/1", "", denied},
		{"GET /subjects/secret-value/versions/1", "", denied},
		{"POST /subjects/secret-value", schemaBody(`"int"`, ""), denied},
		{"GET /subjects/a%2Fb/versions/1", "", "200"},
		{"GET /schemas/ids/2/subjects", "", "200 []"},
		{"POST /subjects/invoices-key/versions", schemaBody(`"long"`, ""), `200 {"id":4}`},
		{"POST /subjects/invoices-key/versions",
			schemaBody(`"long"`, `,"references":[{"name":"n","subject":"secret-value","version":1}]`), denied},
		{"POST /subjects/invoices-key/versions", schemaBody(`"long"`, `,"id":99`), denied},
		{"POST /subjects/secret-value/versions", schemaBody(`"long"`, ""), denied + `"message":"User:alice is denied ` +
			`access to subject 'secret-value': it needs WRITE on the topic 'secret'."}`},
		{"DELETE /subjects/invoices-key", "", denied},
		{"PUT /config/invoices-key", `{"compatibility":"NONE"}`, denied},
		{"PUT /mode", `{"mode":"READONLY"}`, denied},
	})
	r := sluice(t, "", "schema", "export", "--sasl-user", "alice", "--sasl-password-file", password)
	if !strings.Contains(r.out, `"id": 2,`) ||
		!strings.Contains(r.err, "exported 3 versions; any subjects for which you lack the Describe permission are omitted") {
		t.Errorf("a limited export: %+v", r)
	}
	core.stop()
	var events []string
	text, _ := os.ReadFile(s.path("audit.log"))
	for line := range strings.Lines(string(text)) {
		var e audit.Event
		if json.Unmarshal([]byte(line), &e) == nil && e.Principal == "User:alice" {
			events = append(events, fmt.Sprint(e.Action, " ", e.Detail, " ", e.Allowed))
		}
	}
	for _, want := range []string{
		"RegisterSchema subject 'invoices-key', version 1, id 4 true", "DeleteSchema subject 'invoices-key' false",
	} {
		if !slices.Contains(events, want) {
			t.Errorf("the audit log lacks %q: %q", want, events)
		}
	}
}

// callSchemaRoutes tries the JSON API's routes of the schema registry.
func callSchemaRoutes(t *testing.T, c *apiClient) {
	for _, text := range []string{orderV1, orderV2} {
		c.call(200, "POST", "/schemas", schemaBody(text, `,"subject":"a/b"`))
	}
	c.call(409, "POST", "/schemas", schemaBody(orderBad, `,"subject":"a/b"`))
	c.call(404, "GET", "/schemas/nothing", "")
	got := fmt.Sprint(c.call(200, "GET", "/schemas", "")["total"], c.call(200, "GET", "/schemas/a%2Fb", "")["total"],
		c.call(200, "GET", "/schemas/a%2Fb/latest", "")["id"],
		c.call(200, "GET", "/schemas/a%2Fb/compare/1/2", "")["problems"])
	if got != "1 2 2 []" {
		t.Errorf("subjects, versions, id and problems: %s", got)
	}
}
