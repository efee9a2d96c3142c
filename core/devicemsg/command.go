// Package devicemsg defines the records that describe two-way devices: commands, their states, and presence.
//
// Senders, gateways and readers all parse and fold these records here, so they agree on a command's id, expiry and
// outcome. The package does no I/O. FORMAT.md describes the records.
package devicemsg

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

const (
	// DefaultTTL applies to a command with neither ttl nor expires.
	DefaultTTL = time.Hour
	// TTLMax is Kafka's default retention of committed offsets. When the cluster forgets a gateway's position, all
	// commands before that position have expired, so none can be replayed.
	// Limit: Time after which a command expires at the latest.
	TTLMax = 7 * 24 * time.Hour
	// DefaultTimeout is how long a gateway waits for a device's response, unless the command sets a timeout.
	DefaultTimeout = time.Minute
	// PayloadBytesMax limits a command's payload. Gateways keep waiting commands in memory.
	// Limit: Size of a command's payload.
	PayloadBytesMax = 256 << 10
	// ResponseBytesMax limits the part of a device's response that a status carries.
	// Limit: Part of a device's response that a command's status keeps.
	ResponseBytesMax = 64 << 10
	// NameBytesMax limits device names, MQTT topics and the other texts of a record.
	// Limit: Size of a device name or MQTT topic in a command.
	NameBytesMax = 1024
	// idBytesMax has room for a UUID with a prefix. The id is a level of MQTT topics and a part of URLs.
	idBytesMax = 128
)

// Command is a record of a gateway's command topic: a command for a device, or the cancellation of one.
type Command struct {
	ID          string
	Device      string
	Payload     []byte
	ContentType string
	// Topic is the MQTT topic on which the device receives the payload; "" for the standard one.
	Topic string
	// ResponseTopic makes the device's next message on this MQTT topic the response.
	ResponseTopic string
	// Reply overrides the default of [Command.WantsReply].
	Reply *bool
	// TTL counts from the record's timestamp. A sender sets at most one of TTL and Expires.
	TTL     time.Duration
	Expires time.Time
	// Timeout is how long the gateway waits for the response after the delivery.
	Timeout time.Duration
	// Sender is free text, which nothing verifies.
	Sender string
	// Cancel is the id of the command to cancel.
	Cancel string
	// Install replaces the payload. Gateways that do not know it refuse the command.
	Install *Install `json:",omitempty"`
}

// commandJSON is a Command as it is written.
type commandJSON struct {
	ID            string          `json:"id,omitempty"`
	Cancel        string          `json:"cancel,omitempty"`
	Device        string          `json:"device,omitempty"`
	Payload       json.RawMessage `json:"payload,omitempty"`
	PayloadBase64 string          `json:"payload_base64,omitempty"`
	ContentType   string          `json:"content_type,omitempty"`
	Topic         string          `json:"topic,omitempty"`
	ResponseTopic string          `json:"response_topic,omitempty"`
	Reply         *bool           `json:"reply,omitempty"`
	TTL           json.RawMessage `json:"ttl,omitempty"`
	Expires       string          `json:"expires,omitempty"`
	Timeout       json.RawMessage `json:"timeout,omitempty"`
	Sender        string          `json:"sender,omitempty"`
	Install       *Install        `json:"install,omitempty"`
}

// NewID returns a random command id.
func NewID() string { return strings.ToLower(rand.Text()[:16]) }

// PositionID is the id of a record that has no usable id of its own.
func PositionID(offset int64, appended time.Time) string {
	return fmt.Sprintf("%d-%d", appended.UnixMilli(), offset)
}

// WantsReply reports whether the command ends with the device's response rather than with its delivery. Firmware that
// is addressed on a topic of its own does not know the standard response topic, so by default none is awaited.
func (c Command) WantsReply() bool {
	if c.Reply != nil {
		return *c.Reply
	}
	return c.Topic == "" || c.ResponseTopic != ""
}

// Encode validates the command and returns the value of its record.
func (c Command) Encode() ([]byte, error) {
	if err := c.validate(); err != nil {
		return nil, err
	}
	j := commandJSON{
		ID: c.ID, Cancel: c.Cancel, Device: c.Device, ContentType: c.ContentType, Topic: c.Topic,
		ResponseTopic: c.ResponseTopic, Reply: c.Reply, TTL: formatDuration(c.TTL), Timeout: formatDuration(c.Timeout),
		Sender: c.Sender, Install: c.Install,
	}
	if !c.Expires.IsZero() {
		j.Expires = c.Expires.UTC().Format(time.RFC3339Nano)
	}
	if !utf8.Valid(c.Payload) {
		j.PayloadBase64 = base64.StdEncoding.EncodeToString(c.Payload)
	} else if len(c.Payload) > 0 {
		j.Payload = marshal(string(c.Payload))
	}
	return marshal(j), nil
}

// ParseCommand decodes a record. It sets ID, Expires and Timeout, and clears TTL. With an error, the result still has
// an ID under which to report it, and the Device if the record names a valid one.
func ParseCommand(key, value []byte, offset int64, appended time.Time) (Command, error) {
	var j commandJSON
	err := unmarshalStrict(value, &j)
	c := Command{
		ID: cmp.Or(j.ID, PositionID(offset, appended)), Cancel: j.Cancel, Device: cmp.Or(j.Device, string(key)),
		ContentType: j.ContentType, Topic: j.Topic, ResponseTopic: j.ResponseTopic, Reply: j.Reply, Sender: j.Sender,
		Install: j.Install,
	}
	if err = cmp.Or(err, c.decode(&j), c.validate(), c.resolve(appended)); err == nil {
		return c, nil
	}
	if CheckID(c.ID) != nil {
		c.ID = PositionID(offset, appended)
	}
	if CheckDevice(c.Device) != nil {
		c.Device = ""
	}
	return Command{ID: c.ID, Device: c.Device}, err
}

