package issuer

import (
	"cmp"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/core/enrol"
)

const (
	// graceMax lets handshakes that began with the previous certificate finish, and the gateway install the new one.
	graceMax = time.Minute
	// requestRefresh is how often a repeated request is written again, so that it does not lapse.
	requestRefresh = 24 * time.Hour
)

// decision is one attempt to decide on a request. It has no clock and changes only its ledger.
type decision struct {
	enrol.Request
	ledger   *Ledger
	now      time.Time
	lifetime time.Duration
	ca       *tls.Certificate
	address  string
	chain    []*x509.Certificate      // that the gateway presented; it has the key, but nothing else is verified
	csr      *x509.CertificateRequest // nil if there is none

	usable   func([]*x509.Certificate) error // reports whether the listener accepts a chain, regardless of the ledger
	listed   func(*x509.Certificate) bool    // reports whether a CRL has the certificate itself
	reported func(name string) (bool, error) // reports whether a gateway of the name has sent reports

	event string // what it has changed, for the audit log
}

func rejected(format string, args ...any) enrol.Response {
	return enrol.Response{Outcome: enrol.Rejected, Reason: fmt.Sprintf(format, args...)}
}

func (d *decision) decide() (enrol.Response, error) {
	if d.Secret != "" {
		d.Machine = "" // a name is bound to a host when the gateway first runs, which may be as another user
		return d.join()
	}
	if len(d.chain) == 0 || !validName.MatchString(d.Machine) || len(d.Machine) > nameMax {
		return rejected("the request has neither a token, nor a certificate and a host id"), nil
	}
	d.Name = d.chain[0].Subject.CommonName
	return d.renew()
}

func (d *decision) join() (enrol.Response, error) {
	t, ok := d.ledger.token(TokenID(d.Secret))
	if !ok || subtle.ConstantTimeCompare([]byte(t.Digest), []byte(digest([]byte(d.Secret)))) != 1 {
		return rejected("the cluster has no such token: create one with `sluice gateways token`"), nil
	}
	if !strings.HasSuffix(t.Names, "*") {
		d.HostName = t.Names
	}
	d.Name = cmp.Or(d.Name, d.HostName)
	if err := CheckName(d.Name); err != nil {
		return rejected("%v", err), nil
	}
	g, known := d.ledger.gateway(d.Name)
	switch {
	case !t.matches(d.Name):
		return rejected("the token is for the name %s, not for %s", t.Names, d.Name), nil
	case known && g.Name != d.Name:
		return rejected("the name %s is too similar to that of the gateway %s: choose another", d.Name, g.Name), nil
	case d.holds(&g):
		return enrol.Response{Outcome: enrol.Current, Features: t.featuresOf(g.Name)}, nil
	case d.repeats(&g):
		return d.issue(&g, "issued again")
	case t.Revoked:
		return rejected("the token %s is revoked: create another with `sluice gateways token`", t.ID), nil
	}
	if d.approved(&g) {
		return d.admitWith(t, &g)
	}
	switch {
	case d.now.After(t.Expires):
		return rejected("the token %s expired at %s: create another with `sluice gateways token`",
			t.ID, t.Expires.UTC().Format(time.RFC3339)), nil
	case t.Used >= t.Uses:
		return rejected("the token %s is used up: create another with `sluice gateways token`", t.ID), nil
	case d.csr == nil:
		return enrol.Response{Outcome: enrol.NeedKey}, nil
	}
	g.Name = d.Name
	inUse := g.Revoked || g.Latest > 0
	if !inUse && t.Names != d.Name { // a gateway with a certificate from `sluice init` may have the name
		var err error
		if inUse, err = d.reported(d.Name); err != nil {
			return enrol.Response{}, err
		}
	}
	if inUse {
		return d.ask(&g, reasonNameInUse), nil
	}
	return d.admitWith(t, &g)
}

func (d *decision) admitWith(t Token, g *Gateway) (enrol.Response, error) {
	t.Used++
	d.ledger.putToken(t)
	g.Token, g.Hosts = t.ID, t.hostsOf(g.Name)
	return d.admit(g, "joined with the token "+t.ID)
}

func (d *decision) renew() (enrol.Response, error) {
	c := d.chain[0]
	g, known := d.ledger.gateway(d.Name)
	switch {
	case d.repeats(&g):
		return d.issue(&g, "issued again")
	case !d.authentic(&g):
		return rejected("the cluster does not know the certificate: run `sluice-edge join` with a new token"), nil
	case g.Revoked || stampOf(c) < g.RevokedBelow || d.listed(c):
		return rejected("the gateway %s is revoked", d.Name), nil
	case !known || g.Latest == 0: // a restore or rollback has lost its record
		g.Name, g.Hosts = d.Name, hostsIn(c)
	}
	switch reason := d.obstacle(&g); {
	case reason != "" && d.csr == nil:
		return enrol.Response{Outcome: enrol.NeedKey}, nil
	case reason != "" && d.approved(&g):
		return d.admit(&g, "approved ("+reason+")")
	case reason != "":
		return d.ask(&g, reason), nil
	}
	d.confirm(&g)
	renewIn := c.NotBefore.Add(c.NotAfter.Sub(c.NotBefore) / 2).Sub(d.now)
	switch {
	case renewIn > 0 && d.usable(d.chain) == nil:
		return enrol.Response{Outcome: enrol.Current, RenewIn: renewIn}, nil
	case d.csr == nil:
		return enrol.Response{Outcome: enrol.NeedKey}, nil
	}
	return d.issue(&g, "renewed")
}

