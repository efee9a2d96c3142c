package edge

import (
	"errors"
	"fmt"
	"net"
	"time"

	"sluice/edge/buffer"
	"sluice/edge/command"
	"sluice/edge/device"
	"sluice/edge/http"
	"sluice/edge/ingest"
	"sluice/edge/modbus"
	"sluice/edge/mqtt"
	"sluice/edge/presence"
	"sluice/edge/source"
	"sluice/edge/sparkplug"
)

// Config of a gateway, as its YAML file has it. Default fills it in, Validate says what is wrong.
type Config struct {
	DataDir string        `yaml:"dataDir"`
	MQTT    mqtt.Config   `yaml:"mqtt"`
	HTTP    http.Config   `yaml:"http"`
	Buffer  BufferConfig  `yaml:"buffer"`
	Routing []ingest.Rule `yaml:"routing"`
	// of times in payloads that name none, where the rule says nothing; default UTC
	Timezone  string           `yaml:"timezone"`
	Mappings  string           `yaml:"mappings"` // file, for rules that decode; "": built-in profiles only
	Sparkplug sparkplug.Config `yaml:"sparkplug"`
	Users     string           `yaml:"users"` // file of users
	Devices   device.Config    `yaml:"devices"`
	Commands  command.Config   `yaml:"commands"`
	Presence  presence.Config  `yaml:"presence"`
	// default: only where all listeners are on localhost, and neither users nor devices are known
	AllowAnonymous *bool `yaml:"allowAnonymous"`

	Modbus      []modbus.Line   `yaml:"modbus"`
	MQTTSources []source.Config `yaml:"mqttSources"`
}

// BufferConfig bounds what the gateway keeps for the core.
type BufferConfig struct {
	BudgetBytes  int64         `yaml:"budgetBytes"`  // 0: only the disk bounds it
	BudgetAge    time.Duration `yaml:"budgetAge"`    // 0: messages do not age
	ReserveBytes int64         `yaml:"reserveBytes"` // of the disk that stay free
	SegmentBytes int64         `yaml:"segmentBytes"`
	Linger       time.Duration `yaml:"linger"`    // waits for more before a sync: kinder to SD cards
	WhenFull     buffer.Policy `yaml:"whenFull"`  // refuse, drop-oldest, or thin
	ThinEvery    int           `yaml:"thinEvery"` // with thin: of the older half every n-th reading of each device stays
}

// Limits of the buffer's settings.
const (
	lingerMax     = 10 * time.Second // devices wait for their acknowledgement meanwhile
	budgetMin     = 1 << 20          // smaller than a few segments is no budget
	segmentMin    = 64 << 10
	segmentMax    = 1 << 30
	thinEveryMax  = 1000 // more is dropping
	reserveBytes  = 64 << 20
	segmentBytes  = 64 << 20
	dataDirectory = "data"
)

// Default is a gateway on localhost.
func Default() Config {
	return Config{
		DataDir:  dataDirectory,
		MQTT:     mqtt.Default(),
		HTTP:     http.Default(),
		Devices:  device.Default(),
		Commands: command.Default(),
		Presence: presence.Default(),
		Buffer:   BufferConfig{ReserveBytes: reserveBytes, SegmentBytes: segmentBytes, WhenFull: buffer.Refuse, ThinEvery: 2},
	}
}

