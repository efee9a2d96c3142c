package rest

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"
)

// Guard lets users in by name and password (RFC 7617), by a bearer token (RFC 6750), or by a certificate.
// /healthz and /livez are open to everybody.
type Guard struct {
	Open   []string    // further paths that are
	Needed func() bool // whether a login is needed now
	// Login returns who has that name and password.
	Login func(ctx context.Context, host, user, password string) (principal string, err error)
	// Token returns whom a bearer token names. Nil: tokens are not accepted.
	Token func(ctx context.Context, host, token string) (principal string, err error)
	// Identify returns the principal that a client's certificate names, "" for a client that has shown none. Nil: nobody is known by one.
	Identify func(tls.ConnectionState) (principal string, err error)
	// Accept returns why a password (bearer is false) or token is not accepted on a connection, whose state is nil
	// without TLS. Nil accepts both.
	Accept func(bearer bool, state *tls.ConnectionState) error
	// Allow returns why somebody may not see or change something; the principal is "" for who has not logged in. Its error chooses the HTTP status as that of a
	// Route does.
	Allow func(who Caller, action string, change bool) error
}

// Caller is who sends a request.
type Caller struct{ Principal, Host string }

func (g *Guard) isOpen(path string) bool {
	return g == nil || path == "/healthz" || path == "/livez" || slices.Contains(g.Open, path)
}

// requiresLogin reports whether a request for path has to authenticate now. The redirect at / never does.
func (g *Guard) requiresLogin(path string) bool { return path != "/" && !g.isOpen(path) && g.Needed() }

// admits tells whether a request may be served, and answers it otherwise.
func (g *Guard) admits(ctx *fasthttp.RequestCtx, path string) bool {
	if g.isOpen(path) {
		return true
	}
	who, ok := g.identifies(ctx)
	if !ok {
		return false
	}
	change := !ctx.IsGet() && !ctx.IsHead() || strings.HasPrefix(path, profilesPath)
	if err := g.Allow(who, string(ctx.Method())+" "+path, change); err != nil {
		failRoute(ctx, err)
		return false
	}
	return true
}

// identifies finds out who sends a request, and answers it when that fails.
func (g *Guard) identifies(ctx *fasthttp.RequestCtx) (who Caller, ok bool) {
	who.Host = ctx.RemoteIP().String()
	if g == nil {
		return who, true
	}
	var err error
	if who.Principal, err = g.logIn(ctx, who.Host); err != nil {
		refuseLogin(ctx, err.Error())
		return who, false
	}
	return who, true
}

// Errors of clients that are not let in.
var (
	// errNoLogin is returned when the client has to say who it is and does not.
	errNoLogin = errors.New("authentication required")
	// errWrongLogin is returned for a wrong password, and for a user that does not exist.
	errWrongLogin = errors.New("wrong user or password")
	// errWrongToken is returned for a token that is not valid, whatever the reason.
	errWrongToken = errors.New("invalid or expired token")
	// errNoUser is returned for a certificate that names no user.
	errNoUser = errors.New("no principal mapping rule matches the subject of the client certificate")
)

// logIn returns the principal of a request, or "" if it need not authenticate. A password or token overrides a
// certificate, as SASL does on a TLS listener.
func (g *Guard) logIn(ctx *fasthttp.RequestCtx, host string) (principal string, err error) {
	if state := ctx.TLSConnectionState(); state != nil && g.Identify != nil {
		if principal, err = g.Identify(*state); err != nil {
			return "", errNoUser
		}
	}
	if !g.Needed() {
		return principal, nil
	}
	work, cancel := context.WithTimeout(context.Background(), routeTimeout)
	defer cancel()
	header := ctx.Request.Header.Peek("Authorization")
	if scheme, token, _ := strings.Cut(string(header), " "); g.Token != nil && strings.EqualFold(scheme, "Bearer") {
		if err := g.accepts(true, ctx); err != nil {
			return "", err
		}
		if principal, err = g.Token(work, host, strings.TrimSpace(token)); err != nil {
			return "", errWrongToken
		}
		return principal, nil
	}
	user, password, ok := credentials(header)
	switch {
	case !ok && principal == "":
		return "", errNoLogin
	case !ok:
		return principal, nil
	}
	if err := g.accepts(false, ctx); err != nil {
		return "", err
	}
	if principal, err = g.Login(work, host, user, password); err != nil {
		return "", errWrongLogin
	}
	return principal, nil
}

func (g *Guard) accepts(bearer bool, ctx *fasthttp.RequestCtx) error {
	if g.Accept == nil {
		return nil
	}
	return g.Accept(bearer, ctx.TLSConnectionState())
}

func refuseLogin(ctx *fasthttp.RequestCtx, why string) {
	fail(ctx, fasthttp.StatusUnauthorized, why, "use your Kafka password (curl -u USER, --sasl-user) "+
		"or token (Authorization: Bearer, --sasl-token-file). "+
		"If the node sets tls.http.ca, a client certificate also works (curl --cert, --tls-cert)")
	ctx.Response.Header.Set("WWW-Authenticate", `Basic realm="sluice", charset="UTF-8"`)
}

// credentials reads the header of a login.
func credentials(header []byte) (user, password string, ok bool) {
	scheme, text, _ := bytes.Cut(header, []byte(" "))
	if !strings.EqualFold(string(scheme), "Basic") {
		return "", "", false
	}
	pair, err := base64.StdEncoding.DecodeString(string(bytes.TrimSpace(text)))
	if err != nil {
		return "", "", false
	}
	return strings.Cut(string(pair), ":")
}
