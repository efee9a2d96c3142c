package http

import (
	"fmt"
	"net"
	"time"
)

// Config of the HTTP listener, as the gateway's file has it.
type Config struct {
	// Listen address for HTTP ingest, `/healthz`, `/status` and `/metrics`.
	Listen string `yaml:"listen"`
	// Listen address for HTTPS: ingest, device enrolment and `/healthz`. It uses the certificate of `mqtt.tls`.
	TLSListen string `yaml:"tlsListen"`
	// Maximum size of a request body.
	MaxBodyBytes int `yaml:"maxBodyBytes"`
	// Maximum number of messages in one request.
	MaxBatch int `yaml:"maxBatch"`
	// Timeout for reading a request, and for writing its messages to disk.
	Timeout time.Duration `yaml:"timeout"`
}

// Default is localhost.
func Default() Config {
	return Config{Listen: "127.0.0.1:8080", MaxBodyBytes: 4 << 20, MaxBatch: 10_000, Timeout: 30 * time.Second}
}

// Validate names the field and the value that are wrong.
func (c *Config) Validate() error {
	if _, _, err := net.SplitHostPort(c.Listen); err != nil {
		return fmt.Errorf("listen: %q: must be host:port: %w", c.Listen, err)
	}
	if _, _, err := net.SplitHostPort(c.TLSListen); c.TLSListen != "" && err != nil {
		return fmt.Errorf("tlsListen: %q: must be host:port: %w", c.TLSListen, err)
	}
	switch {
	case c.MaxBodyBytes < 1024 || c.MaxBodyBytes > 64<<20:
		return fmt.Errorf("maxBodyBytes: %d: must be from 1024 to %d", c.MaxBodyBytes, 64<<20)
	case c.MaxBatch < 1 || c.MaxBatch > 100_000:
		return fmt.Errorf("maxBatch: %d: must be from 1 to 100000", c.MaxBatch)
	case c.Timeout <= 0:
		return fmt.Errorf("timeout: %v: must be greater than 0", c.Timeout)
	}
	return nil
}
