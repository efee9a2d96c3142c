package inventory

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/devicemsg"
	"sluice/core/hint"
	"sluice/core/systopic"
	"sluice/core/topiclog"
	"sluice/core/wait"
)

// A wait polls often at first, because an online device responds within milliseconds.
const commandPollMin, commandPollMax = 20 * time.Millisecond, time.Second

// reportGrace is how long a wait outlasts the expiry, for the report of a gateway that collected the command just
// before.
const reportGrace = 2 * time.Second

// NewCommand is a command to send. Apart from Gateway and Unordered, it has the fields of a command's record.
type NewCommand struct {
	Device  string `json:"device"`
	Gateway string `json:"gateway,omitempty"` // by default the one that presence names
	ID      string `json:"id,omitempty"`      // by default a random one
	// Unordered ignores the commands that wait for the device at other gateways, so they may run after this one.
	Unordered bool `json:"unordered,omitempty"`

	Payload       json.RawMessage `json:"payload,omitempty"` // a string is sent as its text, other JSON as it is
	PayloadBase64 string          `json:"payload_base64,omitempty"`
	ContentType   string          `json:"content_type,omitempty"`
	Topic         string          `json:"topic,omitempty"`
	ResponseTopic string          `json:"response_topic,omitempty"`
	Reply         *bool           `json:"reply,omitempty"`
	TTL           json.RawMessage `json:"ttl,omitempty"` // a duration such as "10m", or seconds
	Expires       string          `json:"expires,omitempty"`
	Timeout       json.RawMessage `json:"timeout,omitempty"`

	// Install is not read from JSON, because permission to send commands does not include installing firmware.
	Install *devicemsg.Install `json:"-"`
}

// encode returns the value of the command's record, and checks it as the gateway will.
func (n NewCommand) encode(sender string) ([]byte, devicemsg.Command, error) {
	n.Gateway, n.Unordered = "", false
	var value bytes.Buffer
	e := json.NewEncoder(&value)
	e.SetEscapeHTML(false) // it would change a JSON payload
	if e.Encode(struct {
		NewCommand
		Sender  string             `json:"sender,omitempty"`
		Install *devicemsg.Install `json:"install,omitempty"`
	}{n, sender, n.Install}) != nil {
		return nil, devicemsg.Command{}, invalid(
			"invalid command: one of the fields payload, ttl and timeout is not a valid JSON value")
	}
	parsed, err := devicemsg.ParseCommand(nil, value.Bytes(), 0, time.Now())
	if err != nil {
		return nil, parsed, invalid("invalid command: %v", err)
	}
	if !parsed.Expires.After(time.Now()) {
		return nil, parsed, invalid("invalid command: expires: %s is in the past", n.Expires)
	}
	return bytes.TrimSpace(value.Bytes()), parsed, nil
}

// Check returns an InvalidError if a gateway would refuse the command as malformed.
func (n NewCommand) Check() error {
	_, _, err := n.encode("")
	return err
}

// FollowedCommand is one command whose state can be polled. It is not safe for concurrent use.
type FollowedCommand struct {
	Command
	kafka *kgo.Client
	log   *CommandLog
	// behind is how far the local clock is behind the core's. It is known only for a command that was just sent.
	behind time.Duration
}