// Validate names the field and the value that are wrong.
func (c *Config) Validate() error {
	if c.DataDir == "" {
		return errors.New("dataDir: must not be empty")
	}
	if err := c.MQTT.Validate(); err != nil {
		return fmt.Errorf("mqtt.%w", err)
	}
	if err := c.HTTP.Validate(); err != nil {
		return fmt.Errorf("http.%w", err)
	}
	if c.HTTP.TLSListen != "" && !c.MQTT.TLS.Usable() {
		return errors.New("http.tlsListen: requires mqtt.tls.cert and mqtt.tls.key")
	}
	if err := c.Devices.Validate(); err != nil {
		return fmt.Errorf("devices.%w", err)
	}
	if err := c.Commands.Validate(); err != nil {
		return fmt.Errorf("commands.%w", err)
	}
	if err := c.Presence.Validate(); err != nil && (c.Presence.Enabled || c.Commands.Enabled) {
		return fmt.Errorf("presence.%w", err)
	}
	if err := c.Buffer.validate(); err != nil {
		return fmt.Errorf("buffer.%w", err)
	}
	if err := ingest.ValidTimezone(c.Timezone); err != nil {
		return fmt.Errorf("timezone: %w", err)
	}
	if _, err := ingest.NewRouter(c.Routing); err != nil {
		return err
	}
	if err := c.validateInputs(); err != nil {
		return err
	}
	if c.AllowAnonymous == nil && c.Users == "" && !c.local() {
		return errors.New("users: a listener is not on localhost, but no authentication is configured. " +
			"Set `users` to the path of a users file, " +
			"or set allowAnonymous: false and run `sluice edge device add`. " +
			"To accept any client, set allowAnonymous: true")
	}
	return nil
}

// Lint returns the mistakes in a valid configuration that do not keep a gateway from running.
func (c *Config) Lint() []error { return append(ingest.Lint(c.Routing), c.lintPermissions()...) }

func (c *Config) lintPermissions() (mistakes []error) {
	check := func(setting string, filters []string) {
		for i, filter := range filters {
			if err := ingest.CheckAsterisk(filter); err != nil {
				mistakes = append(mistakes, fmt.Errorf("devices.%s[%d]: %w", setting, i, err))
			}
		}
	}
	check("publish", c.Devices.Publish)
	check("subscribe", c.Devices.Subscribe)
	return mistakes
}

func (b *BufferConfig) validate() error {
	switch {
	case b.BudgetBytes < 0 || b.BudgetBytes > 0 && b.BudgetBytes < budgetMin:
		return fmt.Errorf("budgetBytes: %d: must be 0 (no limit) or at least %d", b.BudgetBytes, budgetMin)
	case b.BudgetAge < 0:
		return fmt.Errorf("budgetAge: %v: must not be negative", b.BudgetAge)
	case b.ReserveBytes < 0:
		return fmt.Errorf("reserveBytes: %d: must not be negative", b.ReserveBytes)
	case b.SegmentBytes < segmentMin || b.SegmentBytes > segmentMax:
		return fmt.Errorf("segmentBytes: %d: must be from %d to %d", b.SegmentBytes, segmentMin, segmentMax)
	case b.Linger < 0 || b.Linger > lingerMax:
		return fmt.Errorf("linger: %v: must be from 0 to %v", b.Linger, lingerMax)
	case b.WhenFull != buffer.Refuse && b.WhenFull != buffer.DropOldest && b.WhenFull != buffer.Thin:
		return fmt.Errorf("whenFull: %q: must be %s, %s or %s", b.WhenFull, buffer.Refuse, buffer.DropOldest, buffer.Thin)
	case b.ThinEvery < 2 || b.ThinEvery > thinEveryMax:
		return fmt.Errorf("thinEvery: %d: must be from 2 to %d", b.ThinEvery, thinEveryMax)
	}
	return nil
}

// local says whether nobody from outside can reach the gateway.
func (c *Config) local() bool {
	for _, addr := range []string{c.MQTT.Listen, c.MQTT.TLS.Listen, c.MQTT.WebSocket.Listen, c.MQTT.WebSocket.TLSListen, c.HTTP.Listen, c.HTTP.TLSListen} {
		if addr != "" && !loopback(addr) {
			return false
		}
	}
	return true
}

func loopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// anonymous says whether devices without a name may connect.
func (c *Config) anonymous() bool {
	if c.AllowAnonymous != nil {
		return *c.AllowAnonymous
	}
	return c.Users == "" && c.local()
}
