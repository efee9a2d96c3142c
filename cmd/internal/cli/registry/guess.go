package registry

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"

	"sluice/core/hint"
)

// identityBytesMax is far more than a registry needs to name its cluster.
const identityBytesMax = 64 << 10

// errOtherCluster is wrapped when the server at the default address is not known to belong to the cluster.
var errOtherCluster = errors.New("not the schema registry of the cluster at --bootstrap")

// sameCluster is the transport for addresses that were derived from --bootstrap. Several clusters can share a host, so
// it sends a request only to a server that has reported the id of this cluster.
type sameCluster struct {
	next      http.RoundTripper
	clusterID func() (string, error)
	verified  sync.Map // by host and port
}

// RoundTrip implements http.RoundTripper. After an error, the client tries its next address.
func (t *sameCluster) RoundTrip(req *http.Request) (*http.Response, error) {
	if _, ok := t.verified.Load(req.URL.Host); ok {
		return t.next.RoundTrip(req)
	}
	resp, err := t.next.RoundTrip(identityRequest(req))
	if err == nil && resp.StatusCode != http.StatusUnauthorized { // otherwise the caller reports the credentials
		if err = t.verify(req.URL.Host, resp); err == nil {
			t.verified.Store(req.URL.Host, true)
			return t.next.RoundTrip(req)
		}
		resp = nil
	}
	if req.Body != nil {
		_ = req.Body.Close()
	}
	return resp, err
}

// identityRequest asks the server of req for its cluster, with the same credentials.
func identityRequest(req *http.Request) *http.Request {
	address := *req.URL
	address.Path, address.RawPath, address.RawQuery = "/v1/metadata/id", "", ""
	return (&http.Request{Method: http.MethodGet, URL: &address, Header: req.Header.Clone()}).WithContext(req.Context())
}

func (t *sameCluster) verify(host string, resp *http.Response) error {
	defer func() { _ = resp.Body.Close() }()
	var identity struct {
		Scope struct{ Clusters map[string]string }
	}
	_ = json.NewDecoder(io.LimitReader(resp.Body, identityBytesMax)).Decode(&identity) // any other body names no cluster
	const fix = "give the URL of this cluster's registry with --registry"
	theirs := identity.Scope.Clusters["kafka-cluster"]
	if theirs == "" {
		return hint.With(fmt.Errorf("%s is probably %w: it reports no cluster id (HTTP status %d)", host, errOtherCluster,
			resp.StatusCode), fix)
	}
	ours, err := t.clusterID()
	if err != nil {
		return hint.With(fmt.Errorf("cannot verify that the schema registry at %s belongs to the cluster: %w", host, err),
			"correct --bootstrap, or give the registry's URL with --registry")
	}
	if theirs != ours {
		return hint.With(fmt.Errorf("%s is %w: its cluster id is %.60q, not %q", host, errOtherCluster, theirs, ours), fix)
	}
	return nil
}
