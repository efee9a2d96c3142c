package gateway

import (
	"crypto/tls"
	"encoding/pem"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"sluice/core/systopic"
)

// A full handshake at every poll would be most of an idle gateway's traffic.
func TestPollsOfTheDeviceListResumeTheirTLSSession(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	server := httptest.NewTLSServer(nil) // only for its certificate
	server.Close()
	var full, resumed atomic.Int32
	core, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.TLS(&tls.Config{
		Certificates: server.TLS.Certificates,
		VerifyConnection: func(s tls.ConnectionState) error {
			map[bool]*atomic.Int32{false: &full, true: &resumed}[s.DidResume].Add(1)
			return nil
		},
	}))
	must(err)
	defer core.Close()
	c := Default()
	c.DataDir, c.Devices.Topic, c.Uplink.Core = t.TempDir(), systopic.Devices, core.ListenAddrs()
	c.Uplink.TLS.CA = filepath.Join(c.DataDir, "ca.pem")
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	must(os.WriteFile(c.Uplink.TLS.CA, ca, 0o600))

	f := newFleetCopy(c, slog.New(slog.DiscardHandler))
	must(f.copy(t.Context()))
	first := full.Load()
	must(f.copy(t.Context()))
	if full.Load() != first || resumed.Load() == 0 {
		t.Errorf("the second poll made %d full handshakes; %d were resumed", full.Load()-first, resumed.Load())
	}
}
