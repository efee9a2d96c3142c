package update

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"
)

// Config is the section `updates` of a gateway's configuration.
type Config struct {
	// Public keys that verify [firmware for devices](../devices/firmware.md). If empty, the gateway installs none.
	FirmwareKeys []string `yaml:"firmwareKeys"`
	// Public keys that verify [the gateway's own program](../devices/gateway-update.md). If empty, the gateway does not
	// update itself.
	ProgramKeys []string `yaml:"programKeys"`
	// Listen address of the plain HTTP server from which devices download firmware. Required with `firmwareKeys`.
	Listen string `yaml:"listen"`
	// URL under which devices reach that server. Required if `listen` has no specific host.
	URL string `yaml:"url"`
	// Maximum size of the downloaded artifacts, apart from the programs in use.
	CacheBytes int64 `yaml:"cacheBytes"`
	// Bandwidth limit for downloads from the cluster. With 0, `uplink.bytesPerSecond` applies.
	BytesPerSecond int64 `yaml:"bytesPerSecond"`
	// Time for which a new program must run before it is confirmed.
	MinUptime time.Duration `yaml:"minUptime"`
	// Time within which a new program must be confirmed, up to 1h. Otherwise the previous one replaces it.
	ConfirmWithin time.Duration `yaml:"confirmWithin"`
}

// confirmWithinMax keeps a trial well within the day for which a new release writes the previous one's formats.
const confirmWithinMax = time.Hour

// Default returns the default settings, with which updates are disabled.
func Default() Config {
	return Config{CacheBytes: 512 << 20, MinUptime: 5 * time.Minute, ConfirmWithin: 15 * time.Minute}
}

// Enabled reports whether the gateway accepts any kind of artifact.
func (c *Config) Enabled() bool { return len(c.FirmwareKeys)+len(c.ProgramKeys) > 0 }

// Validate returns an error that names the invalid setting.
func (c *Config) Validate() error {
	if _, err := parseKeys(c.FirmwareKeys); err != nil {
		return fmt.Errorf("firmwareKeys%w", err)
	}
	if _, err := parseKeys(c.ProgramKeys); err != nil {
		return fmt.Errorf("programKeys%w", err)
	}
	switch {
	case c.CacheBytes < 1:
		return fmt.Errorf("cacheBytes: %d: must be positive", c.CacheBytes)
	case c.BytesPerSecond < 0:
		return fmt.Errorf("bytesPerSecond: %d: must not be negative", c.BytesPerSecond)
	case c.ConfirmWithin < time.Second || c.ConfirmWithin > confirmWithinMax:
		return fmt.Errorf("confirmWithin: %v: must be from 1s to %v", c.ConfirmWithin, confirmWithinMax)
	case c.MinUptime < 0 || c.MinUptime >= c.ConfirmWithin:
		return fmt.Errorf("minUptime: %v: must be from 0 to less than confirmWithin (%v)", c.MinUptime, c.ConfirmWithin)
	case len(c.FirmwareKeys) > 0:
		return c.validateServer()
	case c.Listen+c.URL != "":
		return errors.New("firmwareKeys: must be set when listen or url is set")
	}
	return nil
}

func (c *Config) validateServer() error {
	host, _, err := net.SplitHostPort(c.Listen)
	if err != nil {
		return fmt.Errorf("listen: %q: must be an address that devices can reach, such as 192.168.1.2:8081", c.Listen)
	}
	if c.URL == "" {
		if host == "" || net.ParseIP(host).IsUnspecified() {
			return fmt.Errorf("url: must be set, such as http://192.168.1.2:8081, because listen (%s) has no specific host",
				c.Listen)
		}
		return nil
	}
	if u, err := url.Parse(c.URL); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" ||
		strings.Trim(u.Path, "/") != "" || strings.ContainsAny(c.URL, "?#;@ ") {
		return fmt.Errorf("url: %q: must have only a scheme, a host and a port, such as http://192.168.1.2:8081", c.URL)
	}
	return nil
}

func parseKeys(texts []string) (keys []ed25519.PublicKey, err error) {
	for i, text := range texts {
		der, _ := base64.StdEncoding.DecodeString(strings.TrimSpace(text)) // what is left does not parse
		parsed, _ := x509.ParsePKIXPublicKey(der)
		key, ok := parsed.(ed25519.PublicKey)
		if !ok {
			return nil, fmt.Errorf("[%d]: must be an Ed25519 public key, as `sluice artifact key` prints it", i)
		}
		keys = append(keys, key)
	}
	return keys, nil
}
