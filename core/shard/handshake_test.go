package shard

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/meta"
	"sluice/core/wait"
)

// The handshakes share one slow processor, so each is slower the more there are.
func TestElectionWithSlowHandshakes(t *testing.T) {
	borrowed := httptest.NewTLSServer(nil)
	borrowed.Close()
	roots := borrowed.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
	synctest.Test(t, func(t *testing.T) {
		const cost = 700 * time.Millisecond
		var running atomic.Int64
		sign := func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			running.Add(1)
			defer running.Add(-1)
			for range 100 {
				wait.Sleep(t.Context(), time.Duration(running.Load())*cost/100)
			}
			return &borrowed.TLS.Certificates[0], nil
		}
		c := newCluster(t, 3, func(_ meta.NodeID, o *Options) {
			o.TLSServer = &tls.Config{GetCertificate: sign}
			o.TLSClient = func([]string) *tls.Config { return &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"} }
		})
		for _, m := range c.nodes {
			strain := &m.node.strain
			go func() {
				for wait.Sleep(t.Context(), 10*time.Millisecond) {
					strain.felt(strainMax)
				}
			}()
		}
		time.Sleep(time.Minute)
		c.leader().mustPut("entry")
	})
}
