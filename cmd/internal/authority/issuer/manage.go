package issuer

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"sluice/core/enrol"
)

// This file has the operations of administrators.

const (
	// tokenKept is how long an expired token stays in the list.
	tokenKept = 30 * 24 * time.Hour
	// hostsMax keeps certificates small enough for devices.
	// Limit: Host names and addresses in a join token.
	hostsMax = 16

	namePlaceholder = "{name}"
)

// Validate checks the settings of a new token.
func (t Token) Validate() error {
	name, isPrefix := strings.CutSuffix(t.Names, "*")
	if isPrefix {
		name += "0"
	}
	if err := CheckName(name); err != nil {
		return fmt.Errorf("%q must be a name, or a prefix followed by *: %w", t.Names, err)
	}
	if t.Uses < 1 {
		return fmt.Errorf("--uses %d: must be at least 1", t.Uses)
	}
	if len(t.Hosts) > hostsMax {
		return fmt.Errorf("--hosts: must have at most %d entries", hostsMax)
	}
	if len(t.Features.FirmwareKeys) > 0 && len(t.Hosts) == 0 {
		return errors.New("--firmware-key requires --hosts: devices download firmware from the first of them")
	}
	for _, key := range slices.Concat(t.Features.FirmwareKeys, t.Features.ProgramKeys) {
		der, _ := base64.StdEncoding.DecodeString(key) // what is left does not parse
		parsed, _ := x509.ParsePKIXPublicKey(der)
		if _, ok := parsed.(ed25519.PublicKey); !ok {
			return fmt.Errorf("invalid key %.20q: use the public key that `sluice artifact key` prints", key)
		}
	}
	for _, host := range t.Hosts {
		if net.ParseIP(host) == nil && !validName.MatchString(strings.ReplaceAll(host, namePlaceholder, "a")) {
			return fmt.Errorf("--hosts %q: must be a host name or an IP address, without a port", host)
		}
	}
	return nil
}

func (t Token) matches(name string) bool {
	prefix, isPrefix := strings.CutSuffix(t.Names, "*")
	return name == t.Names || isPrefix && strings.HasPrefix(name, prefix)
}

// hostsOf returns the hosts of a gateway's certificates. A name that the gateway chose is no host unless the token says
// so: it could be that of a node.
func (t Token) hostsOf(name string) (hosts []string) {
	for _, host := range t.Hosts {
		hosts = append(hosts, strings.ReplaceAll(host, namePlaceholder, name))
	}
	if len(hosts) == 0 && t.Names == name {
		hosts = append(hosts, name)
	}
	return hosts
}

func (t Token) featuresOf(name string) enrol.Features {
	f := t.Features
	if len(f.FirmwareKeys) > 0 && len(t.Hosts) > 0 {
		f.Host = t.hostsOf(name)[0]
	}
	return f
}

// AddToken records a valid token, and removes those that expired long ago.
func (l *Ledger) AddToken(t Token, secret string, now time.Time) {
	for _, old := range l.Tokens() {
		if now.Sub(old.Expires) > tokenKept {
			l.changes[tokenKey(old.ID)] = nil
		}
	}
	t.ID, t.Digest = TokenID(secret), digest([]byte(secret))
	if _, exists := l.token(t.ID); !exists { // an attempt with an unknown outcome may have added it
		l.putToken(t)
	}
}

// RevokeToken keeps further gateways from joining with a token.
func (l *Ledger) RevokeToken(id string) error {
	t, ok := l.token(id)
	if !ok {
		return fmt.Errorf("no join token has the id %.16q: `sluice gateways tokens` lists them", id)
	}
	t.Revoked = true
	l.putToken(t)
	return nil
}

// Tokens returns the tokens without their digests, by expiry.
func (l *Ledger) Tokens() []Token {
	list := []Token{}
	for _, e := range l.entries.All() {
		if e.Token.Digest = ""; e.Token.ID != "" {
			list = append(list, e.Token)
		}
	}
	slices.SortFunc(list, func(a, b Token) int { return a.Expires.Compare(b.Expires) })
	return list
}

// Gateways returns the gateways by name.
func (l *Ledger) Gateways() []Gateway {
	list := []Gateway{}
	for _, e := range l.entries.All() {
		if e.Gateway.Name != "" {
			list = append(list, e.Gateway)
		}
	}
	slices.SortFunc(list, func(a, b Gateway) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// Revoke rejects all certificates of a name. With force, the ledger need not have the name.
func (l *Ledger) Revoke(name string, force bool) error {
	g, known := l.gateway(name)
	if !force && (!known || g.Current == "" && g.Next == "" && !g.Revoked) {
		return fmt.Errorf("no gateway named %q has joined with a token: `sluice gateways certificates` lists them. "+
			"Use --force if a restore has lost it, or `sluice init --revoke` for a certificate from that command", name)
	}
	if !known {
		g.Name = name
	}
	g.Revoked, g.Requests = true, nil
	l.putGateway(g)
	return nil
}

// Approve lets the host of a request take over a name, when it next asks.
func (l *Ledger) Approve(name, code string, now time.Time) error {
	g, _ := l.gateway(name)
	if !l.approve(g, now, func(r Request) bool { return r.Code == code }) {
		return fmt.Errorf("the gateway %q has no request with the code %q: `sluice gateways certificates` lists them",
			name, code)
	}
	return nil
}

// ApproveExpired approves the requests of gateways that still hold their names, and returns these.
func (l *Ledger) ApproveExpired(now time.Time) []string {
	names := []string{}
	for _, g := range l.Gateways() {
		if l.approve(g, now, func(r Request) bool { return r.Reason == reasonExpired }) {
			names = append(names, g.Name)
		}
	}
	return names
}

// approve approves the newest request that matches, and withdraws any other approval.
func (l *Ledger) approve(g Gateway, now time.Time, match func(Request) bool) (found bool) {
	g.Requests = g.Pending(now)
	for i, r := range slices.Backward(g.Requests) {
		if g.Requests[i].Approved = !found && match(r); g.Requests[i].Approved {
			g.Requests[i].Time, found = now, true
		}
	}
	if found {
		l.putGateway(g)
	}
	return found
}
