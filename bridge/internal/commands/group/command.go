package group

import (
	"encoding/json"
	"strings"
	"time"

	"sluice/core/devicemsg"
)

const (
	// defaultTTL is short, because a group usually switches something that must not happen much later.
	defaultTTL = `"15m"`
	// payloadBytesMax is small, because each device gets a copy through its gateway's link.
	// Limit: Size of a group command's payload.
	payloadBytesMax = 8 << 10
)

// Command has the fields of a command's record that are the same for all devices. In its topics, {device} stands for a
// device's name, {rest} for that name without its first level, and {client} for its MQTT client id.
type Command struct {
	Payload       json.RawMessage `json:"payload,omitempty"` // a string is sent as its text, other JSON as it is
	PayloadBase64 string          `json:"payload_base64,omitempty"`
	ContentType   string          `json:"content_type,omitempty"`
	Topic         string          `json:"topic,omitempty"`
	ResponseTopic string          `json:"response_topic,omitempty"`
	Reply         *bool           `json:"reply,omitempty"`
	TTL           json.RawMessage `json:"ttl,omitempty"` // counts from the planned end of sending
	Timeout       json.RawMessage `json:"timeout,omitempty"`
}

// normalize validates the command. It turns a JSON payload into a string, which encoding as a document does not alter.
func (c *Command) normalize() error {
	if text := string(c.Payload); text != "" && text[0] != '"' && text != "null" {
		c.Payload, _ = json.Marshal(text) // strings always encode
	}
	if text := string(c.TTL); text == "" || text == "null" {
		c.TTL = json.RawMessage(defaultTTL)
	}
	parsed, err := c.parse()
	if err != nil {
		return invalid("invalid command: %v", err)
	}
	if len(parsed.Payload) > payloadBytesMax {
		return invalid("invalid command: payload: %d bytes: must be at most %d bytes long for a group",
			len(parsed.Payload), payloadBytesMax)
	}
	return nil
}

var epoch = time.Unix(0, 0)

func (c *Command) parse() (devicemsg.Command, error) {
	value, err := json.Marshal(c)
	if err != nil {
		return devicemsg.Command{}, err
	}
	return devicemsg.ParseCommand([]byte("device"), value, 0, epoch)
}

// parsed is parse for a command that has been checked.
func (c *Command) parsed() devicemsg.Command {
	parsed, _ := c.parse()
	return parsed
}

// Lifetime returns the TTL of a command that has been checked.
func (c *Command) Lifetime() time.Duration { return c.parsed().Expires.Sub(epoch) }

func commandID(run, device string) string { return run + "." + device }

// Placeholders fills in the topics of a Command.
func Placeholders(device, client string) *strings.Replacer {
	rest := device[strings.IndexByte(device, '/')+1:]
	return strings.NewReplacer("{device}", device, "{rest}", rest, "{client}", client)
}

// addressed returns a command as it is sent to a target.
func addressed(c devicemsg.Command, t *Target) devicemsg.Command {
	c.Device = t.Connection
	if hasTopics(c) {
		fill := Placeholders(t.Hardware, t.Client).Replace
		c.Topic, c.ResponseTopic = fill(c.Topic), fill(c.ResponseTopic)
		if c.Install != nil {
			c.Install = new(*c.Install)
			c.Install.Target = fill(c.Install.Target)
		}
	}
	return c
}

// topicOf returns what distinguishes the devices of a hub.
func topicOf(c devicemsg.Command) string {
	if c.Install != nil {
		return c.Install.Target
	}
	return c.Topic
}

func hasTopics(c devicemsg.Command) bool { return topicOf(c) != "" || c.ResponseTopic != "" }
