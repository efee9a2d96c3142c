package doctor

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/cmd/internal/machine"
	"sluice/core/meta"
	"sluice/core/replica"
	"sluice/core/rest"
)

// visit is what a node's own HTTP port says.
type visit struct {
	node  meta.NodeID
	clock clock
	sick  string // why the node does not serve
}

const (
	// visitTimeout bounds one answer.
	visitTimeout = 3 * time.Second
	// visitBytesMax bounds what is read of it.
	visitBytesMax = 64 << 10
)

// visits asks each live node whose HTTP port can be reached from here, once for all checks.
func (c *Cluster) visits(ctx context.Context, o *replica.Overview) []visit {
	c.visited.Do(func() {
		var mu sync.Mutex
		var wg sync.WaitGroup
		for _, n := range o.Nodes {
			wg.Go(func() {
				addr := httpOf(ctx, &n)
				if n.State != "live" || addr == "" {
					return
				}
				if v, err := ask(ctx, addr); err == nil {
					v.node, v.clock.who = n.ID, fmt.Sprintf("node %d", n.ID)
					mu.Lock()
					defer mu.Unlock()
					c.seen = append(c.seen, v)
				}
			})
		}
		wg.Wait()
		slices.SortFunc(c.seen, func(a, b visit) int { return int(a.node - b.node) })
	})
	return c.seen
}

// httpOf is where a node's HTTP port can be reached from here, "" where it cannot: it may be on the localhost of another machine.
func httpOf(ctx context.Context, n *replica.NodeOverview) string {
	host, port, err := net.SplitHostPort(n.HTTP)
	if err != nil || port == "0" {
		return ""
	}
	own, _, _ := net.SplitHostPort(n.Addr)
	switch {
	case loopback(host) && !Here(ctx, own):
		return ""
	case Dialled(n.HTTP) != n.HTTP: // it listens on all of its addresses
		return net.JoinHostPort(own, port)
	}
	return n.HTTP
}

// dateStep is how old a time can be that a node writes: it has no fractions of a second, and is made anew once a second.
const dateStep = 2 * time.Second

// ask visits a node, whether its port speaks HTTPS or not. Nothing secret is asked or told, so it need not prove itself.
func ask(ctx context.Context, addr string) (v visit, err error) {
	ctx, cancel := context.WithTimeout(ctx, visitTimeout)
	defer cancel()
	if v, err = askBy(ctx, "http://"+addr); v.sick == rest.PlainOnTLS {
		v, err = askBy(ctx, "https://"+addr)
	}
	return v, err
}

func askBy(ctx context.Context, url string) (v visit, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/healthz", nil)
	if err != nil {
		return v, err
	}
	client := http.Client{Transport: &http.Transport{ // no proxy from the environment
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DialContext: machine.Dial,
	}}
	before := time.Now()
	resp, err := client.Do(req)
	after := time.Now()
	if err != nil {
		return v, err
	}
	defer resp.Body.Close()
	at, err := http.ParseTime(resp.Header.Get("Date"))
	if err != nil {
		return v, err
	}
	v.clock = clock{low: at.Sub(after), high: at.Add(dateStep).Sub(before)}
	if resp.StatusCode != http.StatusOK {
		v.sick = reasonOf(io.LimitReader(resp.Body, visitBytesMax), resp.Status)
	}
	return v, nil
}

// reasonOf reads {"error": ...}, or returns the HTTP status where there is none.
func reasonOf(body io.Reader, status string) string {
	var answer struct{ Error string }
	if json.NewDecoder(body).Decode(&answer) != nil || strings.TrimSpace(answer.Error) == "" {
		return "HTTP status " + status
	}
	return answer.Error
}
