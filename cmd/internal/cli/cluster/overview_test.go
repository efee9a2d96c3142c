package cluster

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/replica"
)

func TestOverviewPassesOverStartingNodes(t *testing.T) {
	three := make([]replica.NodeOverview, 3)
	replacement := &replica.Overview{Starting: "it cannot join"}
	survivor := &replica.Overview{Starting: "no majority", Nodes: three}
	running := &replica.Overview{Nodes: three}
	for name, c := range map[string]struct {
		nodes []*replica.Overview // nil denies access
		want  int
	}{
		"one disk lost":         {[]*replica.Overview{replacement, running, running}, 1},
		"two disks lost":        {[]*replica.Overview{replacement, replacement, survivor}, 2},
		"survivor comes first":  {[]*replica.Overview{survivor, replacement, replacement}, 0},
		"started is preferred":  {[]*replica.Overview{survivor, running}, 1},
		"a later node fails":    {[]*replica.Overview{replacement, nil}, 0},
		"the only one responds": {[]*replica.Overview{replacement}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			client := cli.HTTPClient{Timeout: time.Minute}
			for _, o := range c.nodes {
				client.Addrs = append(client.Addrs, serveOverview(t, o))
			}
			addr := client.Addrs[c.want]
			o, err := Overview(&cobra.Command{}, &client)
			if err != nil || o.Starting != c.nodes[c.want].Starting {
				t.Fatalf("got %+v, %v; want %+v", o, err, c.nodes[c.want])
			}
			if client.Addrs[0] != addr || len(client.Addrs) != len(c.nodes) {
				t.Errorf("later calls go to %v, want %s first", client.Addrs, addr)
			}
		})
	}
}

func serveOverview(t *testing.T, o *replica.Overview) (addr string) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if o == nil {
			w.WriteHeader(http.StatusUnauthorized)
		}
		_ = json.NewEncoder(w).Encode(o)
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}
