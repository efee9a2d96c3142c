package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"sluice/bridge/internal/access/grant"
	"sluice/core/origin"
	"sluice/core/secret"
	"sluice/core/tlsfile"
)

// providerTimeout limits one request to the identity provider.
const providerTimeout = 10 * time.Second

// OIDC configures the login with OpenID Connect.
type OIDC struct {
	// Issuer URL of the identity provider for [single sign-on](../operate/single-sign-on.md). If empty, it is off.
	Issuer string `yaml:"issuer"`
	// Public URL of the dashboard. The redirect URI is this URL followed by `api/v1/sso/callback`.
	URL string `yaml:"url"`
	// Client id of the dashboard at the provider.
	ClientID string `yaml:"clientId"`
	// File that contains the client secret. If empty, the dashboard is a public client.
	ClientSecretFile string `yaml:"clientSecretFile"`
	// CA certificate (PEM) for the provider. If empty, the system's CAs.
	CA string `yaml:"ca"`
	// Scopes to request besides `openid`, separated by spaces. If empty, those of `email`, `profile` and `groups`
	// that the provider supports, and `offline_access` if the provider issues no refresh token without it.
	Scope string `yaml:"scope"`
	// Claim with the user's name. Users must not be able to choose its value. If empty, `email`.
	UserClaim string `yaml:"userClaim"`
	// Claim with the user's groups, such as `realm_access.roles`. If empty, `groups`.
	GroupsClaim string `yaml:"groupsClaim"`
}

// Validate returns an error that names the invalid setting.
func (c *OIDC) Validate() error {
	if *c == (OIDC{}) {
		return nil
	}
	if c.ClientID == "" {
		return errors.New("dashboard.login.oidc.clientId: is required")
	}
	for _, setting := range [][2]string{{"issuer", c.Issuer}, {"url", c.URL}} {
		u, err := url.Parse(setting[1])
		if err != nil || u.Host == "" || u.RawQuery+u.Fragment != "" || u.Scheme != "https" &&
			(u.Scheme != "http" || !origin.IsLoopback(net.JoinHostPort(u.Hostname(), "0"))) {
			return fmt.Errorf("dashboard.login.oidc.%s: %q: must be an https URL without a query, or an http URL "+
				"on loopback", setting[0], setting[1])
		}
	}
	return nil
}

// errRejected is the provider's verdict that a user has no access, unlike a failure to reach the provider.
var errRejected = errors.New("the identity provider does not confirm the user")

// provider is the client of an identity provider.
type provider struct {
	OIDC
	web *http.Client
	// needsOffline is set once a login without offline_access has got no refresh token. Keycloak's offline tokens
	// outlive a logout and need a role, but Entra ID and Okta issue no other refresh tokens.
	needsOffline atomic.Bool

	mu    sync.Mutex
	found *discovery
}

type discovery struct {
	*oidc.Provider
	metadata struct {
		Scopes      []string `json:"scopes_supported"`
		AuthMethods []string `json:"token_endpoint_auth_methods_supported"`
		Logout      string   `json:"end_session_endpoint"`
	}
}

func newProvider(c OIDC) (*provider, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if c.CA != "" {
		source, err := tlsfile.Open(tlsfile.Files{CA: c.CA}, nil)
		if err != nil {
			return nil, fmt.Errorf("dashboard.login.oidc.ca: %w", err)
		}
		transport.TLSClientConfig = source.Client("")
	}
	c.URL = strings.TrimSuffix(c.URL, "/") + "/"
	c.UserClaim, c.GroupsClaim = cmp.Or(c.UserClaim, "email"), cmp.Or(c.GroupsClaim, "groups")
	p := &provider{OIDC: c, web: &http.Client{Transport: transport, Timeout: providerTimeout}}
	_, err := p.clientSecret()
	return p, err
}

// clientSecret reads the file each time, so that a new secret needs no restart.
func (p *provider) clientSecret() (string, error) {
	if p.ClientSecretFile == "" {
		return "", nil
	}
	text, err := secret.ReadFile(p.ClientSecretFile)
	if err != nil {
		return "", fmt.Errorf("dashboard.login.oidc.clientSecretFile: %w", err)
	}
	return text, nil
}

func (p *provider) discovered() *discovery {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.found
}

