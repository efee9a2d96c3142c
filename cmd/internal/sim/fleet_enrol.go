package sim

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/cmd/internal/authority/issuer"
	"sluice/cmd/internal/cli/edge/local"
	"sluice/cmd/internal/gateway/identity"
	"sluice/core/enrol"
	"sluice/core/vfs"
)

// pastGrace is a time after which the nodes reject a certificate that was replaced.
const pastGrace = 2 * time.Minute

// administer reads or changes the ledger, as `sluice gateways` does.
func (s *sweep) administer(ctx context.Context, fn func(*issuer.Ledger) error) error {
	return retry(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		return s.ledger.Update(ctx, fn)
	})
}

func recordOf(l *issuer.Ledger, name string) (g issuer.Gateway) {
	all := l.Gateways()
	if i := slices.IndexFunc(all, func(g issuer.Gateway) bool { return g.Name == name }); i >= 0 {
		g = all[i]
	}
	return g
}

// approve waits for a request, and approves it.
func (s *sweep) approve(ctx context.Context, name string) error {
	code := ""
	return s.administer(ctx, func(l *issuer.Ledger) error {
		requests := recordOf(l, name).Requests
		switch {
		case len(requests) > 0:
			code = requests[0].Code
			return l.Approve(name, code, time.Now())
		case code == "":
			return errors.New("the gateway has not asked for approval")
		}
		return nil // the outcome of the approval was unknown, and the gateway has used it
	})
}

// newToken returns a token for one use.
func (h *remote) newToken(ctx context.Context, name string) (enrol.Token, error) {
	token := enrol.NewToken(h.s.root)
	return token, h.s.administer(ctx, func(l *issuer.Ledger) error {
		t := issuer.Token{Names: name, Hosts: []string{h.host.IP()}, Uses: 1, Expires: time.Now().Add(24 * time.Hour)}
		l.AddToken(t, token.Secret, time.Now())
		return nil
	})
}

// join runs `sluice-edge join`, and repeats it only if a fault has ended its process.
func (h *remote) join(ctx context.Context, token enrol.Token) error {
	for {
		if err := until(ctx, "the host to boot", func() bool { return !h.down }); err != nil {
			return err
		}
		var result error
		var exited <-chan struct{}
		h.command, exited = h.spawn(func() {
			node := pick(h.w, h.s.addresses(gatewaysPort)...)
			result = local.Join(ctx, h.fs(), h.base.Uplink, h.path(configFile), node, token)
			h.w.logf("join on %s: %v", h.name, result)
		})
		if err := until(ctx, "the end of the join", func() bool { return h.command.Dead }); err != nil {
			return err
		}
		select {
		case <-exited:
			return result
		default:
		}
	}
}

// commission joins a new host under a name, and waits until it forwards.
func (h *remote) commission(ctx context.Context, name string) error {
	token, err := h.newToken(ctx, name)
	if err == nil {
		err = h.join(ctx, token)
	}
	if err != nil {
		return err
	}
	h.enable()
	return errors.Join(h.confirmed(ctx, name), h.forwards(ctx))
}

// certificate returns nil unless the file has a certificate and its key.
func (h *remote) certificate(file string) *x509.Certificate {
	text := h.read(file)
	pair, _ := tls.X509KeyPair(text, text)
	return pair.Leaf
}

// confirmed waits until the core has recorded the gateway's certificate as the one in use.
func (h *remote) confirmed(ctx context.Context, name string) error {
	return h.s.administer(ctx, func(l *issuer.Ledger) error {
		g, c := recordOf(l, name), h.certificate(certificateFile)
		if c == nil || g.Current != g.Next || !g.Expires.Equal(c.NotAfter) || len(g.Requests) > 0 {
			return fmt.Errorf("the gateway's certificate is not the current one in %+v", g)
		}
		return nil
	})
}

// verifyCertificate checks that the gateway has a new certificate, and makes it and its device connect again.
func (h *remote) verifyCertificate(ctx context.Context, name string) error {
	if err := h.confirmed(ctx, name); err != nil {
		return err
	}
	if left := time.Until(h.certificate(certificateFile).NotAfter); left < certificateLifetime*3/4 {
		return fmt.Errorf("the certificate expires in %v", left)
	}
	h.s.skip(pastGrace)
	h.host.Break(1, false)
	return nil
}

