package main

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/valyala/fasthttp"

	"sluice/cmd/internal/conf"
	"sluice/core/rest"
)

const defaultHTTP = "127.0.0.1:9644"

// door has the flags of commands that ask a node's HTTP port.
type door struct {
	addrs   []string
	timeout time.Duration
	transport
	// plainToo: the flags for TLS are for other ports too, and this one may have none.
	plainToo bool
	// openly: nothing secret is asked or told, so a port that speaks TLS need not prove itself.
	openly bool
	login  login
	header string // of a login, once a node has wanted one

	once sync.Once
	web  *fasthttp.Client
	by   *tls.Config // nil: plain HTTP
	err  error
}

func (d *door) flags(c *cobra.Command) {
	from := defaultHTTP
	if env := os.Getenv("SLUICE_HTTP"); env != "" {
		from = env
	}
	c.Flags().StringSliceVar(&d.addrs, "http", strings.Split(from, ","), "HTTP ports of nodes, asked in turn until one answers, host:port,... (SLUICE_HTTP)")
	c.Flags().DurationVar(&d.timeout, "timeout", requestTimeout, "how long to wait for an answer")
	d.transport.flags(c)
	d.login.basicFlags(c)
}

// refusedError is an answer of a node that says no.
type refusedError struct{ message string }

func (e refusedError) Error() string { return e.message }

// Errors of nodes that want something else.
var (
	// errLoginNeeded is returned when a node serves only users, and nobody, or a wrong password, was named.
	errLoginNeeded = hint(refusedError{"the node wants the name and password of a user, a valid token, or a certificate"},
		"--sasl-user names one, and --sasl-password-file a file with the password; `sluice user add` makes users. Where the port speaks HTTPS, --tls-cert and --tls-key may do. "+
			"--sasl-token-file names a file with a token")
	// errSpeaksTLS is returned when a node's port speaks HTTPS and the command does not.
	errSpeaksTLS = hint(refusedError{"the node's HTTP port speaks HTTPS"}, "--tls-ca names the PEM file of who signs the node's certificate, --tls takes the system's authorities")
)

// open prepares the client. It asks IPv6 addresses as well as IPv4 ones; by itself fasthttp asks only these.
func (d *door) open(c *cobra.Command) error {
	d.once.Do(func() {
		d.by, d.err = d.secure(c)
		d.web = &fasthttp.Client{DialDualStack: true, TLSConfig: d.by}
		if d.by == nil && d.openly {
			d.web.TLSConfig = &tls.Config{InsecureSkipVerify: true}
		}
	})
	return d.err
}

// call asks the first node that answers. A node that cannot be reached is passed over.
func (d *door) call(c *cobra.Command, method, path string, in, out any) error {
	for _, addr := range d.addrs {
		if err := conf.CheckAddress("--http", addr); err != nil {
			return usage(c, err)
		}
	}
	if err := d.open(c); err != nil {
		return err
	}
	var unreachable []error
	for _, addr := range d.addrs {
		err := d.ask(addr, method, path, in, out)
		if errors.Is(err, errLoginNeeded) && (d.login.user != "" || d.login.tokenFile != "") && d.header == "" {
			header, failed := d.login.authorization(c)
			if failed != nil {
				return failed
			}
			d.header = header
			err = d.ask(addr, method, path, in, out)
		}
		var refused refusedError
		if err == nil || errors.As(err, &refused) {
			return err
		}
		unreachable = append(unreachable, fmt.Errorf("reach %s: %w", addr, shortNetworkError(err)))
	}
	return hint(errors.Join(unreachable...), "is a node running there? --http names the HTTP port of another")
}

// ask asks one node, by TLS where the flags say so, or else where nothing secret is told.
func (d *door) ask(addr, method, path string, in, out any) error {
	if d.by == nil {
		err := d.send("http://"+addr+path, method, in, out)
		if errors.Is(err, errSpeaksTLS) && d.openly {
			err = d.send("https://"+addr+path, method, in, out)
		}
		return err
	}
	err := d.send("https://"+addr+path, method, in, out)
	if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
		if d.plainToo {
			return d.send("http://"+addr+path, method, in, out)
		}
		return hint(refusedError{"the HTTP port of the node speaks no TLS"}, "leave --tls and --tls-… out; tls.http in the node's configuration gives it a certificate")
	}
	return err
}

func (d *door) send(url, method string, in, out any) error {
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
	if err := d.web.DoTimeout(req, resp, d.timeout); err != nil {
		return err
	}
	if resp.StatusCode() != http.StatusOK {
		return refusedBy(resp)
	}
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(resp.Body(), out); err != nil {
		return fmt.Errorf("read answer: %w", err)
	}
	return nil
}

// refusedBy is the error that an answer tells.
func refusedBy(resp *fasthttp.Response) error {
	var body struct{ Error string }
	_ = json.Unmarshal(resp.Body(), &body)
	switch {
	case resp.StatusCode() == http.StatusUnauthorized:
		return errLoginNeeded
	case body.Error == rest.PlainOnTLS:
		return errSpeaksTLS
	case body.Error == "":
		return refusedError{fmt.Sprintf("HTTP status %d", resp.StatusCode())}
	}
	return refusedError{body.Error}
}