// discover reads the provider's metadata when it is first needed, so that the bridge starts without the provider.
func (p *provider) discover(ctx context.Context) (d *discovery, err error) {
	if d = p.discovered(); d != nil {
		return d, nil
	}
	d = &discovery{}
	if d.Provider, err = oidc.NewProvider(oidc.ClientContext(ctx, p.web), p.Issuer); err == nil {
		err = d.Claims(&d.metadata)
	}
	if err != nil {
		return nil, fmt.Errorf("read the metadata of dashboard.login.oidc.issuer: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.found = d
	return d, nil
}

func (p *provider) config(ctx context.Context) (*oauth2.Config, error) {
	d, err := p.discover(ctx)
	if err != nil {
		return nil, err
	}
	c := &oauth2.Config{ClientID: p.ClientID, Endpoint: d.Endpoint(), RedirectURL: p.URL + "api/v1/sso/callback"}
	if c.Scopes = strings.Fields(p.Scope); p.Scope == "" {
		c.Scopes = slices.DeleteFunc([]string{"email", "profile", "groups"}, func(s string) bool {
			return !slices.Contains(d.metadata.Scopes, s) && s != "email"
		})
	}
	if !slices.Contains(c.Scopes, oidc.ScopeOpenID) {
		c.Scopes = slices.Insert(c.Scopes, 0, oidc.ScopeOpenID)
	}
	c.ClientSecret, err = p.clientSecret()
	// The library's own detection would repeat a rejected request, and report the error of the wrong method.
	c.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	if m := d.metadata.AuthMethods; c.ClientSecret != "" && (m == nil || slices.Contains(m, "client_secret_basic")) {
		c.Endpoint.AuthStyle = oauth2.AuthStyleInHeader
	}
	return c, err
}

// identity is what the provider has issued for a user.
type identity struct {
	token    *oauth2.Token
	idToken  string
	subject  string
	nonce    string
	idClaims map[string]any

	name   string
	groups []string
	// overage is set if the provider has left out the groups because they are too many, as Entra ID does above 200.
	overage bool
}

// nonceOf ties an ID token to a login, and records whether that has asked for offline access.
func nonceOf(verifier string, offline bool) string {
	return digest(verifier, fmt.Sprint("nonce ", offline))
}

// loginURL returns the URL of the provider's login.
func (p *provider) loginURL(ctx context.Context, state, verifier string) (string, error) {
	c, err := p.config(ctx)
	if err != nil {
		return "", err
	}
	offline := p.needsOffline.Load()
	if offline {
		c.Scopes = append(c.Scopes, oidc.ScopeOfflineAccess)
	}
	return c.AuthCodeURL(state, oauth2.S256ChallengeOption(verifier), oidc.Nonce(nonceOf(verifier, offline))), nil
}

// exchange redeems an authorization code.
func (p *provider) exchange(ctx context.Context, code, verifier string) (*identity, error) {
	ctx = oidc.ClientContext(ctx, p.web)
	c, err := p.config(ctx)
	if err != nil {
		return nil, err
	}
	token, err := c.Exchange(ctx, code, oauth2.VerifierOption(verifier))
	if err != nil {
		return nil, tokenError(err)
	}
	who := &identity{}
	if err := p.takeToken(ctx, who, token); err != nil {
		return nil, err
	}
	offline := who.nonce == nonceOf(verifier, true)
	if !offline && who.nonce != nonceOf(verifier, false) {
		return nil, errors.New("the provider has returned no ID token, or one for another login")
	}
	offered := p.Scope == "" && slices.Contains(p.discovered().metadata.Scopes, oidc.ScopeOfflineAccess)
	if token.RefreshToken == "" && offered && !offline {
		p.needsOffline.Store(true)
		return nil, grant.ErrBeginAgain
	}
	return who, p.describe(ctx, who)
}

// refresh asks the provider whether a user still has access, and in which groups.
func (p *provider) refresh(ctx context.Context, who *identity) error {
	ctx = oidc.ClientContext(ctx, p.web)
	c, err := p.config(ctx)
	if err != nil {
		return err
	}
	if who.token.RefreshToken != "" {
		token, err := c.TokenSource(ctx, &oauth2.Token{RefreshToken: who.token.RefreshToken}).Token()
		if err != nil {
			return tokenError(err)
		}
		if err := p.takeToken(ctx, who, token); err != nil {
			return err
		}
	} else if !who.token.Valid() {
		return fmt.Errorf("%w: its access token has expired", errRejected)
	}
	return p.describe(ctx, who)
}

// tokenError omits the response's body, which may repeat a secret.
func tokenError(err error) error {
	e, ok := errors.AsType[*oauth2.RetrieveError](err)
	switch {
	case !ok:
		return fmt.Errorf("request a token: %w", err)
	case isRefusal(e):
		return fmt.Errorf("%w: %s %.50s %.200s", errRejected, e.Response.Status, e.ErrorCode, e.ErrorDescription)
	}
	return fmt.Errorf("request a token: %s %.50s %.200s", e.Response.Status, e.ErrorCode, e.ErrorDescription)
}

// isRefusal takes every response for a verdict, unless it says that the provider is down or overloaded. Providers
// invent their own error codes.
func isRefusal(e *oauth2.RetrieveError) bool {
	switch status := e.Response.StatusCode; {
	case status >= http.StatusInternalServerError, status == http.StatusTooManyRequests,
		e.ErrorCode == "temporarily_unavailable", e.ErrorCode == "server_error":
		return false
	case e.ErrorCode == "": // it may come from a proxy that has lost the provider
		return status == http.StatusBadRequest || status == http.StatusUnauthorized || status == http.StatusForbidden
	}
	return true
}

// takeToken verifies the ID token of a response. That of a refresh need not have one.
func (p *provider) takeToken(ctx context.Context, who *identity, token *oauth2.Token) error {
	who.token = token
	raw, _ := token.Extra("id_token").(string)
	if raw == "" {
		return nil
	}
	id, err := p.discovered().Verifier(&oidc.Config{ClientID: p.ClientID}).Verify(ctx, raw)
	if err != nil {
		return fmt.Errorf("verify the ID token: %w", err)
	} else if who.idToken != "" && id.Subject != who.subject {
		return fmt.Errorf("%w: its ID token is for another user", errRejected)
	}
	who.idToken, who.subject, who.nonce, who.idClaims = raw, id.Subject, id.Nonce, map[string]any{}
	return id.Claims(&who.idClaims)
}

// userInfo returns the claims of the provider's UserInfo endpoint, if it has one.
func (p *provider) userInfo(ctx context.Context, who *identity) (map[string]any, error) {
	d, claims := p.discovered(), map[string]any{}
	if d.UserInfoEndpoint() == "" {
		return claims, nil
	}
	info, err := d.UserInfo(ctx, oauth2.StaticTokenSource(who.token))
	switch {
	case err == nil && info.Subject == who.subject:
		return claims, info.Claims(&claims)
	case err == nil:
		return nil, fmt.Errorf("%w: its user info is for another user", errRejected)
	case strings.HasPrefix(err.Error(), "401"), strings.HasPrefix(err.Error(), "403"): // the library has no error type
		return nil, fmt.Errorf("%w: it rejects the access token", errRejected)
	}
	return nil, fmt.Errorf("read the user info: %.300w", err)
}

// describe sets the name and the groups. Some providers put them into the ID token, and others into the user info.
func (p *provider) describe(ctx context.Context, who *identity) error {
	claims, err := p.userInfo(ctx, who)
	if err != nil {
		return err
	}
	// A claim that leaves the user info must not come back from an older ID token.
	maps.DeleteFunc(who.idClaims, func(name string, _ any) bool { return claims[name] != nil })
	maps.Copy(claims, who.idClaims)
	names := texts(claims, p.UserClaim)
	switch {
	case len(names) != 1 || strings.TrimSpace(names[0]) != names[0]:
		return fmt.Errorf("%w: there is no name in the claim %q: set dashboard.login.oidc.userClaim to one of %s",
			errRejected, p.UserClaim, slices.Sorted(maps.Keys(claims)))
	case p.UserClaim == "email" && fmt.Sprint(claims["email_verified"]) == "false":
		return fmt.Errorf("%w: the e-mail address %q is not verified", errRejected, names[0])
	case who.name != "" && who.name != foldAddress(names[0]):
		return fmt.Errorf("%w: the user has another name", errRejected)
	}
	who.name, who.groups = foldAddress(names[0]), texts(claims, p.GroupsClaim)
	slices.Sort(who.groups)
	elsewhere, _ := claims["_claim_names"].(map[string]any)
	who.overage = who.groups == nil && (elsewhere[p.GroupsClaim] != nil || claims["hasgroups"] == true)
	return nil
}

// texts returns the strings of a claim, whose name may be a path with dots.
func texts(claims map[string]any, name string) (all []string) {
	value, ok := claims[name]
	if first, rest, nested := strings.Cut(name, "."); !ok && nested {
		inner, _ := claims[first].(map[string]any)
		return texts(inner, rest)
	}
	list, ok := value.([]any)
	if !ok {
		list = []any{value}
	}
	for _, item := range list {
		if text, _ := item.(string); text != "" {
			all = append(all, text)
		}
	}
	return all
}

// logoutURL returns "" if the provider has no logout.
func (p *provider) logoutURL(who *identity) string {
	u, err := url.Parse(p.discovered().metadata.Logout)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" {
		return ""
	}
	q := u.Query()
	q.Set("id_token_hint", who.idToken)
	q.Set("client_id", p.ClientID)
	q.Set("post_logout_redirect_uri", p.URL)
	u.RawQuery = q.Encode()
	return u.String()
}
