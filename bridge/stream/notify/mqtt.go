package notify

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	paho "github.com/eclipse/paho.mqtt.golang"

	"sluice/bridge/internal/redact"
	"sluice/bridge/stream"
)

// clientIDMax is the longest client id that every broker accepts (MQTT-3.1.3-5).
const clientIDMax = 23

// MQTT is a message with QoS 1 for each notification. Topic and body are templates. The default body is JSON.
type MQTT struct {
	// URL of the MQTT broker: `tcp://`, `ssl://`, `ws://` or `wss://`, with host and port.
	Broker string `yaml:"broker"`
	// Topic template.
	Topic string `yaml:"topic"`
	// Payload template. If empty, the alert's state change is sent as JSON.
	Body string `yaml:"body"`
	// Publish with the retain flag.
	Retain bool `yaml:"retain"`
	// MQTT user name.
	User string `yaml:"user"`
	// MQTT password.
	Password string `yaml:"password"`
	// File that contains the password, as an alternative to `password`.
	PasswordFile string `yaml:"passwordFile"`
}

func (q *MQTT) configured() bool { return q.Broker != "" }

func (q *MQTT) check(*Target) error {
	u, err := url.Parse(q.Broker)
	if err != nil || u.Host == "" || !slices.Contains([]string{"tcp", "ssl", "ws", "wss"}, u.Scheme) {
		return fmt.Errorf("mqtt.broker %q: must be a tcp://, ssl://, ws:// or wss:// URL", redact.URL(q.Broker))
	}
	if q.Topic == "" || strings.ContainsAny(q.Topic, "+#") {
		return fmt.Errorf("mqtt.topic %q: must be a topic without wildcards", q.Topic)
	}
	return nil
}

func (q *MQTT) send(ctx context.Context, c *connection, m *message) []Result {
	return only(q.publish(ctx, c, m))
}

func (q *MQTT) publish(ctx context.Context, c *connection, m *message) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	password, err := readSecret(q.Password, q.PasswordFile)
	if err != nil {
		return err
	}
	id := (stream.NotifierClient + "-" + rand.Text())[:clientIDMax] // rules ignore the messages of such clients
	options := paho.NewClientOptions().AddBroker(q.Broker).SetClientID(id).SetConnectTimeout(sendTimeout).
		SetAutoReconnect(false).SetUsername(q.User).SetPassword(password)
	config, err := c.tlsConfig(options.Servers[0].Hostname())
	if err != nil {
		return err
	}
	client := paho.NewClient(options.SetTLSConfig(config))
	if err := done(ctx, client.Connect()); err != nil {
		return fmt.Errorf("connect to the MQTT broker: %w", err)
	}
	defer client.Disconnect(0)
	body := m.json()
	if q.Body != "" {
		body = []byte(m.fillBody(q.Body, templateKind(q.Body)))
	}
	if err := done(ctx, client.Publish(m.fill(q.Topic, level), 1, q.Retain, body)); err != nil {
		return fmt.Errorf("publish: %w", err)
	}
	return nil
}

// templateKind says how text in a message without a content type is to be escaped.
func templateKind(body string) string {
	text := strings.TrimSpace(body)
	if isJSON(text) || strings.HasPrefix(text, `{"`) || strings.HasPrefix(text, "{ ") || strings.HasPrefix(text, "[") {
		return jsonType
	}
	return "text/plain"
}

// level keeps text inside its level of a topic. Brokers disconnect a client whose topic has control characters.
func level(s string) string {
	return strings.Map(func(r rune) rune {
		if r == '/' || r == '+' || r == '#' || r < ' ' || r >= 0x7f && r <= 0x9f {
			return '_'
		}
		return r
	}, s)
}

func done(ctx context.Context, t paho.Token) error {
	select {
	case <-t.Done():
		return t.Error()
	case <-ctx.Done():
		return errors.New("timed out")
	}
}