// exchanges is what joining and renewal have in common.
type exchanges struct{}

func (exchanges) dialling() bool { return inside("identity.(*Identity).") }

// The phases of an exchange, by what the gateway has stored.
const (
	requestPhase = iota
	keyPhase
	certificatePhase
	installedPhase
)

// exchangePhase returns the phase of a gateway that began with the certificate file old.
func (h *remote) exchangePhase(old []byte) int {
	switch next := h.read(certificateFile + ".next"); {
	case !bytes.Equal(h.read(certificateFile), old):
		return installedPhase
	case bytes.Contains(next, []byte("CERTIFICATE")):
		return certificatePhase
	case next != nil:
		return keyPhase
	}
	return requestPhase
}

// joining joins a host with a token for one use, and starts the gateway.
type joining struct {
	exchanges
	h        *remote
	running  bool // a gateway without a core already buffers on the host
	replaces bool // another host has the name, so an approval is needed

	token  enrol.Token
	joined bool
}

func (*joining) phases() []string {
	return []string{"request", "key", "certificate", "configuration", "first start"}
}

func (j *joining) phase() int {
	if j.joined {
		return installedPhase + 1
	}
	return j.h.exchangePhase(nil)
}

func (j *joining) prepare(ctx context.Context) (err error) {
	h := j.h
	h.outage = pastGrace
	if j.replaces {
		old := h.s.newRemote()
		if err := errors.Join(old.commission(ctx, h.name), old.retire(ctx)); err != nil {
			return err
		}
	}
	if j.running {
		text := fmt.Sprintf("dataDir: %s\nallowAnonymous: true\nuplink: {core: []}\n", h.base.DataDir)
		check(errors.Join(h.fs().MkdirAll(h.dir), vfs.WriteFile(h.fs(), h.path(configFile), []byte(text))))
		h.enable()
		if err := until(ctx, "a backlog", func() bool { return len(h.acknowledged) > 1 }); err != nil {
			return err
		}
	}
	j.token, err = h.newToken(ctx, h.name)
	return err
}

func (j *joining) run(ctx context.Context) error {
	h := j.h
	err := h.join(ctx, j.token)
	if j.replaces {
		if refused, _ := errors.AsType[identity.RefusedError](err); !refused.Pending {
			return errors.Join(errors.New("a name in use must need approval"), err)
		}
		if err = h.s.approve(ctx, h.name); err == nil {
			err = h.join(ctx, j.token)
		}
	}
	if err != nil {
		return err
	}
	if j.joined = true; j.running {
		h.terminate()
	} else {
		h.enable()
	}
	return h.confirmed(ctx, h.name)
}

func (j *joining) verify(ctx context.Context, _ int) error {
	var tokens []issuer.Token
	if err := j.h.s.administer(ctx, func(l *issuer.Ledger) error { tokens = l.Tokens(); return nil }); err != nil {
		return err
	}
	if i := slices.IndexFunc(tokens, func(t issuer.Token) bool { return t.Used != 1 }); i >= 0 {
		return fmt.Errorf("a token was not used exactly once: %+v", tokens[i])
	}
	return j.h.verifyCertificate(ctx, j.h.name)
}

// renewing advances the clocks until a running gateway's certificate is due.
type renewing struct {
	exchanges
	h       *remote
	expired bool // so an approval is needed
	old     []byte
}

func (*renewing) phases() []string { return []string{"request", "key", "certificate", "installation"} }
func (r *renewing) phase() int     { return r.h.exchangePhase(r.old) }

func (r *renewing) prepare(ctx context.Context) error {
	err := r.h.commission(ctx, r.h.name)
	r.old, r.h.outage = r.h.read(certificateFile), pastGrace
	return err
}

func (r *renewing) run(ctx context.Context) error {
	h := r.h
	if h.s.skip(certificateLifetime / 2); r.expired {
		h.s.skip(certificateLifetime)
		if err := h.s.approve(ctx, h.name); err != nil {
			return err
		}
	}
	if err := until(ctx, "a new certificate", func() bool { return r.phase() == installedPhase }); err != nil {
		return err
	}
	time.Sleep(100 * time.Millisecond) // for the last sync
	return nil
}

func (r *renewing) verify(ctx context.Context, _ int) error {
	return r.h.verifyCertificate(ctx, r.h.name)
}
