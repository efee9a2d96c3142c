package main

import (
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/cmd/internal/authority"
)

// revoker is an authority whose certificates can be taken back.
type revoker struct {
	t      *testing.T
	dir    string // ca.pem, revoked.pem, and certificates by name
	own    tls.Certificate
	signer *authority.Authority
	number int64
}

func newRevoker(t *testing.T) *revoker {
	t.Helper()
	a, err := authority.New("city")
	if err != nil {
		t.Fatal(err)
	}
	pair, err := a.Pair()
	if err != nil {
		t.Fatal(err)
	}
	r := &revoker{t: t, dir: t.TempDir(), signer: a}
	if r.own, err = tls.X509KeyPair(pair.Cert, pair.Key); err != nil {
		t.Fatal(err)
	}
	r.write("ca.pem", pair.Cert)
	r.revoke()
	return r
}

func (r *revoker) write(name string, text []byte) {
	r.t.Helper()
	if err := os.WriteFile(filepath.Join(r.dir, name), text, 0o600); err != nil {
		r.t.Fatal(err)
	}
}

// sign makes a certificate for 127.0.0.1.
func (r *revoker) sign(name string) tls.Certificate {
	r.t.Helper()
	pair, err := r.signer.Sign(name, time.Hour, "127.0.0.1")
	if err != nil {
		r.t.Fatal(err)
	}
	r.write(name+".pem", pair.Cert)
	r.write(name+".key", pair.Key)
	cert, err := tls.X509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		r.t.Fatal(err)
	}
	return cert
}

// revoke writes the next list, with these certificates alone.
func (r *revoker) revoke(certs ...tls.Certificate) {
	r.t.Helper()
	r.number++
	l := &x509.RevocationList{Number: big.NewInt(r.number), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour)}
	for _, c := range certs {
		l.RevokedCertificateEntries = append(l.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: c.Leaf.SerialNumber, RevocationTime: time.Now()})
	}
	der, err := x509.CreateRevocationList(rand.Reader, l, r.own.Leaf, r.own.PrivateKey.(crypto.Signer))
	if err != nil {
		r.t.Fatal(err)
	}
	r.write("revoked.pem", pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
}

func (r *revoker) client(cert tls.Certificate) *tls.Config {
	pool := x509.NewCertPool()
	pool.AddCert(r.own.Leaf)
	return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{cert}, ClientSessionCache: tls.NewLRUClientSessionCache(0)}
}

// askVersions sends a request of Kafka's protocol and reads its answer.
func askVersions(c *tls.Conn) error {
	_ = c.SetDeadline(time.Now().Add(testTimeout))
	if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1)); err != nil {
		return err
	}
	size := make([]byte, 4)
	if _, err := io.ReadFull(c, size); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, c, new(big.Int).SetBytes(size).Int64())
	return err
}

