package iceberg

import (
	"errors"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestCatalog(t *testing.T) {
	s := open(t, directory(filled(t)))
	check(t, s.Commit(t.Context(), func(tx *Tx) error { tx.Define("private", events); return nil }))
	var failure error
	catalog := Catalog("city", []string{"events", "later"}, func() (*Snapshot, error) { return s.Snapshot(), failure })
	expect := func(request string, status int, text string) {
		t.Helper()
		method, target, _ := strings.Cut(request, " ")
		w := httptest.NewRecorder()
		catalog.ServeHTTP(w, httptest.NewRequest(method, target, nil))
		if body := w.Body.String(); w.Code != status || !strings.Contains(body, text) ||
			strings.Contains(body, pointerProperty) {
			t.Errorf("%s: got %d %s, want %d and %s", request, w.Code, body, status, text)
		}
	}
	expect("GET /v1/config?warehouse=x", 200, `"endpoints"`)
	expect("GET /v1/namespaces", 200, `{"namespaces":[["city"]]}`)
	expect("GET /v1/namespaces?parent=city", 200, `{"namespaces":[]}`)
	expect("HEAD /v1/namespaces/city", 204, "")
	expect("GET /v1/namespaces/other", 404, "NoSuchNamespaceException")
	expect("GET /v1/namespaces/city/tables", 200, `{"identifiers":[{"name":"events","namespace":["city"]}]}`)
	expect("GET /v1/namespaces/city/tables/events", 200, `"/tables/events/metadata/v6.metadata.json"`)
	expect("HEAD /v1/namespaces/city/tables/events", 204, "")
	expect("GET /v1/namespaces/city/tables/private", 404, "NoSuchTableException")
	expect("GET /v1/namespaces/city/tables/later", 404, "NoSuchTableException")
	expect("POST /v1/namespaces/city/tables/events", 403, "read-only")
	expect("DELETE /v1/namespaces/city/tables/events", 403, "read-only")
	equal(t, len(s.mu.pins), 0)
	failure = errors.New("the store is down")
	expect("GET /v1/namespaces/city/tables/events", 503, "the store is down")
}