// Send writes a command to the topic of its device's gateway. If that gateway already has the same command under
// the given id, it returns that one instead, so a caller can safely repeat a request whose outcome it does not know.
func (d *Dispatcher) Send(
	ctx context.Context, kafka *kgo.Client, n NewCommand, sender string,
) (*FollowedCommand, error) {
	repeatable := n.ID != ""
	n.ID = cmp.Or(n.ID, devicemsg.NewID())
	_, parsed, err := n.encode(sender)
	if err != nil {
		return nil, err
	}
	if repeatable { // at any gateway, because the device may have moved since the first attempt
		earlier, err := FindCommand(ctx, kafka, n.ID, n.Gateway)
		if !errors.As(err, new(NotFoundError)) {
			if earlier.checkSame(parsed) != nil && n.Gateway == "" {
				if _, _, err := d.route(ctx, kafka, &n); err == nil {
					parsed.Device = n.Device // the first attempt was sent under the name of its connection too
				}
			}
			return earlier, cmp.Or(err, earlier.checkSame(parsed))
		}
	}
	left, warnings, err := d.route(ctx, kafka, &n)
	if err != nil {
		return nil, err
	}
	value, parsed, err := n.encode(sender)
	if err != nil {
		return nil, err
	}
	f := &FollowedCommand{kafka: kafka, log: NewCommandLog(CommandQuery{ID: n.ID, Gateway: n.Gateway})}
	if err := f.skipEarlierRecords(ctx); err != nil {
		return nil, err
	}
	cancelled, err := supersede(ctx, kafka, n, left)
	if err != nil {
		return nil, err
	}
	if err := writeCommand(ctx, kafka, n.Gateway, n.Device, value); err != nil {
		return nil, fmt.Errorf("send the command %s: %w", n.ID, err)
	}
	// The command is stored, so no later failure may look like a failure to send it.
	now := time.Now().UTC()
	f.Command = f.log.describe(&commandEntry{command: parsed, gateway: n.Gateway, sent: now}, now)
	f.Warnings = append(warnings, cancelled...)
	if f.log.Refresh(ctx, kafka) == nil && f.entry() != nil {
		f.behind = f.entry().sent.Sub(now)
		f.update(0)
	}
	return f, nil
}

func (f *FollowedCommand) checkSame(c devicemsg.Command) error {
	if f == nil {
		return nil
	}
	was := f.entry().command
	if was.Device != c.Device || was.Topic != c.Topic || !bytes.Equal(was.Payload, c.Payload) ||
		installOf(was) != installOf(c) {
		return ConflictError(fmt.Sprintf("the id %s belongs to a different command, for the device %q: use another id",
			c.ID, was.Device))
	}
	return nil
}

func installOf(c devicemsg.Command) devicemsg.Install {
	return *cmp.Or(c.Install, &devicemsg.Install{})
}

// skipEarlierRecords moves the log to the end of its topics. It fails if the gateway has no command topic, which a
// producer would otherwise wait for or create.
func (f *FollowedCommand) skipEarlierRecords(ctx context.Context) error {
	gateway := f.log.query.Gateway
	topic := systopic.CommandsOf(gateway)
	ends, err := stableEnds(ctx, f.kafka, topic)
	if err != nil {
		return withPermissionHint(err)
	}
	if len(ends) == 0 {
		return hint.With(NotFoundError(fmt.Sprintf("the gateway %q has no command topic %s", gateway, topic)),
			"check the name; a gateway creates the topic when it connects with commands.enabled: true")
	}
	for name, end := range ends {
		f.log.commands.seek(name, end)
	}
	ends, _ = stableEnds(ctx, f.kafka, systopic.CommandStates) // only a sender that waits needs to read the states
	for name, end := range ends {
		f.log.states.seek(name, end)
	}
	return nil
}

func writeCommand(ctx context.Context, kafka *kgo.Client, gateway, device string, value []byte) error {
	r := &kgo.Record{Topic: systopic.CommandsOf(gateway), Key: []byte(device), Value: value}
	err := topiclog.Append(ctx, kafka, r).FirstErr()
	if err != nil && ctx.Err() != nil {
		return hint.With(ctx.Err(), "the record may have been stored: repeat the request with the same id")
	}
	return withPermissionHint(err)
}

// Errors that an operation on commands detects itself. All others wrap an error of Kafka or of the network.
type (
	// InvalidError reports an invalid argument.
	InvalidError string
	// NotFoundError reports that the object of an operation does not exist.
	NotFoundError string
	// ConflictError reports that the cluster's state does not allow the operation.
	ConflictError string
)

func (e InvalidError) Error() string  { return string(e) }
func (e NotFoundError) Error() string { return string(e) }
func (e ConflictError) Error() string { return string(e) }

