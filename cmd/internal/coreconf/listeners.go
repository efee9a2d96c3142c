package coreconf

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"

	"sluice/cmd/internal/conf"
)

// Listener is a listener for Kafka clients with a name of its own, for clients that reach the node in another way than the rest. Clients are told the addresses
// of the listener that they came through.
type Listener struct {
	// Name of an additional Kafka listener. It must be the same on all nodes.
	Name string `yaml:"name"`
	// Listen address of the listener.
	Listen string `yaml:"listen"`
	// Advertised address of the listener. If empty, it is derived from `listeners[].listen`, by the same rule as the
	// top-level `advertise` setting.
	Advertise string `yaml:"advertise"`
	// - cert: Server certificate (PEM). Without one, the listener uses plaintext.
	// - key: Private key of the server certificate (PEM).
	TLS   Certificate `yaml:"tls"`
	Login Login       `yaml:"login"`
}

// FirstListener is the listener of the fields kafka, advertise, login and tls.kafka. It has the name that Kafka gives to one that has none: that of its protocol.
func (c *Core) FirstListener() Listener {
	l := Listener{Listen: c.Kafka, Advertise: c.Advertise, TLS: c.TLS.Kafka, Login: c.Login}
	l.Name = l.Protocol()
	return l
}

// AllListeners returns the first listener, if there is one, and the further ones.
func (c *Core) AllListeners() []Listener {
	if c.Kafka == "" {
		return c.Listeners
	}
	return append([]Listener{c.FirstListener()}, c.Listeners...)
}

// URLs is a list of addresses with names, as Kafka writes it: INSIDE://:9092,OUTSIDE://city.example:9094. It is a flag's value.
type URLs []NamedAddress

// NamedAddress is the address of the listener with that name.
type NamedAddress struct{ Name, Addr string }

// Set implements pflag.Value.
func (u *URLs) Set(text string) error {
	for part := range strings.SplitSeq(text, ",") {
		name, addr, ok := strings.Cut(strings.TrimSpace(part), "://")
		if !ok || !listenerName().MatchString(name) {
			return fmt.Errorf("%q: must be NAME://HOST:PORT; separate multiple listeners with commas", part)
		}
		if slices.ContainsFunc(*u, func(a NamedAddress) bool { return strings.EqualFold(a.Name, name) }) {
			return fmt.Errorf("%q: the listener name %s is used twice", part, name)
		}
		*u = append(*u, NamedAddress{name, strings.TrimSuffix(addr, "/")})
	}
	return nil
}

// String implements pflag.Value.
func (u *URLs) String() string {
	var parts []string
	for _, a := range *u {
		parts = append(parts, a.Name+"://"+a.Addr)
	}
	return strings.Join(parts, ",")
}

// Type implements pflag.Value.
func (u *URLs) Type() string { return "urls" }

// SetListeners puts the flags for listeners above the configuration. One that the configuration does not have is added, and speaks plain text.
func (c *Core) SetListeners(listen, advertise URLs) {
	first := c.FirstListener().Name
	for _, a := range listen {
		if strings.EqualFold(a.Name, first) {
			c.Kafka = a.Addr
			continue
		}
		c.listener(a.Name).Listen = a.Addr
	}
	for _, a := range advertise {
		if strings.EqualFold(a.Name, first) {
			c.Advertise = a.Addr
			continue
		}
		c.listener(a.Name).Advertise = a.Addr
	}
}

// listener returns the further listener of that name, a new one if there is none.
func (c *Core) listener(name string) *Listener {
	i := slices.IndexFunc(c.Listeners, func(l Listener) bool { return strings.EqualFold(l.Name, name) })
	if i < 0 {
		i = len(c.Listeners)
		c.Listeners = append(slices.Clone(c.Listeners), Listener{Name: name})
	}
	return &c.Listeners[i]
}

var listenerName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z0-9_.-]{1,100}$`)
})

func (c *Core) validateListeners() error {
	if c.Kafka == "" && len(c.Listeners) == 0 {
		return errors.New("kafka: no Kafka listener is configured: set kafka to host:port, or add one under listeners")
	}
	if c.Kafka == "" && (c.Advertise != "" || c.TLS.Kafka.Cert != "") {
		return errors.New("kafka: must be set when advertise or tls.kafka is set")
	}
	if first := c.FirstListener(); c.Kafka != "" {
		if err := first.validateLogin("login", "tls.kafka"); err != nil {
			return err
		}
	}
	all := c.AllListeners()
	first := len(all) - len(c.Listeners)
	for i, l := range c.Listeners {
		field := fmt.Sprintf("listeners[%d]", i)
		if err := l.validate(field); err != nil {
			return err
		}
		for _, other := range all[:first+i] {
			if err := l.besides(field, other); err != nil {
				return err
			}
		}
	}
	return nil
}

// besides returns why two listeners cannot both be there.
func (l Listener) besides(field string, other Listener) error {
	if strings.EqualFold(l.Name, other.Name) {
		return fmt.Errorf("%s.name: %q: the listener at %s already has this name (the default listener, "+
			"set by `kafka`, uses its security protocol as its name)", field, l.Name, other.Listen)
	}
	_, port, _ := net.SplitHostPort(l.Listen)
	_, taken, _ := net.SplitHostPort(other.Listen)
	if port == taken && port != "0" && (l.Listen == other.Listen || wildcard(l.Listen) || wildcard(other.Listen)) {
		return fmt.Errorf("%s.listen: %q: port already used by listener %s at %q. Use another port. If that listener "+
			"is the default one, you can instead disable it with kafka: '' in the configuration file",
			field, l.Listen, other.Name, other.Listen)
	}
	return nil
}

func (l Listener) validate(field string) error {
	if !listenerName().MatchString(l.Name) {
		return fmt.Errorf("%s.name: %q: must be a name of letters, digits, dots, dashes and underscores", field, l.Name)
	}
	if l.Listen == "" {
		return fmt.Errorf("%s.listen: must be set for listener %s", field, l.Name)
	}
	if err := conf.CheckAddress(field+".listen", l.Listen); err != nil {
		return err
	}
	if err := checkAdvertised(field+".advertise", l.Advertise); err != nil {
		return err
	}
	if err := l.TLS.validate(field + ".tls"); err != nil {
		return err
	}
	if err := l.validateLogin(field+".login", field+".tls"); err != nil {
		return err
	}
	return l.validateNamedProtocol(field)
}

// validateNamedProtocol refuses a listener that lacks the security that its name stands for. In Kafka the name SASL_SSL alone turns both on.
func (l Listener) validateNamedProtocol(field string) error {
	name := strings.ToUpper(l.Name)
	if l.Login.Protocol != "" || !slices.Contains(protocols, name) || strings.Contains(l.Protocol(), strings.TrimSuffix(name, protocolPlain)) {
		return nil
	}
	return fmt.Errorf("%s.name: %q: the name implies a different security protocol than the listener uses (%s): "+
		"rename the listener, or change its tls and login sections to match the name", field, l.Name, l.Protocol())
}

// checkAdvertised accepts an address that others can connect to, and none.
func checkAdvertised(field, addr string) error {
	if addr == "" {
		return nil
	}
	if err := conf.CheckAddress(field, addr); err != nil {
		return err
	}
	if _, port, _ := net.SplitHostPort(addr); port == "0" {
		return fmt.Errorf("%s: %q: the port must not be 0", field, addr)
	}
	if wildcard(addr) {
		return fmt.Errorf("%s: %q: must be an address that others can connect to, not a wildcard such as 0.0.0.0",
			field, addr)
	}
	return nil
}
