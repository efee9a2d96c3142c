package registry

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"sluice/bridge/client"
	"sluice/core/payload/decode"
	"sluice/core/payload/framed"
)

// requestTimeout limits a request to one server. A consumer reads no records while it waits.
const requestTimeout = 5 * time.Second

// Config is the section schemaRegistry of the bridge's and the connectors' configuration.
type Config struct {
	// URLs of the schema registry, for [decoding Avro, Protobuf and JSON Schema records](../data/schemas.md). If empty,
	// such records cannot be decoded and are reported as
	// [unrecognised](../devices/readings.md#troubleshooting-unrecognised-messages).
	URLs []string `yaml:"urls"`
	// User for the registry's Basic authentication. If empty, the credentials of `sasl` apply.
	User string `yaml:"user"`
	// File with the password of `schemaRegistry.user`.
	PasswordFile string `yaml:"passwordFile"`
	// CA certificate (PEM) of the registry. The default is the system's CAs if `schemaRegistry.user` is set, and
	// otherwise `tls.ca`.
	CA string `yaml:"ca"`
}

// Validate returns an error that names the invalid setting.
func (c *Config) Validate() error {
	for i, text := range c.URLs {
		u, err := url.Parse(text)
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || u.User != nil || u.RawQuery != "" {
			// The value is omitted because it may contain a password.
			return fmt.Errorf("schemaRegistry.urls[%d]: must be a URL such as http://127.0.0.1:8081, without user and "+
				"password", i)
		}
	}
	switch {
	case (c.User == "") != (c.PasswordFile == ""):
		return errors.New("schemaRegistry: user and passwordFile must be set together")
	case len(c.URLs) == 0 && c.User+c.CA != "":
		return errors.New("schemaRegistry.urls: at least one URL is required")
	}
	return nil
}

// Open returns a client that authenticates like the Kafka client with these settings. It does not connect. It returns
// nil if no registry is configured.
func (c *Config) Open(t client.TLS, s client.SASL, logger *slog.Logger) (*Client, error) {
	if len(c.URLs) == 0 {
		return nil, nil
	}
	if c.User != "" {
		s = client.SASL{Setting: "schemaRegistry", User: c.User, PasswordFile: c.PasswordFile}
	}
	if c.User != "" || c.CA != "" {
		t.CA = c.CA
	}
	t.Enabled = true
	configFor, err := t.Open(logger)
	if err != nil {
		return nil, fmt.Errorf("schemaRegistry: %w", err)
	}
	authorize, err := s.HTTPAuthorizer()
	if err != nil {
		return nil, err
	}
	web := &http.Client{Timeout: requestTimeout, Transport: &http.Transport{
		IdleConnTimeout: time.Minute,
		DialTLSContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			host, _, _ := net.SplitHostPort(addr)
			ctx, cancel := context.WithTimeout(ctx, requestTimeout)
			defer cancel()
			return (&tls.Dialer{Config: configFor(host)}).DialContext(ctx, network, addr)
		},
	}}
	var servers []*sr.Client
	for _, address := range c.URLs {
		server, err := sr.NewClient(sr.URLs(strings.TrimSuffix(address, "/")), sr.HTTPClient(web), sr.UserAgent("sluice"),
			sr.PreReq(authorize))
		if err != nil {
			return nil, fmt.Errorf("schemaRegistry.urls: %w", err)
		}
		servers = append(servers, server)
	}
	return New(servers...), nil
}

// Attach returns mappings that also decode records with this registry's schemas. A nil Client changes nothing.
func (c *Client) Attach(mappings *decode.Source, logger *slog.Logger) *decode.Source {
	if c == nil {
		return mappings
	}
	c.logger = logger
	return mappings.WithSchemas(framed.New(c))
}