// decode converts the fields whose JSON form differs from their Go form.
func (c *Command) decode(j *commandJSON) (err error) {
	if c.Payload, err = decodePayload(j); err != nil {
		return err
	}
	if c.TTL, err = parseDuration("ttl", j.TTL); err != nil {
		return err
	}
	if c.Timeout, err = parseDuration("timeout", j.Timeout); err != nil || j.Expires == "" {
		return err
	}
	if c.Expires, err = time.Parse(time.RFC3339, j.Expires); err != nil || c.Expires.IsZero() {
		return fmt.Errorf("expires: %.60q: must be a time with a UTC offset, such as 2027-01-31T18:00:00Z", j.Expires)
	}
	return nil
}

func decodePayload(j *commandJSON) ([]byte, error) {
	switch {
	case j.PayloadBase64 != "" && j.Payload != nil:
		return nil, errors.New("payload_base64: must not be set together with payload")
	case j.PayloadBase64 != "":
		payload, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(j.PayloadBase64, "="))
		if err != nil {
			return nil, fmt.Errorf("payload_base64: %.60q: must be standard base64", j.PayloadBase64)
		}
		return payload, nil
	case len(j.Payload) > 0 && j.Payload[0] != '"' && !isNull(j.Payload):
		return j.Payload, nil
	}
	var text string
	if json.Unmarshal(j.Payload, &text) != nil || text == "" {
		return nil, nil // no payload
	}
	return []byte(text), nil
}

// resolve applies the defaults that depend on the record's timestamp.
func (c *Command) resolve(appended time.Time) error {
	if c.Install != nil {
		c.TTL, c.Timeout = cmp.Or(c.TTL, installTTL), cmp.Or(c.Timeout, installTimeout)
	}
	if c.Expires.IsZero() {
		c.Expires = appended.Add(cmp.Or(c.TTL, DefaultTTL))
	} else if c.Expires.Sub(appended) > TTLMax {
		return fmt.Errorf("expires: %s: must be at most 7 days after the command is sent", c.Expires.Format(time.RFC3339))
	}
	c.Expires, c.TTL, c.Timeout = c.Expires.UTC(), 0, cmp.Or(c.Timeout, DefaultTimeout)
	return nil
}

func (c *Command) validate() error {
	if c.ID != "" {
		if err := CheckID(c.ID); err != nil {
			return fmt.Errorf("id: %w", err)
		}
	}
	if c.Cancel != "" {
		if err := CheckID(c.Cancel); err != nil {
			return fmt.Errorf("cancel: %w", err)
		}
		if len(c.Payload) > 0 || c.Topic != "" || c.Install != nil {
			return errors.New("cancel: must not be set together with a payload or topic; send a separate command")
		}
		return nil
	}
	switch {
	case len(c.Payload) > PayloadBytesMax:
		return fmt.Errorf("payload: %d bytes: must be at most %d bytes long", len(c.Payload), PayloadBytesMax)
	case c.TTL != 0 && !c.Expires.IsZero():
		return errors.New("ttl: must not be set together with expires")
	case c.TTL < 0 || c.TTL > TTLMax:
		return fmt.Errorf("ttl: %v: must be positive and at most 7 days", c.TTL)
	case c.Timeout < 0 || c.Timeout > TTLMax:
		return fmt.Errorf("timeout: %v: must be positive and at most 7 days", c.Timeout)
	case c.ResponseTopic != "" && !c.WantsReply():
		return errors.New("response_topic: must not be set when reply is false")
	}
	return cmp.Or(CheckDevice(c.Device), checkTopic("topic", c.Topic), checkTopic("response_topic", c.ResponseTopic),
		checkText("content_type", c.ContentType), checkText("sender", c.Sender), c.validateInstall())
}

// CheckID returns why id cannot be a command's id, or nil.
func CheckID(id string) error {
	invalid := func(r rune) bool {
		return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._:-", r)
	}
	if strings.Trim(id, ".") == "" || len(id) > idBytesMax || strings.ContainsFunc(id, invalid) {
		return fmt.Errorf("%.60q: must have 1 to %d characters; use only ASCII letters, digits, '.', '_', ':' and '-'",
			id, idBytesMax)
	}
	return nil
}

// CheckDevice returns why name cannot be a device's name, or nil.
func CheckDevice(name string) error {
	if name == "" {
		return errors.New("device: must be set")
	}
	return checkText("device", name)
}

func checkTopic(field, topic string) error {
	if strings.ContainsAny(topic, "+#") || strings.HasPrefix(topic, "$sluice/") {
		return fmt.Errorf("%s: %.60q: must be an MQTT topic without + and #, and must not start with $sluice/",
			field, topic)
	}
	return checkText(field, topic)
}

func checkText(field, text string) error {
	if len(text) > NameBytesMax || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return fmt.Errorf("%s: %.60q: must be UTF-8 text of at most %d bytes, without control characters", field, text,
			NameBytesMax)
	}
	return nil
}

func isNull(raw json.RawMessage) bool { return bytes.Equal(raw, []byte("null")) }
