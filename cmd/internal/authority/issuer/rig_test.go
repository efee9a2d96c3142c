package issuer

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/authority"
	"sluice/cmd/internal/gateway/identity"
	"sluice/core/enrol"
	"sluice/core/revocation"
	"sluice/core/tlsfile"
	"sluice/core/topiclog"
	"sluice/core/vfs"
)

const (
	day      = 24 * time.Hour
	lifetime = 90 * day
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func check(err error) { must(0, err) }

// pki is shared, because RSA keys are slow to create.
var pki = sync.OnceValue(func() (p struct {
	root      *authority.Authority
	node      authority.Pair
	gatewayCA [2]authority.Pair
}) {
	p.root = must(authority.New("root"))
	p.node = must(p.root.Sign("node", 3000*day, "core"))
	p.gatewayCA = [2]authority.Pair{must(p.root.NewGatewayCA()), must(p.root.NewGatewayCA())}
	return p
})

// rig is a node whose topic is in memory.
type rig struct {
	*testing.T
	dir      string
	server   *Server
	roster   *Roster
	log      []*kgo.Record
	reported []string
	// fault is called before each "dial" and after each "commit". An error cuts the link there.
	fault func(step string) error
}

// simulate runs a test on simulated time.
func simulate(t *testing.T, test func(*rig)) {
	keys, now, dir := pki(), time.Now(), t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now))
		r := &rig{T: t, dir: dir, roster: NewRoster(time.Now), fault: func(string) error { return nil }}
		r.roster.table.CaughtUp()
		roots, crl := r.write("root", must(keys.root.Pair()).Cert), r.write("crl", must(keys.root.Revoke(nil)))
		node, ca := r.write("node", keys.node.Cert, keys.node.Key), r.installCA(0)
		r.server = &Server{
			Update: r.update, CA: must(tlsfile.Open(tlsfile.Files{Cert: ca, Key: ca}, nil)), CAFile: roots,
			Listener: must(tlsfile.Open(tlsfile.Files{Cert: node, Key: node, CA: roots}, nil)),
			Lists:    must(revocation.OpenGuard(revocation.GuardOptions{File: crl, Authorities: []string{roots}})),
			Lifetime: lifetime, Now: time.Now, Brokers: func() []string { return []string{"core:9092"} },
			Reported: func(_ context.Context, name string) (bool, error) { return slices.Contains(r.reported, name), nil },
			Done:     func(enrol.Response, string, string) {},
		}
		r.server.Listener.Gateways = true
		test(r)
	})
}

func (r *rig) write(name string, parts ...[]byte) string {
	name = filepath.Join(r.dir, name)
	check(os.WriteFile(name, slices.Concat(parts...), 0o600))
	return name
}

func (r *rig) installCA(i int) string {
	return r.write("ca", pki().gatewayCA[i].Cert, pki().gatewayCA[i].Key)
}

func (r *rig) revokeByCRL(c *x509.Certificate) {
	r.write("crl", must(pki().root.Revoke(nil, c)))
	check(r.server.Lists.Reload())
}

func (r *rig) update(_ context.Context, decide func(*Ledger) error) error {
	l := newLedger(&r.roster.table)
	if err := decide(l); err != nil {
		return err
	}
	for _, record := range must(l.records()) {
		r.log = append(r.log, record)
		r.roster.table.Apply(record)
	}
	r.roster.table.CaughtUp()
	return r.fault("commit")
}

// rollBack keeps the first n records of the topic.
func (r *rig) rollBack(n int) {
	r.roster.table.Reset(topiclog.RolledBack)
	r.log = r.log[:n]
	for _, record := range r.log {
		r.roster.table.Apply(record)
	}
	r.roster.table.CaughtUp()
}

func (r *rig) admin(change func(*Ledger) error) {
	r.Helper()
	if err := r.update(r.Context(), change); err != nil {
		r.Fatal(err)
	}
}

func (r *rig) ledger() *Ledger { return newLedger(&r.roster.table) }

func (r *rig) token(names string, uses int, hosts ...string) enrol.Token {
	token := enrol.NewToken(must(revocation.Authorities(r.server.CAFile))[0])
	r.admin(func(l *Ledger) error {
		l.AddToken(Token{Names: names, Uses: uses, Hosts: hosts, Expires: time.Now().Add(day)}, token.Secret, time.Now())
		return nil
	})
	return must(enrol.ParseToken(token.String()))
}

// approve runs the command that an error names.
func (r *rig) approve(err error, reason string) {
	r.Helper()
	r.wantError(err, "approval is required ("+reason+"): sluice gateways approve ")
	words := strings.Fields(err.Error())
	r.admin(func(l *Ledger) error { return l.Approve(words[len(words)-2], words[len(words)-1], time.Now()) })
}

func (r *rig) wantError(err error, text string) {
	r.Helper()
	if err == nil && text != "" || err != nil && (text == "" || !strings.Contains(err.Error(), text)) {
		r.Fatalf("got the error %v, want %q", err, text)
	}
}

func (r *rig) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	if err := r.fault("dial"); err != nil {
		return nil, err
	}
	ours, theirs := net.Pipe()
	go func() {
		defer func() { _ = theirs.Close() }()
		if conn := tls.Server(theirs, r.server.Offer(r.server.Listener.Server())); conn.Handshake() == nil {
			r.server.Serve(ctx, conn)
		}
	}()
	return ours, nil
}

// host is a gateway's machine.
type host struct {
	identity.Identity
	r       *rig
	disk    *vfs.Mem
	machine string
}

func (r *rig) host(machine string, disk *vfs.Mem) *host {
	return &host{r: r, disk: disk, machine: machine, Identity: identity.Identity{
		FS: disk, File: "/identity/gateway.pem", CAFile: "/identity/ca.pem", Brokers: []string{"core:9092"}, Dial: r.dial,
		NewKey: func() (crypto.Signer, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) },
	}}
}

// running returns a gateway that has joined and started.
func (r *rig) running(name string) *host {
	r.Helper()
	h := r.host("original", vfs.NewMem())
	r.wantError(errors.Join(h.join(r.token(name, 1), ""), h.renew()), "")
	return h
}

func (h *host) clone(machine string) *host { return h.r.host(machine, h.disk.CrashClone(nil)) }

func (h *host) join(token enrol.Token, name string) error {
	_, err := h.Join(h.r.Context(), token, name, "raspberrypi")
	synctest.Wait()
	return err
}

func (h *host) renew() error {
	_, err := h.Renew(h.r.Context(), h.machine)
	synctest.Wait()
	return err
}

func (h *host) certificate() *x509.Certificate { return must(h.Certificate()) }

// forwards returns why a Kafka listener would reject the gateway's files.
func (h *host) forwards() error {
	text, err := vfs.ReadFile(h.disk, h.File)
	if err != nil {
		return err
	}
	if _, err := vfs.ReadFile(h.disk, h.CAFile); err != nil {
		return err
	}
	pair := must(tls.X509KeyPair(text, text))
	chain := must(x509.ParseCertificates(slices.Concat(pair.Certificate...)))
	_, err = h.r.roster.Principal(chain[0])
	return errors.Join(h.r.server.usable(chain), err)
}
