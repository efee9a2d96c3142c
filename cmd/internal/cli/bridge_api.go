package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/machine"
	"sluice/core/hint"
	"sluice/core/tlsfile"
)

// bridgeTimeout is longer than the bridge's own limit for a request.
const bridgeTimeout = 30 * time.Second

// Bridge holds the flags of a command that calls the dashboard's API.
type Bridge struct {
	url, user, passwordFile, tokenFile, ca string

	base   *url.URL // set by the first request
	login  http.Header
	client *http.Client
}

// AddFlags defines the connection flags.
func (b *Bridge) AddFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&b.url, "bridge", "http://127.0.0.1:8090", "URL of the dashboard (SLUICE_BRIDGE, or the profile's)")
	f.StringVar(&b.user, "user", "", "user of the dashboard, if it has a login")
	f.StringVar(&b.passwordFile, "password-file", "", "file with the password of --user (default: ask for it)")
	f.StringVar(&b.tokenFile, "token-file", "",
		"file with an API token of the dashboard; an alternative to --user (SLUICE_BRIDGE_TOKEN_FILE)")
	f.StringVar(&b.ca, "tls-ca", "", "CA certificate of the dashboard; by default the system's CAs (SLUICE_BRIDGE_CA)")
	addProfileFlag(c)
}

// useDefaults fills the flags that were not given, from the environment and else from the profile. Credentials apply
// only to the URL that they come with, so that they are not sent to another bridge.
func (b *Bridge) useDefaults(c *cobra.Command) error {
	hasURL, hasProfile := c.Flags().Changed("bridge"), c.Flags().Changed("profile")
	if !hasURL && !hasProfile {
		b.ca = cmp.Or(b.ca, conf.Getenv("SLUICE_BRIDGE_CA", "tls-ca"))
		if b.user == "" {
			b.tokenFile = cmp.Or(b.tokenFile, conf.Getenv("SLUICE_BRIDGE_TOKEN_FILE", "token-file"))
		}
		url := conf.Getenv("SLUICE_BRIDGE", "bridge")
		b.url, hasURL = cmp.Or(url, b.url), url != ""
	}
	if hasURL && !hasProfile {
		return nil
	}
	p, _, err := selectProfile(namedProfile(c))
	switch {
	case err != nil:
		return err
	case hasURL: // both flags: the profile's site at another address
	case p.Bridge != "":
		b.url = p.Bridge
	case hasProfile: // the default address would be another site
		return Usagef(c, "the profile has no bridge address: add one to it, or specify --bridge")
	default:
		return nil
	}
	b.ca = cmp.Or(b.ca, p.TLS.CA)
	if b.user == "" && b.tokenFile == "" {
		b.user, b.tokenFile = p.BridgeLogin.User, p.BridgeLogin.TokenFile
	}
	if b.user == p.BridgeLogin.User {
		b.passwordFile = cmp.Or(b.passwordFile, p.BridgeLogin.PasswordFile)
	}
	return nil
}

// Open checks the flags and reads the credentials, once. Call it before a timeout starts, because it may prompt.
func (b *Bridge) Open(c *cobra.Command) (err error) {
	if b.client != nil {
		return nil
	}
	if err := b.useDefaults(c); err != nil {
		return err
	}
	if !strings.Contains(b.url, "://") {
		b.url = "http://" + b.url
	}
	if b.base, err = url.Parse(b.url); err != nil || b.base.Host == "" {
		return Usagef(c, "--bridge must be a URL, such as https://bridge.example.com:8090")
	}
	login, secret := &http.Request{Header: http.Header{}}, ""
	switch {
	case b.tokenFile != "" && b.user != "":
		return Usagef(c, "--token-file and --user cannot be combined")
	case b.tokenFile != "":
		secret, err = ReadPassword(c, b.tokenFile)
		login.Header.Set("Authorization", "Bearer "+strings.TrimSpace(secret))
	case b.user != "" && b.passwordFile != "":
		secret, err = ReadPassword(c, b.passwordFile)
		login.SetBasicAuth(b.user, secret)
	case b.user != "":
		secret, err = PromptPassword(c, "password of "+b.user)
		login.SetBasicAuth(b.user, secret)
	}
	if err != nil {
		return err
	}
	source, err := tlsfile.Open(tlsfile.Files{CA: b.ca}, nil)
	if err != nil {
		return err
	}
	b.login, b.client = login.Header, &http.Client{Transport: &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: source.Client(b.base.Hostname()), DisableKeepAlives: true,
		DialContext: machine.Dial,
	}}
	return nil
}

// BridgeError is a response whose status is not 200.
type BridgeError struct {
	Status  int
	Message string
}

func (e BridgeError) Error() string { return e.Message }

// Do sends a request to a path below api/v1, as a POST with a JSON body unless in is nil. The caller closes the
// response, which has status 200.
func (b *Bridge) Do(
	ctx context.Context, c *cobra.Command, path string, query url.Values, in any,
) (*http.Response, error) {
	if err := b.Open(c); err != nil {
		return nil, err
	}
	to := b.base.JoinPath("api/v1", path)
	to.RawQuery, to.Fragment = query.Encode(), ""
	method, header, body := http.MethodGet, b.login.Clone(), &bytes.Buffer{}
	if in != nil {
		method = http.MethodPost
		header.Set("Content-Type", "application/json")
		if err := json.NewEncoder(body).Encode(in); err != nil {
			return nil, fmt.Errorf("encode the request: %w", err)
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, to.String(), body)
	if err != nil {
		return nil, err
	}
	request.Header = header
	response, err := b.client.Do(request)
	if err != nil {
		return nil, hint.With(fmt.Errorf("connect to the bridge at %s: %w", to.Host, ShortNetworkError(err)),
			"give the dashboard's URL with --bridge, and for HTTPS its CA certificate with --tls-ca")
	}
	if response.StatusCode == http.StatusOK {
		return response, nil
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode == http.StatusUnauthorized {
		return nil, hint.With(BridgeError{response.StatusCode, "the dashboard requires a valid login"},
			"use --user and --password-file, or --token-file; `sluice profile` stores them")
	}
	var why struct{ Error string }
	_ = json.NewDecoder(io.LimitReader(response.Body, 64<<10)).Decode(&why) // the status has to do without it
	return nil, BridgeError{response.StatusCode, cmp.Or(why.Error, response.Status)}
}

// Get decodes the response of a route into out.
func (b *Bridge) Get(c *cobra.Command, path string, query url.Values, out any) error {
	return b.call(c, path, query, nil, out)
}

// Post sends a body to a route, and decodes the response into out.
func (b *Bridge) Post(c *cobra.Command, path string, in, out any) error {
	return b.call(c, path, nil, in, out)
}

func (b *Bridge) call(c *cobra.Command, path string, query url.Values, in, out any) error {
	if err := b.Open(c); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(c.Context(), bridgeTimeout, errors.New("the bridge did not respond in time"))
	defer cancel()
	response, err := b.Do(ctx, c, path, query, in)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if err := json.NewDecoder(response.Body).Decode(out); err != nil {
		return hint.With(fmt.Errorf("decode the response of %s: %w", b.base.Host, err),
			"give the dashboard's URL with --bridge")
	}
	return nil
}
