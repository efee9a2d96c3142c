package publish

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/core/tlsfile"
	"sluice/edge/ingest"
	"sluice/edge/internal/mqttclient"
	"sluice/edge/source"
)

const (
	// targetsMax limits the queues, each of which keeps some segments even on a full disk.
	// Limit: MQTT targets.
	targetsMax = 8
	// budgetDefault holds about a million small messages. budgetMin holds a few of the largest.
	budgetDefault = 256 << 20
	budgetMin     = 1 << 20
)

// Config is one entry of the list "mqttTargets" in a gateway's file.
type Config struct {
	// Name of the target, by which routes and metrics refer to it.
	Name string `yaml:"name"`
	// `tcp://HOST:PORT`, or `ssl://HOST:PORT` for TLS. The default port is 1883, or 8883 with TLS.
	Broker string `yaml:"broker"`
	// MQTT version: `5` (the default) or `3.1.1`.
	Version string `yaml:"version"`
	// Client id. If empty, `sluice-GATEWAY-TARGET-out`, with the names of the gateway and the target.
	ClientID string `yaml:"clientId"`
	// User name at the broker.
	User string `yaml:"user"`
	// Password at the broker. Prefer `passwordFile`.
	Password string `yaml:"password"`
	// File with the password, read again for each connection.
	PasswordFile string `yaml:"passwordFile"`
	// MQTT keep-alive interval. 0 means 1m.
	KeepAlive time.Duration `yaml:"keepAlive"`
	// Disk space for the messages that the broker has not acknowledged. Beyond it, the oldest are dropped. 0 means
	// 256MiB.
	BudgetBytes int64      `yaml:"budgetBytes"`
	TLS         source.TLS `yaml:"tls"`
}

func (c *Config) settings() mqttclient.Settings {
	return mqttclient.Settings{
		Name: c.Name, Broker: c.Broker, Version: cmp.Or(c.Version, "5"), ClientID: c.ClientID, User: c.User,
		Password: c.Password, PasswordFile: c.PasswordFile, KeepAlive: c.KeepAlive,
		TLS: tlsfile.Files{Cert: c.TLS.Cert, Key: c.TLS.Key, CA: c.TLS.CA},
	}
}

func settingsOf(s *source.Config) mqttclient.Settings {
	return mqttclient.Settings{Broker: s.Broker, Version: s.Version, ClientID: s.ClientID}
}

// Validate checks the targets, and the routes that refer to them.
func Validate(targets []Config, rules []ingest.Rule, sources []source.Config) error {
	if len(targets) > targetsMax {
		return fmt.Errorf("mqttTargets: %d targets: at most %d are allowed", len(targets), targetsMax)
	}
	var clients []mqttclient.Settings
	for i := range sources {
		clients = append(clients, settingsOf(&sources[i]))
	}
	for i, c := range targets {
		if err := c.validate(clients); err != nil {
			return fmt.Errorf("mqttTargets[%d].%w", i, err)
		}
		clients = append(clients, c.settings())
	}
	for i, rule := range rules {
		for j, p := range rule.Publish {
			at := slices.IndexFunc(targets, func(c Config) bool { return c.Name == p.Target })
			if at < 0 {
				return fmt.Errorf("routing[%d].publish[%d].target: %q is not in mqttTargets: add it there, "+
					"which requires a restart", i, j, p.Target)
			}
			if err := targets[at].checkLoop(coveringFilter(rule.Filter, p.Topic), sources); err != nil {
				return fmt.Errorf("routing[%d].publish[%d]: %w", i, j, err)
			}
		}
	}
	return nil
}

// validate gets the sources and the earlier targets. Only targets have a name in that list.
func (c *Config) validate(others []mqttclient.Settings) error {
	s := c.settings()
	if err := s.Validate(); err != nil {
		return err
	}
	if c.BudgetBytes != 0 && c.BudgetBytes < budgetMin {
		return fmt.Errorf("budgetBytes: %d: must be at least %d", c.BudgetBytes, budgetMin)
	}
	for _, other := range others {
		if other.Name == s.Name {
			return fmt.Errorf("name: %q is used twice", s.Name)
		}
		if s.ClientID != "" && other.ClientID == s.ClientID && other.Endpoint() == s.Endpoint() {
			return fmt.Errorf("clientId: %q is also used by another source or target, "+
				"and a broker allows only one connection per client id: use different ids", s.ClientID)
		}
	}
	return nil
}

func (c *Config) checkLoop(published string, sources []source.Config) error {
	for _, s := range c.blindSources(sources) {
		if settingsOf(&s).Endpoint() == c.settings().Endpoint() && subscribes(&s, published) {
			return errLoop(&s)
		}
	}
	return nil
}

// blindSources returns the sources that could not recognise this target's messages, whose mark needs MQTT 5.
func (c *Config) blindSources(sources []source.Config) []source.Config {
	return slices.DeleteFunc(slices.Clone(sources), func(s source.Config) bool {
		return c.settings().Level() == 5 && settingsOf(&s).Level() == 5
	})
}

func errLoop(s *source.Config) error {
	return fmt.Errorf("the MQTT source %s would receive these messages again from the same broker: "+
		"set version: 5 on the source and the target, or publish to topics outside the source's filters", s.Name)
}

// coveringFilter returns a filter that matches every topic that a route can publish to.
func coveringFilter(filter, template string) string {
	unknown := strings.NewReplacer("#", "${", "+", "${").Replace(filter)
	topic := strings.ReplaceAll(cmp.Or(template, "${topic}"), "${topic}", unknown)
	known, _, varies := strings.Cut(topic, "${")
	if !varies {
		return topic
	}
	return known[:strings.LastIndexByte(known, '/')+1] + "#"
}

// subscribes reports whether one of a source's filters has a topic in common with a filter or a topic.
func subscribes(s *source.Config, published string) bool {
	return slices.ContainsFunc(s.Filters, func(filter string) bool {
		if shared, ok := strings.CutPrefix(filter, "$share/"); ok {
			_, filter, _ = strings.Cut(shared, "/")
		}
		if strings.HasPrefix(filter, "$") != strings.HasPrefix(published, "$") { // wildcards do not match $
			return false
		}
		a, b := strings.Split(filter, "/"), strings.Split(published, "/")
		for len(a) > 0 && len(b) > 0 && (a[0] == b[0] || a[0] == "+") && b[0] != "#" {
			a, b = a[1:], b[1:]
		}
		return len(a)+len(b) == 0 || len(a) > 0 && a[0] == "#" || len(b) > 0 && b[0] == "#"
	})
}
