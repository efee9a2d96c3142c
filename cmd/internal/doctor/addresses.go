package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"sluice/cmd/internal/machine"
)

// Told is an address that clients are told.
type Told struct {
	Node   int32
	Addr   string
	Secure bool // TLS is spoken there
	Extra  bool // of a further listener, which may be for clients elsewhere
	Far    bool // the node is on another machine
}

func (t Told) String() string { return fmt.Sprintf("%s (advertised by node %d)", t.Addr, t.Node) }

// reached is what came of connecting to such an address.
type reached struct {
	Told
	err   error
	chain []*x509.Certificate // that was shown there
}

// dialTimeout bounds one connection. A client would give up as well.
const dialTimeout = 3 * time.Second

// dialsMax bounds the connections at a time.
const dialsMax = 32

// Addresses connects to each address that clients are told, as a client does that is on this machine. The certificates that are shown there are judged too.
// Those of the configuration were judged already.
func Addresses(told func(context.Context) ([]Told, error), m *Machine) Check {
	return Check{"addresses", func(ctx context.Context) []Finding {
		all, err := told(ctx)
		if err != nil {
			return unseen("Make sure that a node of the cluster responds.", err)
		}
		found := m.reach(ctx, all)
		for _, c := range m.Certificates {
			if own := c.read(); len(own.chain) > 0 && len(c.Names) > 0 {
				forget(found, own.chain[0])
			}
		}
		return judgeAddresses(found, time.Now())
	}}
}

// forget leaves a certificate out of what is to be judged.
func forget(found []reached, c *x509.Certificate) {
	for i := range found {
		if len(found[i].chain) > 0 && found[i].chain[0].Equal(c) {
			found[i].chain, found[i].Secure = nil, false
		}
	}
}

func (m *Machine) reach(ctx context.Context, all []Told) []reached {
	out := make([]reached, len(all))
	var wg sync.WaitGroup
	slots := make(chan struct{}, dialsMax)
	for i, t := range all {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			out[i] = m.connect(ctx, t)
		})
	}
	wg.Wait()
	return out
}

func (m *Machine) connect(ctx context.Context, t Told) reached {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	dial := m.Dial
	if dial == nil {
		dial = machine.Dialer(0, nil)
	}
	conn, err := dial(ctx, "tcp", t.Addr)
	if err != nil || !t.Secure {
		if err == nil {
			_ = conn.Close()
		}
		return reached{Told: t, err: err}
	}
	defer conn.Close()
	r := reached{Told: t}
	host, _, _ := net.SplitHostPort(t.Addr)
	// The certificate is looked at and judged, not relied on: nothing is sent. A node that wants to see one of the client ends the handshake after that.
	secured := tls.Client(conn, &tls.Config{ServerName: host, InsecureSkipVerify: true, VerifyConnection: func(s tls.ConnectionState) error {
		r.chain = s.PeerCertificates
		return nil
	}})
	if err := secured.HandshakeContext(ctx); err != nil && r.chain == nil {
		r.err = fmt.Errorf("TLS handshake: %w", err)
	}
	return r
}

func judgeAddresses(all []reached, now time.Time) []Finding {
	var out []Finding
	for _, r := range all {
		host, _, _ := net.SplitHostPort(r.Addr)
		advice := fmt.Sprintf("Check DNS, routes and firewalls, or set --advertise of node %d to an address that clients "+
			"can reach.", r.Node)
		first := all[slices.IndexFunc(all, func(o reached) bool { return o.Addr == r.Addr })]
		switch {
		case r.Far && loopback(host):
			out = append(out, failure(fmt.Sprintf("Set --advertise of node %d to an address that clients can reach.", r.Node),
				"%s is a loopback address, which remote clients cannot use", r.Told))
		case first.Node != r.Node:
			out = append(out,
				failure("Give each node its own --advertise address.", "%s is also the address of node %d", r.Told, first.Node))
		case r.err != nil && r.Extra:
			out = append(out, warning(advice, "%s cannot be reached from here: %v", r.Told, r.err))
		case r.err != nil:
			out = append(out, failure(advice, "%s cannot be reached from here: %v", r.Told, r.err))
		case r.Secure:
			c := shown{where: "the certificate at " + r.Addr, chain: r.chain, names: []string{host}}
			out = append(out, c.judge(now)...)
		}
	}
	if out == nil {
		return fine("%d of %d advertised addresses are reachable from here", len(all), len(all))
	}
	return out
}
