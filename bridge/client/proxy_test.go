package client

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
)

// fakeProxy sends a response to CONNECT, and then echoes what it receives.
func fakeProxy(response string, seen *http.Request) func(context.Context, string, string) (net.Conn, error) {
	return func(_ context.Context, _, addr string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		go func() {
			if request, err := http.ReadRequest(bufio.NewReader(theirs)); err == nil {
				*seen = *request
				seen.RemoteAddr = addr
				_, _ = io.WriteString(theirs, response)
				_, _ = io.Copy(theirs, theirs)
			}
		}()
		return ours, nil
	}
}

func TestProxyTunnels(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("open sesame\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var seen http.Request
	p := Proxy{URL: "http://proxy.example:3128/", User: "Aladdin", PasswordFile: file}
	d := Dialer{Open: p.Over(fakeProxy("HTTP/1.0 200 Connection established\r\nProxy-agent: x\r\n\r\n", &seen))}
	conn, err := d.Dial(t.Context(), "tcp", "[2001:db8::1]:9092")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	got := []string{seen.RemoteAddr, seen.Method, seen.RequestURI, seen.Header.Get("Proxy-Authorization")}
	want := "proxy.example:3128 CONNECT [2001:db8::1]:9092 Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ=="
	if strings.Join(got, " ") != want {
		t.Errorf("the proxy received %q, want %s", got, want)
	}
	echo := make([]byte, 4)
	if _, err := conn.Write([]byte("ping")); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(conn, echo); err != nil || string(echo) != "ping" {
		t.Errorf("the tunnel returned %q, %v", echo, err)
	}
}

func TestProxyErrorsNameTheFix(t *testing.T) {
	for response, want := range map[string]string{
		"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n": "check the proxy's user and password",
		"HTTP/1.1 403 Access violation\r\n\r\n":              "must allow CONNECT to this host and port",
		"HTTP/1.1 503 Unavailable\r\n\r\n":                   "can reach this host and port",
		"SSH-2.0-OpenSSH\r\n":                                "read the response to CONNECT",
		"HTTP/1.1 200 OK\r\n":                                "deadline exceeded",
	} {
		synctest.Test(t, func(t *testing.T) {
			_, err := Proxy{URL: "http://proxy"}.Over(fakeProxy(response, new(http.Request)))(t.Context(), "tcp", "core:9092")
			if err == nil || !strings.Contains(err.Error(), want) ||
				!strings.Contains(err.Error(), "core:9092 through the proxy proxy:80") {
				t.Errorf("%q: got %v, want %q", response, err, want)
			}
		})
	}
}

func TestProxyValidate(t *testing.T) {
	for p, want := range map[Proxy]string{
		{URL: "proxy:3128"}:                "must be http://HOST:PORT",
		{URL: "socks5://proxy"}:            "must be http://HOST:PORT",
		{URL: "http://proxy/wpad.dat"}:     "must be http://HOST:PORT",
		{User: "a", Password: "hidden"}:    "must be http://HOST:PORT",
		{URL: "http://a:hidden@proxy"}:     "must not contain credentials",
		{URL: "http://proxy", User: "a"}:   "together with password",
		{Password: "a", PasswordFile: "b"}: "must not be set together",
	} {
		if err := p.Validate(); err == nil || !strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), "hidden") {
			t.Errorf("%+v: got %v, want %q", p, err, want)
		}
	}
}

func TestProxyWithoutSASL(t *testing.T) {
	if _, err := OptionsOver(Proxy{URL: "http://proxy"}.Over(nil), TLS{}, SASL{}, nil); err != nil {
		t.Error(err)
	}
}
