package client

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"sluice/core/secret"
)

const (
	// tunnelTimeout includes the proxy's own name lookup and connection.
	tunnelTimeout = 30 * time.Second
	// proxyResponseBytes is far above the headers of any proxy.
	proxyResponseBytes = 64 << 10
)

// Proxy holds the settings of an HTTP proxy that supports CONNECT. The zero value is no proxy.
type Proxy struct {
	// [HTTP proxy](../devices/http-proxy.md) for all connections to the cluster, such as `http://proxy:3128`.
	URL string `yaml:"url"`
	// User name for Basic authentication with the proxy.
	User string `yaml:"user"`
	// Password for the proxy.
	Password string `yaml:"password"`
	// File that contains the proxy's password, as an alternative to `password`. It is read for each connection.
	PasswordFile string `yaml:"passwordFile"`
}

// Validate returns an error that begins with the name of the invalid field.
func (p Proxy) Validate() error {
	switch {
	case p == Proxy{}:
		return nil
	case p.Password != "" && p.PasswordFile != "":
		return errors.New("password: must not be set together with passwordFile")
	case (p.User == "") != (p.Password+p.PasswordFile == ""), strings.Contains(p.User, ":"):
		return errors.New("user: must be a name without a colon, set together with password or passwordFile")
	}
	_, err := p.address()
	return err
}

func (p Proxy) address() (string, error) {
	if strings.Contains(p.URL, "@") { // the value is not shown
		return "", errors.New("url: must not contain credentials: set user and passwordFile")
	}
	u, err := url.Parse(p.URL)
	if err != nil || u.Scheme != "http" || u.Hostname() == "" || strings.Trim(u.Path, "/")+u.RawQuery != "" {
		return "", fmt.Errorf("url: %q: must be http://HOST:PORT", p.URL)
	}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "80")), nil
}

// Over returns a function for [Dialer.Open] that tunnels through the proxy, which resolves the host names. It reaches
// the proxy with open, or with the operating system's network if that is nil. Without a proxy it returns open.
func (p Proxy) Over(
	open func(ctx context.Context, network, addr string) (net.Conn, error),
) func(ctx context.Context, network, addr string) (net.Conn, error) {
	if p == (Proxy{}) {
		return open
	}
	if open == nil {
		open = openTCP
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		proxy, err := p.address()
		if err != nil {
			return nil, err
		}
		conn, err := open(ctx, network, proxy)
		if err != nil {
			return nil, fmt.Errorf("connect to the proxy %s: %w", proxy, err)
		}
		ctx, cancel := context.WithTimeout(ctx, tunnelTimeout)
		defer cancel()
		stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
		if err = p.tunnel(conn, addr); !stop() {
			err = ctx.Err()
		}
		if err != nil {
			_ = conn.Close()
			// As a dial error, Kafka clients retry it and try other brokers.
			return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("%s through the proxy %s: %w", addr, proxy, err)}
		}
		return conn, nil // not wrapped, so that the Dialer can tune the socket
	}
}

// tunnel asks the proxy to connect to addr.
func (p Proxy) tunnel(conn net.Conn, addr string) (err error) {
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: addr}, Host: addr, Header: http.Header{}}
	request.Header.Set("User-Agent", "sluice")
	if p.PasswordFile != "" {
		if p.Password, err = secret.ReadFile(p.PasswordFile); err != nil {
			return fmt.Errorf("read the proxy's password: %w", err)
		}
	}
	if p.User != "" {
		request.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(p.User+":"+p.Password)))
	}
	if err := request.Write(conn); err != nil {
		return err
	}
	// The client speaks first in TLS and in Kafka's protocol, so the buffer takes nothing of the tunnel.
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, proxyResponseBytes)), request)
	if err != nil {
		return fmt.Errorf("read the response to CONNECT: %w", err)
	}
	switch code := response.StatusCode; {
	case code/100 == 2:
		return nil
	case code == http.StatusProxyAuthRequired, code == http.StatusUnauthorized:
		return fmt.Errorf("%.60q: check the proxy's user and password; it must accept Basic authentication", response.Status)
	case code == http.StatusForbidden:
		return fmt.Errorf("%.60q: the proxy must allow CONNECT to this host and port", response.Status)
	}
	return fmt.Errorf("%.60q: check that the proxy can reach this host and port", response.Status)
}