func invalid(format string, args ...any) error { return InvalidError(fmt.Sprintf(format, args...)) }

// IsDenied reports whether a client lacks permission for a topic. One that may write to no topic at all is already
// denied a producer id, with an error about the cluster.
func IsDenied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed)
}

func withPermissionHint(err error) error {
	if IsDenied(err) {
		return hint.With(err, "device commands require the role `command` (acl.roles in the nodes' configuration) "+
			"or equivalent ACLs: ask an administrator to grant either to your user; see docs/devices/commands-send.md")
	}
	return err
}

// FindCommand returns the command with an id. gateway may be empty unless several gateways have that id.
func FindCommand(ctx context.Context, kafka *kgo.Client, id, gateway string) (*FollowedCommand, error) {
	if err := devicemsg.CheckID(id); err != nil {
		return nil, invalid("invalid command id %v", err)
	}
	l := NewCommandLog(CommandQuery{ID: id, Gateway: gateway})
	if err := l.Refresh(ctx, kafka); err != nil {
		return nil, err
	}
	switch found := l.entries[id]; len(found) {
	case 0:
		return nil, hint.With(NotFoundError(fmt.Sprintf("no command has the id %s", id)),
			"`sluice command list` lists the commands")
	case 1:
		l.query.Gateway = found[0].gateway
		f := &FollowedCommand{kafka: kafka, log: l}
		f.update(0)
		return f, nil
	default:
		return nil, ConflictError(fmt.Sprintf("%d gateways have a command with the id %s: name one of them, such as %s",
			len(found), id, min(found[0].gateway, found[1].gateway)))
	}
}

// entry returns nil while an open transaction hides a command that was just sent.
func (f *FollowedCommand) entry() *commandEntry {
	return f.log.find(f.log.query.Gateway, f.log.query.ID)
}

func (f *FollowedCommand) update(grace time.Duration) {
	now := time.Now().Add(f.behind - grace)
	if e := f.entry(); e != nil {
		warnings := f.Warnings
		f.Command = f.log.describe(e, now)
		f.Warnings = warnings
	} else if !f.Final && now.After(f.Expires) {
		f.State, f.Final = string(devicemsg.Expired), true
		f.Reason = "an open transaction in the command topic has held the command back"
	}
}

// Wait polls until the command's state is final or ctx ends, and calls changed for each new state. It retries while the
// cluster is unavailable, because a state that it cannot read is not known to be expired.
func (f *FollowedCommand) Wait(ctx context.Context, changed func(Command)) (err error) {
	for pause := commandPollMin; !f.Final; pause = min(pause*5/4, commandPollMax) {
		if !wait.Sleep(ctx, pause) {
			return cmp.Or(err, ctx.Err())
		}
		err = f.log.Refresh(ctx, f.kafka)
		if code, ok := errors.AsType[*kerr.Error](err); ok && !code.Retriable {
			return err
		}
		if was := f.State; err == nil {
			if f.update(reportGrace); f.State != was && changed != nil {
				changed(f.Command)
			}
		}
	}
	return nil
}

// Cancel asks the gateway not to send the command. That takes effect only if the gateway has not sent it by then.
func (f *FollowedCommand) Cancel(ctx context.Context, sender string) error {
	switch state := devicemsg.State(f.State); {
	case state == devicemsg.Cancelled:
		return nil
	case state != devicemsg.Queued && state != devicemsg.AtGateway:
		return ConflictError(fmt.Sprintf("the command %s cannot be cancelled: its state is already %s", f.ID, f.State))
	}
	value, err := devicemsg.Command{Cancel: f.ID, Device: f.Device, Sender: sender}.Encode()
	if err == nil {
		err = writeCommand(ctx, f.kafka, f.Gateway, f.Device, value)
	}
	if err != nil {
		return fmt.Errorf("cancel the command %s: %w", f.ID, err)
	}
	f.CancelRequested = true
	return nil
}
