package confluent

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"sluice/core/acl"
	"sluice/core/record"
	"sluice/core/rest"
	"sluice/core/schema"
	"sluice/core/schema/registry"
)

// node is a registry.Cluster in memory that allows everything.
type node struct {
	*schema.Replica
	machine *schema.Machine
	unread  []byte // batches that the replica has not fetched
}

func (*node) Allows(acl.Access) bool                 { return true }
func (*node) Audit(acl.Access, string, string, bool) {}

func (n *node) Submit(_ context.Context, c schema.Command) (schema.Result, error) {
	effects := n.machine.Step(time.Now(), schema.Event{Command: c})
	for _, r := range effects.Records {
		batch := record.NewBuilder(record.BuilderOptions{})
		batch.Add(0, r.Key, r.Value, nil)
		n.unread = append(n.unread, batch.Build(nil)...)
	}
	result := effects.Answers[0].Response.(schema.Result)
	if result.Err != nil {
		return result, result.Err
	}
	return result, nil
}

func (n *node) fetch(context.Context, schema.Position) (schema.Chunk, error) {
	chunk := schema.Chunk{Batches: n.unread}
	n.unread = nil
	return chunk, nil
}

// exchange is a request, and the beginning of its response.
type exchange struct{ request, body, want string }

// check sends requests to an empty registry.
func check(t *testing.T, exchanges []exchange) {
	t.Helper()
	n := &node{machine: schema.NewMachine(false)}
	n.Replica = schema.NewReplica(n.fetch)
	a := New(registry.New(n), nil, func(rest.Caller) (string, error) { return "User:ana", nil })
	for _, e := range exchanges {
		method, uri, _ := strings.Cut(e.request, " ")
		var ctx fasthttp.RequestCtx
		ctx.Request.Header.SetMethod(method)
		ctx.Request.SetRequestURI(uri)
		ctx.Request.SetBodyStream(strings.NewReader(e.body), len(e.body))
		a.Serve(&ctx, rest.Caller{})
		got := fmt.Sprintf("%d %s", ctx.Response.StatusCode(), ctx.Response.Body())
		if !strings.HasPrefix(got, e.want) {
			t.Errorf("%s %q: got %s, want %s", e.request, e.body, got, e.want)
		}
	}
}

func TestListsAreFilteredAndPaged(t *testing.T) {
	const (
		a1 = `{"subject":"a","version":1,"id":1,"schema":"\"int\""}`
		a2 = `{"subject":"a","version":2,"id":2,"schema":"\"long\""}`
		b1 = `{"subject":"b","version":1,"id":3,"schemaType":"JSON","schema":"{}"}`
	)
	check(t, []exchange{
		{"GET /schemas", "", "200 []"},
		{"POST /subjects/a/versions", `{"schema":"\"int\""}`, "200"},
		{"POST /subjects/a/versions", `{"schema":"\"long\""}`, "200"},
		{"POST /subjects/b/versions", `{"schema":"{}","schemaType":"JSON"}`, "200"},
		{"GET /schemas?subjectPrefix=a", "", "200 [" + a1 + "," + a2 + "]"},
		{"GET /schemas?latestOnly=true", "", "200 [" + a2 + "," + b1 + "]"},
		{"GET /schemas?offset=1&limit=1", "", "200 [" + a2 + "]"},
		{"GET /subjects?offset=9", "", "200 []"},
		{"GET /subjects?subjectPrefix=:*:&offset=0&limit=-1", "", `200 ["a","b"]`},

		{"DELETE /subjects/a/versions/1", "", "200 1"},
		{"GET /subjects/a/versions", "", "200 [2]"},
		{"GET /subjects/a/versions?deleted=true", "", "200 [1,2]"},
		{"GET /subjects/a/versions?deletedOnly=true", "", "200 [1]"},
		{"GET /subjects?deletedOnly=true", "", "200 []"}, // the subject still has a version
		{"GET /schemas/ids/1/subjects?deleted=true", "", `200 ["a"]`},
	})
}

func TestSubjectsInheritGlobalSettings(t *testing.T) {
	check(t, []exchange{
		{"GET /config", "", `200 {"compatibilityLevel":"BACKWARD"`},
		{"PUT /config", `{"compatibility":"FULL","alias":null,"defaultMetadata":{}}`, `200 {"compatibility":"FULL"}`},
		{"PUT /config/a", `{"normalize":true}`, `200 {"normalize":true}`},
		{"PUT /config/a", `{"normalize":false,"compatibility":"SOME"}`, `422 {"error_code":42203,`},
		{"PUT /config/a", `{}`, `422 {"error_code":42203,`},
		{"GET /config/a", "", `200 {"normalize":true}`},
		{"GET /config/a?defaultToGlobal=true", "", `200 {"compatibilityLevel":"FULL","normalize":true}`},

		{"PUT /mode/a", `{"mode":"SOME"}`, `422 {"error_code":42204,`},
		{"PUT /mode/a", `{"mode":"READONLY"}`, "200"},
		{"GET /mode", "", `200 {"mode":"READWRITE"}`},
		{"DELETE /mode/a", "", `200 {"mode":"READONLY"}`},
		{"GET /mode/a", "", `404 {"error_code":40409,`},
		{"GET /config/a", "", `200 {"normalize":true}`},
	})
}

func TestUnusualRequests(t *testing.T) {
	const body = `{"schema":"\"int\""}`
	utf16 := "\xff\xfe" + strings.Join(strings.Split(body, ""), "\x00") + "\x00"
	check(t, []exchange{
		{"POST /subjects/a/versions", "\uFEFF" + body, `200 {"id":1}`},
		{"POST /subjects/a/versions", utf16, `200 {"id":1}`},
		{"POST /subjects/a/versions", `{"schema":"\"int\"","id":-1,"version":-1,"unknown":1}`, `200 {"id":1}`},
		{"POST /subjects/a/versions", `{"schema":"\"int\"","metadata":{"properties":{"a":"b"}}}`, "422"},
		{"POST /subjects/b+%252F/versions/", body, "200"},
		{"GET /subjects", "", `200 ["a","b+%2F"]`},
		{"HEAD /subjects", "", "200"},
		{"GET /subjects/%zz/versions", "", `400 {"error_code":400,`},
		{"GET /subjects/a/versions/4294967297", "", `422 {"error_code":42202,`}, // 1 in its low 32 bits
		{"GET /schemas/ids/4294967297", "", "404"},
	})
}

func TestNegotiate(t *testing.T) {
	const v1 = "application/vnd.schemaregistry.v1+json"
	for _, c := range []struct {
		accept, want string
		ok           bool
	}{
		{"", v1, true},
		{"text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2", v1, true}, // Java's HttpURLConnection
		{"Application/JSON; charset=utf-8", "application/json", true},
		{v1 + "; q=0.5, application/json; q=0.9", "application/json", true},
		{"application/json;q=0.9;charset=utf-8", "application/json", true},
		{"application/json;q=0", v1, false},
	} {
		got, ok := negotiate(c.accept)
		if got != c.want || ok != c.ok {
			t.Errorf("%q: got %s, %t; want %s, %t", c.accept, got, ok, c.want, c.ok)
		}
	}
}