// authentic reports whether the cluster issued the presented certificate for this name, with the present gateway CA or
// an earlier one.
func (d *decision) authentic(g *Gateway) bool {
	if len(d.chain) == 0 || d.chain[0].Subject.CommonName != d.Name || g.Name != "" && g.Name != d.Name {
		return false
	}
	if c := digest(d.chain[0].Raw); c == g.Current || c == g.Next {
		return true
	}
	return !d.listed(d.ca.Leaf) && d.chain[0].CheckSignatureFrom(d.ca.Leaf) == nil
}

// holds reports whether the gateway can already connect with its certificate.
func (d *decision) holds(g *Gateway) bool {
	return d.authentic(g) && g.denies(d.chain[0], d.now) == "" && d.usable(d.chain) == nil
}

// obstacle returns why the holder of an authentic certificate needs approval, or "".
func (d *decision) obstacle(g *Gateway) string {
	switch c := d.chain[0]; {
	case stampOf(c) < g.Floor:
		return reasonSuperseded
	case g.Machine != "" && g.Machine != d.Machine:
		return reasonOtherHost
	case d.now.After(c.NotAfter):
		return reasonExpired
	}
	return ""
}

// confirm records that the presented certificate is in use on this host.
func (d *decision) confirm(g *Gateway) {
	c := d.chain[0]
	current, stamp := digest(c.Raw), stampOf(c)
	if g.Current == current && g.Machine == d.Machine {
		return
	}
	g.GraceFloor, g.GraceUntil = g.Floor, d.now.Add(min(graceMax, c.NotAfter.Sub(c.NotBefore)/4))
	g.Current, g.Machine, g.Expires, g.Floor, g.Latest = current, d.Machine, c.NotAfter, stamp, max(g.Latest, stamp)
	d.ledger.putGateway(*g)
}

// repeats reports whether the request was already granted, and its response lost.
func (d *decision) repeats(g *Gateway) bool {
	return d.csr != nil && g.Name == d.Name && g.Current == "" && !g.Revoked && g.Machine == d.Machine &&
		g.NextKey == digest(d.csr.RawSubjectPublicKeyInfo) && d.now.Before(g.Expires)
}

func (d *decision) code() string {
	return digest(slices.Concat(d.csr.RawSubjectPublicKeyInfo, []byte(d.Machine)))[:16]
}

func (d *decision) approved(g *Gateway) bool {
	return d.csr != nil &&
		slices.ContainsFunc(g.Pending(d.now), func(r Request) bool { return r.Approved && r.Code == d.code() })
}

// ask files a request for approval, unless it is on file.
func (d *decision) ask(g *Gateway, reason string) enrol.Response {
	ours := Request{Code: d.code(), Reason: reason, Address: d.address, Time: d.now}
	requests := g.Pending(d.now)
	i := slices.IndexFunc(requests, func(r Request) bool { return r.Code == ours.Code })
	if i < 0 || requests[i].Reason != reason || d.now.Sub(requests[i].Time) > requestRefresh {
		if i < 0 && len(requests) >= requestsMax {
			i = slices.IndexFunc(requests, func(r Request) bool { return !r.Approved })
		}
		if i >= 0 {
			requests = slices.Delete(requests, i, i+1)
		}
		g.Requests, d.event = append(requests, ours), "requested approval ("+reason+") with the code "+ours.Code
		d.ledger.putGateway(*g)
	}
	return enrol.Response{Outcome: enrol.Pending, Reason: fmt.Sprintf(
		"approval is required (%s): sluice gateways approve %s %s", reason, g.Name, ours.Code)}
}

// admit gives the name to the requester, and locks out every earlier certificate at once.
func (d *decision) admit(g *Gateway, event string) (enrol.Response, error) {
	g.Floor = d.nextStamp(g)
	if g.Revoked {
		g.RevokedBelow = g.Floor
	}
	g.Current, g.Machine, g.Revoked, g.Requests, g.GraceUntil = "", d.Machine, false, nil, time.Time{}
	return d.issue(g, event)
}

func (d *decision) nextStamp(g *Gateway) int64 { return max(d.now.UnixMilli(), g.Latest+1) }

func (d *decision) issue(g *Gateway, event string) (enrol.Response, error) {
	g.Latest = d.nextStamp(g)
	chain, err := sign(d.ca, g, d.csr.PublicKey, d.now, d.lifetime)
	if err != nil {
		return enrol.Response{}, err
	}
	if err := d.usable(chain); err != nil {
		return enrol.Response{}, fmt.Errorf("the node would reject certificates of its own enrolment.cert: %w", err)
	}
	g.Next, g.NextKey = digest(chain[0].Raw), digest(d.csr.RawSubjectPublicKeyInfo)
	if g.Current == "" {
		g.Expires = chain[0].NotAfter
	}
	d.ledger.putGateway(*g)
	d.event = fmt.Sprintf("%s; serial number %X, until %s", event, chain[0].SerialNumber,
		chain[0].NotAfter.Format(time.RFC3339))
	return enrol.Response{Outcome: enrol.Issued, Chain: [][]byte{chain[0].Raw, chain[1].Raw}}, nil
}
