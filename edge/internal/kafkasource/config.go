package kafkasource

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// sourcesMax limits the connections to the core, of which each source has its own.
// Limit: Kafka sources of a gateway.
const sourcesMax = 32

// Values of Config.Start.
const (
	startLatest   = "latest"
	startEarliest = "earliest"
)

// Config is one entry of the list `kafkaSources` in a gateway's configuration.
type Config struct {
	// Kafka topic whose records the gateway [publishes to its MQTT subscribers](../devices/kafka-source.md).
	Topic string `yaml:"topic"`
	// MQTT topic, with the placeholders `${key}`, `${topic}` and `${header.NAME}`. If empty, the Kafka topic's name.
	MQTTTopic string `yaml:"mqttTopic"`
	// QoS of the messages: 0, 1 or 2. If not set, 1.
	QoS *int `yaml:"qos"`
	// Retain the last message of each MQTT topic. A tombstone deletes it.
	Retain bool `yaml:"retain"`
	// Where a new source begins: `latest` (the default) or `earliest`.
	Start string `yaml:"start"`
	// Messages expire this long after their record's timestamp. 0 means never.
	MaxAge time.Duration `yaml:"maxAge"`
}

var (
	validTopic  = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[A-Za-z0-9._-]{1,249}$`) })
	placeholder = regexp.MustCompile(`\$\{(key|topic|header\.[^}]+)\}`)
)

// Validate names the setting and the value that are wrong.
func Validate(sources []Config) error {
	if len(sources) > sourcesMax {
		return fmt.Errorf("kafkaSources: %d sources: at most %d are allowed", len(sources), sourcesMax)
	}
	for i, c := range sources {
		if err := c.validate(sources[:i]); err != nil {
			return fmt.Errorf("kafkaSources[%d].%w", i, err)
		}
	}
	return nil
}

func (c Config) validate(earlier []Config) error {
	example := placeholder.ReplaceAllString(c.template(), "x")
	switch {
	case !validTopic().MatchString(c.Topic):
		return fmt.Errorf("topic: %q: must be 1 to 249 letters, digits, '.', '_' or '-'", c.Topic)
	case slices.ContainsFunc(earlier, func(other Config) bool { return other.Topic == c.Topic }):
		return fmt.Errorf("topic: %q is used twice", c.Topic)
	case strings.Contains(example, "${"):
		return fmt.Errorf("mqttTopic: %q: the placeholders are ${key}, ${topic} and ${header.NAME}", c.MQTTTopic)
	case checkMQTTTopic(example) != nil:
		return fmt.Errorf("mqttTopic: %q: %w", c.MQTTTopic, checkMQTTTopic(example))
	case c.qos() < 0 || c.qos() > 2:
		return fmt.Errorf("qos: %d: must be 0, 1 or 2", c.qos())
	case c.Start != "" && c.Start != startLatest && c.Start != startEarliest:
		return fmt.Errorf("start: %q: must be %s or %s", c.Start, startLatest, startEarliest)
	case c.MaxAge < 0:
		return fmt.Errorf("maxAge: %v: must not be negative", c.MaxAge)
	}
	return nil
}

func (c Config) template() string { return cmp.Or(c.MQTTTopic, "${topic}") }

func (c Config) qos() int {
	if c.QoS == nil {
		return 1
	}
	return *c.QoS
}

func checkMQTTTopic(topic string) error {
	if len(topic) > math.MaxUint16 || !utf8.ValidString(topic) || strings.ContainsAny(topic, "+#\x00") ||
		strings.HasPrefix(topic, "$") {
		return errors.New("an MQTT topic must be text of at most 65535 bytes, without + or #, and not begin with $")
	}
	return nil
}

// mqttTopic fills in the template.
func (c Config) mqttTopic(r *kgo.Record) (string, error) {
	var missing error
	topic := placeholder.ReplaceAllStringFunc(c.template(), func(match string) string {
		value := r.Topic
		if name, ok := strings.CutPrefix(match, "${header."); ok {
			value = header(r, strings.TrimSuffix(name, "}"))
		} else if match == "${key}" {
			value = string(r.Key)
		}
		if value == "" {
			missing = fmt.Errorf("the record has no value for %s", match)
		}
		return value
	})
	return topic, cmp.Or(missing, checkMQTTTopic(topic))
}

// header returns the last value of a header, or "".
func header(r *kgo.Record, name string) string {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == name {
			return string(h.Value)
		}
	}
	return ""
}