// TestRevokedClient: a certificate is taken back while its client is connected. That client is cut off, at both ports, and others notice nothing.
func TestRevokedClient(t *testing.T) {
	r := newRevoker(t)
	r.sign("node")
	ann, bob := r.sign("ann"), r.sign("bob")
	log := filepath.Join(t.TempDir(), "audit.log")
	core := startCore(t, t.TempDir(), "-c", write(t, fmt.Sprintf(`tls:
  kafka: {cert: %[1]s/node.pem, key: %[1]s/node.key, ca: %[1]s/ca.pem}
  http: {cert: %[1]s/node.pem, key: %[1]s/node.key, ca: %[1]s/ca.pem}
  revocationList: %[1]s/revoked.pem
acl: {superUsers: ["User:CN=bob"]}
audit: {file: %[2]s}
`, r.dir, log)))
	annsWay := r.client(ann) // her second connection resumes the session of the first one
	connect := func(config *tls.Config) *tls.Conn {
		t.Helper()
		c, err := tls.Dial("tcp", core.address("kafka"), config)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		if err := askVersions(c); err != nil {
			t.Fatal(err)
		}
		return c
	}
	get := func(cert tls.Certificate, path string) (string, error) {
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: r.client(cert), DisableKeepAlives: true}}
		resp, err := client.Get("https://" + core.address("http") + path)
		if err != nil {
			return "", err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		return string(text), err
	}
	hers, his := connect(annsWay), connect(r.client(bob))
	web, err := tls.Dial("tcp", core.address("http"), r.client(ann))
	if err != nil {
		t.Fatal(err)
	}
	defer web.Close()
	if _, err := io.WriteString(web, "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	if _, err := web.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}

	r.revoke(ann)
	began := time.Now()
	for name, c := range map[string]*tls.Conn{"kafka": hers, "http": web} {
		_ = c.SetDeadline(time.Now().Add(testTimeout))
		if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("%s: the connection of a revoked certificate goes on", name)
		}
	}
	t.Logf("cut off after %v", time.Since(began))
	if err := askVersions(his); err != nil {
		t.Errorf("another client has noticed: %v", err)
	}
	again, err := tls.Dial("tcp", core.address("kafka"), annsWay)
	if err == nil { // with TLS 1.3 a client hears of the refusal when it reads
		err = askVersions(again)
		again.Close()
	}
	if err == nil || !strings.Contains(err.Error(), "bad certificate") && !errors.Is(err, syscall.EPIPE) && !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("a new connection ends with %v", err)
	}
	if _, err := get(ann, "/healthz"); err == nil {
		t.Error("the HTTP port lets her in")
	}
	serial := fmt.Sprintf("%X", ann.Leaf.SerialNumber)
	if text, err := get(bob, "/status?component=revocation"); err != nil || !strings.Contains(text, `"issuer": "CN=city"`) || !strings.Contains(text, `"revoked": 1`) {
		t.Errorf("/status has %s, %v", text, err)
	}
	// A connection is counted as closed after its client has seen the end.
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) {
		text, err := get(bob, "/metrics")
		if strings.Contains(text, `sluice_certificate_revoked_connections_total{use="SSL"} 2`) &&
			strings.Contains(text, "sluice_certificate_revocation_alarms 0") &&
			strings.Contains(text, `sluice_kafka_connections_closed_total{reason="revoked"} 2`) {
			break
		} else if err != nil || time.Now().After(deadline) {
			t.Fatalf("/metrics has %s, %v", text, err)
		}
	}
	core.stop()
	if audit, err := os.ReadFile(log); err != nil || !strings.Contains(string(audit), `"principal":"User:CN=ann","host":"127.0.0.1","action":"Connect","operation":"CONNECT","resourceType":"CERTIFICATE","resource":"`+serial+`"`) {
		t.Errorf("the audit log has %s, %v", audit, err)
	}
	if text := core.errs.String(); !strings.Contains(text, "connection closed: certificate is revoked") ||
		!strings.Contains(text, "connection refused: certificate is revoked") ||
		!strings.Contains(text, "subject=\"CN=ann\" serial="+serial) {
		t.Errorf("the log has %s", text)
	}
}

// TestRevokedNode: the certificate of a node is taken back, and the cluster goes on without it. With a new one it comes back.
func TestRevokedNode(t *testing.T) { simulated(t, testRevokedNode) }

func testRevokedNode(t *testing.T) {
	r := newRevoker(t)
	r.sign("one")
	two := r.sign("two")
	config := func(name string) string {
		return write(t, fmt.Sprintf("tls:\n  node: {cert: %[1]s/%[2]s.pem, key: %[1]s/%[2]s.key, ca: %[1]s/ca.pem}\n  revocationList: %[1]s/revoked.pem\n", r.dir, name))
	}
	first, data := startCore(t, t.TempDir(), "-c", config("one")), t.TempDir()
	join := []string{"--id", "2", "--join", first.address("node")}
	second := start(t, append([]string{"core", "-c", config("two"), "--data", data, "--kafka", "127.0.0.1:0", "--node", "127.0.0.1:0", "--http", "127.0.0.1:0"}, join...)...)
	alive := func(want bool) func(string) bool {
		return func(out string) bool {
			return (strings.Contains(out, "dead") || strings.Contains(out, "silent")) != want
		}
	}
	t.Setenv("SLUICE_HTTP", first.address("http"))
	eventually(t, alive(true), "cluster", "status")
	r.revoke(two)
	eventually(t, alive(false), "cluster", "status")
	eventually(t, func(string) bool { // each node reads the list in its own time
		_, text := httpGet(t, "http://"+second.address("http")+"/status?component=revocation")
		return strings.Contains(text,
			fmt.Sprintf("the node's own certificate for listener node, with the serial number %X", two.Leaf.SerialNumber))
	}, "cluster", "status")
	second.stop()
	r.sign("two")
	start(t, append([]string{"core", "-c", config("two"), "--data", data, "--kafka", "127.0.0.1:0", "--node", "127.0.0.1:0", "--http", "127.0.0.1:0"}, join...)...)
	eventually(t, alive(true), "cluster", "status")
}
