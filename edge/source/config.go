package source

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"net/url"
	"regexp"
	"slices"
	"time"

	"sluice/edge/ingest"
)

const (
	// sourcesMax and filtersMax catch a generated file that has gone wrong. A site has a few of each.
	// Limit: MQTT sources.
	sourcesMax = 100
	// Limit: Topic filters of one MQTT source.
	filtersMax = 1000

	keepAliveDefault = time.Minute
	// keepAliveMax is what a CONNECT packet can express.
	keepAliveMax = math.MaxUint16 * time.Second
)

// Config is one entry of the list "mqttSources" in a gateway's file.
type Config struct {
	// Name of the source. It appears in metrics and in the `mqtt.client` header of the source's records.
	Name string `yaml:"name"`
	// `tcp://HOST:PORT`, or `ssl://HOST:PORT` for TLS; `mqtt://` and `mqtts://` mean the same. The default port is
	// 1883, or 8883 with TLS.
	Broker string `yaml:"broker"`
	// MQTT topic filters to subscribe to.
	Filters []string `yaml:"filters"`
	// QoS of the subscriptions: 1 (the default) with a persistent session, or 0 with a clean session.
	QoS *int `yaml:"qos"`
	// MQTT version: `3.1.1` (the default) or `5`.
	Version string `yaml:"version"`
	// Client id, which identifies the session at the broker. If empty, `sluice-GATEWAY-SOURCE`, with the names of the
	// gateway and the source.
	ClientID string `yaml:"clientId"`
	// User name at the broker.
	User string `yaml:"user"`
	// Password at the broker. Prefer `passwordFile`.
	Password string `yaml:"password"`
	// File with the password, read again for each connection.
	PasswordFile string `yaml:"passwordFile"`
	// MQTT keep-alive interval. 0 means 1m.
	KeepAlive time.Duration `yaml:"keepAlive"`
	// Do not store the retained messages that the broker sends for a subscription.
	SkipRetained bool `yaml:"skipRetained"`
	TLS          TLS  `yaml:"tls"`
}

// TLS names PEM files. Without a CA, the system's CAs verify the broker.
type TLS struct {
	// CA certificate (PEM) of the broker. If empty, the system's CAs.
	CA string `yaml:"ca"`
	// Client certificate (PEM), for mTLS.
	Cert string `yaml:"cert"`
	// Private key of the client certificate.
	Key string `yaml:"key"`
}

var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// Validate checks a list of sources.
func Validate(sources []Config) error {
	if len(sources) > sourcesMax {
		return fmt.Errorf("mqttSources: %d sources: at most %d are allowed", len(sources), sourcesMax)
	}
	for i, c := range sources {
		if err := c.validate(); err != nil {
			return fmt.Errorf("mqttSources[%d].%w", i, err)
		}
		for j, earlier := range sources[:i] {
			if earlier.Name == c.Name {
				return fmt.Errorf("mqttSources[%d].name: %q is also the name of mqttSources[%d]", i, c.Name, j)
			}
			if c.ClientID != "" && earlier.ClientID == c.ClientID && earlier.Broker == c.Broker {
				return fmt.Errorf("mqttSources[%d].clientId: %q is also used by mqttSources[%d], "+
					"and a broker allows only one connection per client id: use different ids", i, c.ClientID, j)
			}
		}
	}
	return nil
}

func (c *Config) validate() error {
	_, _, secure, err := c.address()
	switch {
	case !validName.MatchString(c.Name):
		return fmt.Errorf("name: %q: must be 1 to 64 letters, digits, '.', '_' or '-'", c.Name)
	case err != nil:
		return err
	case len(c.Filters) == 0 || len(c.Filters) > filtersMax:
		return fmt.Errorf("filters: must list 1 to %d MQTT topic filters, such as \"#\"", filtersMax)
	case c.QoS != nil && *c.QoS != 0 && *c.QoS != 1:
		return fmt.Errorf("qos: %d: must be 0 or 1; messages that were published with QoS 2 arrive with QoS 1", *c.QoS)
	case !slices.Contains([]string{"", "3.1.1", "5", "5.0"}, c.Version):
		return fmt.Errorf("version: %q: must be 3.1.1 or 5", c.Version)
	case max(len(c.ClientID), len(c.User), len(c.Password)) > math.MaxUint16:
		return fmt.Errorf("clientId, user and password: must be at most %d bytes long", math.MaxUint16)
	case c.Password != "" && c.PasswordFile != "":
		return errors.New("password: cannot be combined with passwordFile")
	case c.User == "" && c.Password+c.PasswordFile != "":
		return errors.New("user: is required with a password")
	case c.KeepAlive != 0 && (c.KeepAlive < time.Second || c.KeepAlive > keepAliveMax):
		return fmt.Errorf("keepAlive: %v: must be from 1s to %v", c.KeepAlive, keepAliveMax)
	case c.TLS != TLS{} && !secure:
		return errors.New("tls: requires a broker URL that begins with ssl://")
	case (c.TLS.Cert == "") != (c.TLS.Key == ""):
		return errors.New("tls: cert and key must be set together")
	}
	for i, filter := range c.Filters {
		if err := cmp.Or(ingest.ValidFilter(filter), ingest.CheckAsterisk(filter)); err != nil {
			return fmt.Errorf("filters[%d]: %w", i, err)
		}
	}
	return nil
}

func (c *Config) address() (host, address string, secure bool, err error) {
	u, err := url.Parse(c.Broker)
	if err == nil && u.User != nil {
		return "", "", false, errors.New("broker: the URL must not contain credentials: use user and passwordFile")
	}
	if err != nil || u.Hostname() == "" || len(u.Path) > 1 ||
		!slices.Contains([]string{"tcp", "mqtt", "ssl", "mqtts"}, u.Scheme) {
		return "", "", false, fmt.Errorf("broker: %q: must be tcp://HOST:PORT, or ssl://HOST:PORT for TLS", c.Broker)
	}
	port := "1883"
	if secure = u.Scheme == "ssl" || u.Scheme == "mqtts"; secure {
		port = "8883"
	}
	return u.Hostname(), net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port)), secure, nil
}

func (c *Config) qos() byte {
	if c.QoS == nil {
		return 1
	}
	return byte(*c.QoS)
}

// protocol returns the protocol level of a CONNECT packet.
func (c *Config) protocol() byte {
	if c.Version == "5" || c.Version == "5.0" {
		return 5
	}
	return 4
}
