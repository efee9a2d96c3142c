package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/valyala/fasthttp"

	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/machine"
	"sluice/core/hint"
	"sluice/core/rest"
)

const defaultHTTP = "127.0.0.1:9644"

// HTTPClient holds the flags of a command that calls a node's HTTP port.
type HTTPClient struct {
	Addrs   []string
	Timeout time.Duration
	TLSFlags
	// AllowPlain falls back to plain HTTP, for commands whose TLS flags also apply to other ports.
	AllowPlain bool
	// Anonymous marks requests without secrets. They use no profile, and accept any server certificate by default.
	Anonymous bool
	Login     Credentials

	header string // Authorization, once a node has required it
	once   sync.Once
	web    *fasthttp.Client
	config *tls.Config // nil for plain HTTP
	err    error
}

// AddFlags defines the connection flags.
func (d *HTTPClient) AddFlags(c *cobra.Command) {
	addresses := strings.Split(cmp.Or(fromEnvironment("http"), defaultHTTP), ",")
	c.Flags().StringSliceVar(&d.Addrs, "http", addresses, usageOf("http"))
	c.Flags().DurationVar(&d.Timeout, "timeout", defaultTimeout, "request timeout")
	d.TLSFlags.addFlags(c)
	d.Login.addFlags(c)
	if !d.Anonymous {
		addProfileFlag(c)
	}
}

// RejectedError is an error response of a node.
type RejectedError struct{ message string }

func (e RejectedError) Error() string { return e.message }

var (
	errUnauthenticated = hint.With(RejectedError{"authentication failed: the node requires valid credentials"},
		"use --sasl-user and --sasl-password-file, --tls-cert and --tls-key, or --sasl-token-file; "+
			"`sluice profile` stores them")
	errRequiresTLS = hint.With(RejectedError{"the node's HTTP port requires HTTPS"},
		"give the cluster's CA certificate with --tls-ca, or use --tls to trust the system's CAs")
	errPlainHTTP = hint.With(RejectedError{"the node's HTTP port does not use TLS"},
		"omit the --tls flags, or set tls.http in the node's configuration")
)

// newWebClient sets DialDualStack, without which fasthttp would not connect to IPv6 addresses.
func newWebClient(config *tls.Config) *fasthttp.Client {
	web := &fasthttp.Client{DialDualStack: true, TLSConfig: config}
	if dial := machine.Dial; dial != nil {
		web.Dial = func(addr string) (net.Conn, error) { return dial(context.Background(), "tcp", addr) }
	}
	return web
}

// open creates the client.
func (d *HTTPClient) open(c *cobra.Command) error {
	d.once.Do(func() {
		d.config, d.err = d.tlsConfig(c)
		d.web = newWebClient(d.config)
		if d.config == nil && d.Anonymous {
			d.web.TLSConfig = &tls.Config{InsecureSkipVerify: true}
		}
	})
	return d.err
}

// Call sends a request to the first node that can be reached, and decodes its response into out.
func (d *HTTPClient) Call(c *cobra.Command, method, path string, in, out any) error {
	_, err := d.CallFrom(c, 0, method, path, in, out)
	return err
}

// CallFrom is Call with the addresses from index first on. It also returns the index of the one that responded.
func (d *HTTPClient) CallFrom(c *cobra.Command, first int, method, path string, in, out any) (int, error) {
	for _, addr := range d.Addrs {
		if err := conf.CheckAddress("--http", addr); err != nil {
			return 0, Usage(c, err)
		}
	}
	if err := d.open(c); err != nil {
		return 0, err
	}
	var unreachable []error
	for i, addr := range d.Addrs[first:] {
		err := d.callNode(addr, method, path, in, out)
		if errors.Is(err, errUnauthenticated) && (d.Login.user != "" || d.Login.tokenFile != "") && d.header == "" {
			header, failed := d.Login.authorization(c)
			if failed != nil {
				return 0, failed
			}
			d.header = header
			err = d.callNode(addr, method, path, in, out)
		}
		var rejected RejectedError
		if err == nil || errors.As(err, &rejected) {
			return first + i, err
		}
		unreachable = append(unreachable, fmt.Errorf("connect to %s: %w", addr, ShortNetworkError(err)))
	}
	err := errors.Join(unreachable...)
	return 0, hint.With(err,
		cmp.Or(connectionHint(err), "check that a node is running there, or select another with --http or --profile"))
}

// callNode chooses between HTTP and HTTPS.
func (d *HTTPClient) callNode(addr, method, path string, in, out any) error {
	if d.config == nil {
		err := d.send("http://"+addr+path, method, in, out)
		if errors.Is(err, errRequiresTLS) && d.Anonymous {
			err = d.send("https://"+addr+path, method, in, out)
		}
		return err
	}
	err := d.send("https://"+addr+path, method, in, out)
	if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
		if d.AllowPlain {
			return d.send("http://"+addr+path, method, in, out)
		}
		return errPlainHTTP
	}
	return err
}

func (d *HTTPClient) send(url, method string, in, out any) error {
	req, resp := fasthttp.AcquireRequest(), fasthttp.AcquireResponse()
	defer fasthttp.ReleaseRequest(req)
	defer fasthttp.ReleaseResponse(resp)
	req.SetRequestURI(url)
	req.Header.SetMethod(method)
	if d.header != "" {
		req.Header.Set("Authorization", d.header)
	}
	if in != nil {
		body, err := json.Marshal(in)
		if err != nil {
			panic("BUG: encode request: " + err.Error())
		}
		req.Header.SetContentType("application/json")
		req.SetBody(body)
	}
	if err := d.web.DoTimeout(req, resp, d.Timeout); err != nil {
		return err
	}
	if resp.StatusCode() != http.StatusOK {
		return responseError(resp)
	}
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(resp.Body(), out); err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	return nil
}

// responseError returns the error of a response whose status is not 200.
func responseError(resp *fasthttp.Response) error {
	var body struct{ Error string }
	_ = json.Unmarshal(resp.Body(), &body)
	switch {
	case resp.StatusCode() == http.StatusUnauthorized:
		return errUnauthenticated
	case body.Error == rest.PlainOnTLS:
		return errRequiresTLS
	case body.Error == "" && resp.StatusCode() == http.StatusServiceUnavailable &&
		strings.HasPrefix(string(resp.Header.ContentType()), "text/plain"): // the bridge's /healthz
		return RejectedError{strings.TrimSpace(string(resp.Body()))}
	case body.Error == "":
		return RejectedError{fmt.Sprintf("HTTP status %d", resp.StatusCode())}
	}
	return RejectedError{body.Error}
}
