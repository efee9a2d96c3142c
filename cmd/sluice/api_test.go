package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/admin"
	"sluice/core/rest/api"
)

// apiClient calls the API of a node, and compares each answer with the description that the node gives.
type apiClient struct {
	t           *testing.T
	url         string // with user and password, where there are any
	description map[string]any
	seen        map[string]bool // operations that were called
}

func newAPIClient(t *testing.T, base string) *apiClient {
	c := &apiClient{t: t, url: base + strings.TrimSuffix(api.Prefix, "/"), seen: make(map[string]bool)}
	code, text := httpGet(t, c.url+"/openapi.json")
	if err := json.Unmarshal([]byte(text), &c.description); err != nil || code != 200 {
		t.Fatalf("the description is answered with %d, %v", code, err)
	}
	return c
}

// call returns the answer, decoded.
func (c *apiClient) call(want int, method, path, body string) map[string]any {
	c.t.Helper()
	req, err := http.NewRequest(method, c.url+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	if method != "GET" {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	var out map[string]any
	if err == nil {
		err = json.Unmarshal(text, &out)
	}
	if err != nil || resp.StatusCode != want {
		c.t.Fatalf("%s %s: %d, want %d, %v: %s", method, path, resp.StatusCode, want, err, text)
	}
	schema := map[string]any{"$ref": "#/components/schemas/Failure"}
	if want == 200 {
		schema = c.schemaOf(method, path)
	}
	for _, wrong := range c.compare("answer", schema, out) {
		c.t.Errorf("%s %s: %s", method, path, wrong)
	}
	return out
}

// schemaOf finds the schema of an operation's answer.
func (c *apiClient) schemaOf(method, path string) map[string]any {
	c.t.Helper()
	path, _, _ = strings.Cut(path, "?")
	have, best := strings.Split(path, "/"), ""
	for template := range c.description["paths"].(map[string]any) {
		want := strings.Split(template, "/")
		if len(want) != len(have) {
			continue
		}
		fits := true
		for i, part := range want {
			fits = fits && (part == have[i] || strings.HasPrefix(part, "{"))
		}
		if fits && (best == "" || strings.Count(template, "{") < strings.Count(best, "{")) {
			best = template
		}
	}
	operation, ok := dig(c.description, "paths", best, strings.ToLower(method)).(map[string]any)
	if !ok {
		c.t.Fatalf("%s %s is not described", method, path)
	}
	c.seen[method+" "+best] = true
	return dig(operation, "responses", "200", "content", "application/json", "schema").(map[string]any)
}

func dig(v any, keys ...string) any {
	for _, k := range keys {
		m, ok := v.(map[string]any)
		if !ok {
			return nil
		}
		v = m[k]
	}
	return v
}

// compare returns what of a value is not as the schema says. What the schema does not name is wrong too.
func (c *apiClient) compare(at string, schema map[string]any, v any) (wrong []string) {
	if ref, ok := schema["$ref"].(string); ok {
		return c.compare(at, dig(c.description, strings.Split(ref, "/")[1:]...).(map[string]any), v)
	}
	if some, ok := schema["anyOf"].([]any); ok {
		for _, s := range some {
			if wrong = c.compare(at, s.(map[string]any), v); len(wrong) == 0 {
				return nil
			}
		}
		return wrong
	}
	if kind, ok := schema["type"].(string); ok && !isKind(kind, v) {
		return []string{fmt.Sprintf("%s is %v, want %s", at, v, kind)}
	}
	switch v := v.(type) {
	case []any:
		for i, item := range v {
			wrong = append(wrong, c.compare(fmt.Sprintf("%s[%d]", at, i), schema["items"].(map[string]any), item)...)
		}
	case map[string]any:
		required, _ := schema["required"].([]any)
		for _, name := range required {
			if _, ok := v[name.(string)]; !ok {
				wrong = append(wrong, fmt.Sprintf("%s lacks %s", at, name))
			}
		}
		for name, item := range v {
			inner, ok := dig(schema, "properties", name).(map[string]any)
			if !ok {
				inner, ok = schema["additionalProperties"].(map[string]any)
			}
			if !ok {
				wrong = append(wrong, fmt.Sprintf("%s has %s, which is not described", at, name))
				continue
			}
			wrong = append(wrong, c.compare(at+"."+name, inner, item)...)
		}
	}
	return wrong
}

func isKind(kind string, v any) bool {
	switch v := v.(type) {
	case nil:
		return kind == "null"
	case string:
		return kind == "string"
	case bool:
		return kind == "boolean"
	case float64:
		return kind == "number" || kind == "integer" && v == math.Trunc(v)
	case []any:
		return kind == "array"
	}
	return kind == "object"
}

// TestAPI does with the API what the commands do, and finds it by them.
func TestAPI(t *testing.T) {
	node := startCore(t, t.TempDir(), "--schema-registry", "127.0.0.1:0")
	c := newAPIClient(t, "http://"+node.address("http"))
	callSchemaRoutes(t, c)
	callDeviceRoutes(t, c)

	c.call(200, "POST", "/topics", `{"topic": "readings", "partitions": 3, "configs": {"retention.ms": "86400000"}}`)
	c.call(409, "POST", "/topics", `{"topic": "readings"}`)
	list := c.call(200, "GET", "/topics?search=READ&limit=10", "")
	if dig(list["topics"].([]any)[0], "configs", "retention.ms") != "86400000" || list["total"] != 1.0 {
		t.Errorf("topics are %v", list)
	}
	c.call(200, "PATCH", "/topics/readings", `{"partitions": 4, "set": {"retention.ms": "3600000"}}`)
	if got := asJSON[[]admin.DescribedTopic](t, "topic", "describe", "readings"); len(got[0].Partitions) != 4 ||
		got[0].Configs["retention.ms"] != "3600000" {
		t.Errorf("after a change: %+v", got)
	}
	if got := c.call(200, "GET", "/topics/readings/configs", ""); !slices.ContainsFunc(got["configs"].([]any), func(s any) bool {
		return dig(s, "name") == "retention.ms" && dig(s, "source") == "dynamic-topic-config" && dig(s, "text") != nil
	}) {
		t.Errorf("settings are %v", got)
	}
	c.call(200, "PATCH", "/topics/readings/configs", `{"reset": ["retention.ms"]}`)
	c.call(400, "PATCH", "/topics/readings/configs", `{"set": {"retention.ms": "soon"}}`)

	if got := c.call(200, "POST", "/topics/readings/messages", `{"key": "pump-7", "value": "{\"value\": 21.5}", "headers": {"a": "b"}}`); got["offset"] != 0.0 {
		t.Errorf("written: %v", got)
	}
	if got := c.call(200, "GET", "/topics/readings?limit=2", ""); got["total"] != 4.0 || got["records"] != 1.0 || len(got["partitions"].([]any)) != 2 {
		t.Errorf("the topic is %v", got)
	}
	ok(t, "", "consume", "readings", "-g", "pages", "-e")
	if got := c.call(200, "GET", "/topics/readings?sizes=true", ""); got["bytes"] == nil {
		t.Errorf("the topic has no size: %v", got)
	}
	if got := c.call(200, "GET", "/groups?sort=lag", ""); got["total"] != 1.0 {
		t.Errorf("groups by lag are %v", got)
	}
	if got := c.call(200, "GET", "/groups?topic=unread", ""); got["total"] != 0.0 {
		t.Errorf("the groups of a topic without consumers are %v", got)
	}
	if got := c.call(200, "GET", "/groups?search=page", ""); dig(got["groups"].([]any)[0], "lag") != 0.0 {
		t.Errorf("groups are %v", got)
	}
	if got := c.call(200, "POST", "/groups/pages/reset-offsets", `{"to": "earliest"}`); len(got["offsets"].([]any)) == 0 {
		t.Errorf("reset: %v", got)
	}
	if got := c.call(200, "GET", "/groups/pages", ""); got["lag"] != 1.0 {
		t.Errorf("the group is %v", got)
	}
	c.call(200, "GET", "/groups/pages/configs", "")
	c.call(200, "PATCH", "/groups/pages/configs", `{"set": {"consumer.session.timeout.ms": "50000"}}`)
	c.call(200, "DELETE", "/groups/pages", "")
	c.call(404, "GET", "/groups/pages", "")

	c.call(200, "GET", "/transactions", "")
	c.call(404, "GET", "/transactions/nobody", "")
	c.call(200, "GET", "/hanging-transactions", "")
	c.call(200, "POST", "/quotas", `{"entity": {"user": "alice", "client-id": null}, "set": {"producer_byte_rate": 1000}}`)
	if got := c.call(200, "GET", "/quotas", ""); got["total"] != 1.0 {
		t.Errorf("quotas are %v", got)
	}
	c.call(200, "GET", "/me", "")
	c.call(200, "GET", "/cluster", "")
	c.call(200, "GET", "/cluster/configs", "")
	c.call(200, "PATCH", "/cluster/configs", `{"set": {"auto.balance.enable": "false"}}`)
	c.call(200, "GET", "/nodes/1/configs", "")
	c.call(200, "PATCH", "/nodes/1/configs", `{"set": {"max.connections": "500"}}`)
	c.call(200, "POST", "/cluster/balance", "")
	c.call(200, "POST", "/topics/readings/move", `{"replicationFactor": 1}`)
	c.call(400, "POST", "/topics/readings/move", `{}`)
	c.call(409, "POST", "/cluster/drain", `{"node": 9}`)
	c.call(409, "POST", "/cluster/remove", `{"node": 9}`)
	c.call(409, "POST", "/cluster/move", `{"shard": 99, "to": [1]}`)
	c.call(409, "POST", "/cluster/recover", `{"shard": 99}`)
	c.call(200, "POST", "/cluster/finalize", "")
	c.call(200, "GET", "/disks", "")
	c.call(200, "GET", "/moves", "")
	c.call(200, "GET", "/gateways", "")
	c.call(404, "GET", "/gateways/pump/7", "")

	c.call(200, "POST", "/acls", `{"principal": "alice", "operation": "read", "resourceType": "topic", "resource": "readings", "close": true}`)
	c.call(409, "POST", "/acls", `{"principal": "alice", "operation": "read", "resourceType": "topic", "resource": "other"}`)
	if got := c.call(200, "GET", "/acls?topic=readings", ""); got["total"] != 1.0 {
		t.Errorf("ACLs are %v", got)
	}
	c.call(200, "POST", "/acls/remove", `{"principal": "alice", "operation": "read", "resourceType": "topic", "resource": "readings"}`)
	c.call(200, "DELETE", "/topics/readings", "")
	if got := c.call(404, "GET", "/topics/readings", ""); got["code"] != "UNKNOWN_TOPIC_OR_PARTITION" || got["hint"] == nil {
		t.Errorf("a topic that is not there: %v", got)
	}
	c.call(400, "GET", "/topics?nix=1", "")
	c.call(400, "POST", "/topics", `{"name": "x"}`)
	c.call(404, "GET", "/nix", "")

	c.call(200, "POST", "/users", `{"user": "alice", "password": "secret"}`)
	c.call(401, "GET", "/users", "")
	c.url = strings.Replace(c.url, "http://", "http://alice:secret@", 1)
	if got := c.call(200, "GET", "/users", ""); dig(got["users"].([]any)[0], "user") != "alice" {
		t.Errorf("users are %v", got)
	}
	if got := c.call(200, "GET", "/me", ""); got["user"] != "alice" {
		t.Errorf("I am %v", got)
	}
	c.call(200, "POST", "/topics", `{"topic": "closed"}`)
	c.call(200, "POST", "/acls", `{"principal": "bob", "operation": "read", "resourceType": "topic", "resource": "closed", "close": true}`)
	if got := c.call(403, "DELETE", "/topics/closed", ""); got["code"] != "TOPIC_AUTHORIZATION_FAILED" {
		t.Errorf("a topic of somebody else: %v", got)
	}
	c.call(200, "PATCH", "/users/alice", `{"password": "other"}`)
	c.url = strings.Replace(c.url, "secret", "other", 1)
	c.call(200, "DELETE", "/users/alice", "")

	for path, operations := range c.description["paths"].(map[string]any) {
		for method := range operations.(map[string]any) {
			what := strings.ToUpper(method) + " " + path
			if !c.seen[what] && !slices.Contains(unseen, what) {
				t.Errorf("%s was not tried", what)
			}
		}
	}
}

// TestAPIOfAUser: somebody sees and changes what he may, and the audit log has his name.
func TestAPIOfAUser(t *testing.T) {
	node := startCore(t, t.TempDir(), "-c", write(t, "acl: {superUsers: [\"User:root\"], allowEveryoneIfNoAclFound: false}\nfirstUser: {name: root, password: first}\nlogin: {mechanisms: [SCRAM-SHA-512]}\n"))
	eventually(t, has("root"), "user", "list", "--sasl-user", "root", "--sasl-password-file", write(t, "first"))
	c := newAPIClient(t, "http://root:first@"+node.address("http"))
	c.call(200, "POST", "/users", `{"user": "alice", "password": "secret"}`)
	for _, topic := range []string{"hers", "theirs"} {
		c.call(200, "POST", "/topics", fmt.Sprintf(`{"topic": %q}`, topic))
	}
	c.call(200, "POST", "/acls", `{"principal": "alice", "operation": "read", "resourceType": "topic", "resource": "hers", "close": true}`)
	c.url = strings.Replace(c.url, "root:first", "alice:secret", 1)
	if got := c.call(200, "GET", "/topics", ""); got["total"] != 1.0 || dig(got["topics"].([]any)[0], "topic") != "hers" {
		t.Errorf("alice sees %v", got)
	}
	if got := c.call(200, "GET", "/me", ""); got["describe"] != false || got["alter"] != false {
		t.Errorf("alice may %v", got)
	}
	c.call(200, "GET", "/topics/hers/messages", "")
	c.call(403, "POST", "/topics/hers/messages", `{"value": "x"}`)
	c.call(403, "DELETE", "/topics/theirs", "")
	c.call(403, "GET", "/cluster", "")
	c.call(403, "POST", "/cluster/balance", "")
	c.call(403, "GET", "/users", "")
	node.stop()
	if !slices.ContainsFunc(strings.Split(node.errs.String(), "\n"), func(line string) bool {
		return strings.Contains(line, "User:alice") && strings.Contains(line, "DeleteTopics") && strings.Contains(line, api.ClientID) && strings.Contains(line, "127.0.0.1")
	}) {
		t.Errorf("the audit log does not say what alice tried: %s", node.errs)
	}
}

// TestAPIOfTransactionsAndGateways has an open transaction and a gateway that reports.
func TestAPIOfTransactionsAndGateways(t *testing.T) {
	node := startCore(t, t.TempDir())
	c := newAPIClient(t, "http://"+node.address("http"))
	edge := startEdge(t, "pump-7", node.address("kafka"), "report: {interval: 1s}\n")
	ok(t, "", "topic", "create", "paid")
	client, err := kgo.NewClient(kgo.SeedBrokers(node.address("kafka")), kgo.TransactionalID("shop"), kgo.DefaultProduceTopic("paid"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("1")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if got := c.call(200, "GET", "/transactions/shop", ""); got["state"] != "Ongoing" {
		t.Errorf("the transaction is %v", got)
	}
	if got := c.call(200, "POST", "/transactions/shop/abort", ""); got["aborted"] != true {
		t.Errorf("aborted: %v", got)
	}
	eventually(t, has("pump-7/"), "gateways")
	list := c.call(200, "GET", "/gateways?sort=state", "")["gateways"].([]any)
	if len(list) != 1 || dig(list[0], "state") == "" {
		t.Fatalf("gateways are %v", list)
	}
	path := fmt.Sprintf("/gateways/pump-7/%v", dig(list[0], "id"))
	c.call(200, "GET", path, "")
	edge.stop()
	c.call(200, "DELETE", path, "")
	c.call(404, "GET", path, "")
}

// unseen are operations that one node cannot do, or that other tests do.
var unseen = []string{
	"GET /topics/{topic}/messages", "POST /cluster/drain", "POST /cluster/remove", "POST /cluster/move", "POST /cluster/recover",
	"GET /transactions/{id}", "POST /transactions/{id}/abort", "POST /hanging-transactions/abort", "GET /gateways/{name}/{id}", "DELETE /gateways/{name}/{id}",
	"GET /commands", "POST /commands", "GET /commands/{id}", "POST /commands/{id}/cancel", "GET /presence",
}
