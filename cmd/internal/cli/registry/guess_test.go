package registry

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"sluice/core/hint"
)

func TestADerivedAddressMustBelongToTheCluster(t *testing.T) {
	var ourWrites, otherWrites atomic.Int32
	server := func(status int, cluster string, writes *atomic.Int32) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/metadata/id" {
				w.WriteHeader(status)
				_, _ = fmt.Fprintf(w, `{"scope":{"clusters":{"kafka-cluster":%q}}}`, cluster)
				return
			}
			writes.Add(1)
			_, _ = fmt.Fprint(w, "[1]")
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	ours, other := server(200, "a", &ourWrites), server(200, "b", &otherWrites)
	for _, c := range []struct {
		urls     []string
		kafkaErr error
		want     string
	}{
		{[]string{other}, nil, `its cluster id is "b", not "a"`},
		{[]string{server(404, "", &otherWrites)}, nil, "it reports no cluster id (HTTP status 404)"},
		{[]string{server(401, "", &otherWrites)}, nil, "authentication failed"},
		{[]string{ours}, errors.New("connection refused"), "belongs to the cluster: connection refused"},
		{[]string{other, ours}, nil, "<nil>"},
	} {
		transport := &sameCluster{next: &http.Transport{}, clusterID: func() (string, error) { return "a", c.kafkaErr }}
		client, err := sr.NewClient(sr.URLs(c.urls...), sr.HTTPClient(&http.Client{Transport: transport}))
		if err != nil {
			t.Fatal(err)
		}
		_, err = client.DeleteSubject(t.Context(), "orders-value", sr.SoftDelete)
		if err = Explain(err); !strings.Contains(fmt.Sprint(err), c.want) || err != nil && hint.Of(err) == "" {
			t.Errorf("got %v with the hint %q, want %s", err, hint.Of(err), c.want)
		}
	}
	if ourWrites.Load() != 1 || otherWrites.Load() != 0 {
		t.Errorf("%d requests reached this cluster, and %d another", ourWrites.Load(), otherWrites.Load())
	}
}
