package routes

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/valyala/fasthttp"

	"sluice/core/admin"
	"sluice/core/rest"
	"sluice/core/rest/api"
	"sluice/internal/testkit"
)

// newAPI returns the API of a fake cluster with the topics a and b. It needs a synctest bubble.
func newAPI(t *testing.T, node Node) (*api.API, *testkit.Cluster) {
	network := new(kfake.VirtualNetwork)
	cluster := testkit.NewVirtualCluster(t, network, kfake.SeedTopics(1, "a", "b"))
	dial := func(ctx context.Context, _ rest.Caller, addr string) (net.Conn, error) {
		return network.DialContext(ctx, "tcp", addr)
	}
	return api.New(api.Options{Routes: All[admin.Gateway](node, nil), Seed: cluster.ListenAddrs()[0], Dial: dial}), cluster
}

func send(a *api.API, request, body string) (status int, response string) {
	method, path, _ := strings.Cut(request, " ")
	var ctx fasthttp.RequestCtx
	ctx.Request.Header.SetMethod(method)
	ctx.Request.Header.SetContentType("application/json")
	ctx.Request.SetRequestURI(api.Prefix + path)
	ctx.Request.SetBodyString(body)
	a.Serve(&ctx, rest.Caller{})
	return ctx.Response.StatusCode(), string(ctx.Response.Body())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestGroupsAreFilteredAndSortedBeforeTheyArePaged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, cluster := newAPI(t, Node{})
		client := cluster.Client()
		const records = 10
		for range records {
			must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "a"}, &kgo.Record{Topic: "b"}).FirstErr())
		}
		for group, lags := range map[string]map[string]int64{"x": {"a": 2}, "y": {"b": 5}, "z": {"a": 1, "b": 8}} {
			var offsets kadm.Offsets
			for topic, lag := range lags {
				offsets.AddOffset(topic, 0, records-lag, -1)
			}
			must(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), group, offsets))
		}
		for query, want := range map[string]string{
			"":                  "[{x 2} {y 5} {z 9}] of 3",
			"skip=1&limit=1":    "[{y 5}] of 3",
			"sort=lag&limit=2":  "[{z 9} {y 5}] of 3",
			"sort=lag&search=Y": "[{y 5}] of 1",
			"sort=lag&topic=a":  "[{x 2} {z 1}] of 2",
			"topic=b&skip=1":    "[{z 8}] of 2",
			"state=Stable":      "[] of 0",
		} {
			var page struct {
				Groups []struct {
					Group string
					Lag   int
				}
				Total int
			}
			status, response := send(a, "GET groups?"+query, "")
			must(t, json.Unmarshal([]byte(response), &page))
			if status != http.StatusOK || fmt.Sprint(page.Groups, " of ", page.Total) != want {
				t.Errorf("%q: got %d %s, want %s", query, status, response, want)
			}
		}
	})
}

func TestInvalidRequestsAreRejectedWithoutTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, cluster := newAPI(t, Node{})
		cluster.Close()
		for _, c := range []struct{ request, body, want string }{
			{"GET acls?topic=a&group=x", "", "not both"},
			{"GET commands?since=soon", "", "since"},
			{"GET topics/a/messages?partition=4294967296", "", "invalid partition"},
			{"GET topics/a/messages?from=somewhere", "", "invalid from"},
			{"PATCH topics/a", "{}", "nothing to alter"},
			{"PATCH nodes/1/configs", `{"set":{}}`, "nothing to alter"},
			{"PATCH users/ana", `{"password":""}`, "password"},
			{"POST groups/x/reset-offsets", `{"to":"somewhere"}`, "invalid to"},
		} {
			status, response := send(a, c.request, c.body)
			if status != http.StatusBadRequest || !strings.Contains(response, c.want) {
				t.Errorf("%s: got %d %s, want 400 with %q", c.request, status, response, c.want)
			}
		}
	})
}

// These operations are not Kafka requests, so no broker checks their permissions.
func TestEveryClusterChangeNeedsThePermissionToAlter(t *testing.T) {
	viewer := Node{Authorize: func(_ rest.Caller, alter bool) error {
		if alter {
			return api.Refuse(http.StatusForbidden, "denied")
		}
		return nil
	}}
	routes := clusterRoutes(viewer)
	a := api.New(api.Options{Routes: routes})
	for _, r := range routes {
		if r.Method == http.MethodGet {
			continue
		}
		status, response := send(a, r.Method+" "+r.Path, "")
		if status != http.StatusForbidden {
			t.Errorf("%s: got %d %s", r.Path, status, response)
		}
	}
}

func TestSchemaRoutesNameTheSettingThatEnablesThem(t *testing.T) {
	routes := schemaRoutes(Node{})
	a := api.New(api.Options{Routes: routes})
	for _, r := range routes {
		status, response := send(a, r.Method+" "+r.Path, "")
		if status != http.StatusNotImplemented || !strings.Contains(response, "schemaRegistry.listen") {
			t.Errorf("%s %s: got %d %s", r.Method, r.Path, status, response)
		}
	}
}
