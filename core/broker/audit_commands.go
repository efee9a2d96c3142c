package broker

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/audit"
	"sluice/core/devicemsg"
	"sluice/core/record"
	"sluice/core/systopic"
)

// auditCommands records each record that is produced to a command topic. It runs before the batches are proposed,
// because a command can be committed although this node never learns the outcome. A retry is thus recorded again.
func (p *produce) auditCommands(topic string, batches []byte) {
	if !strings.HasPrefix(topic, systopic.CommandsPrefix) {
		return
	}
	log := p.b.parts["audit"].(*audit.Log)
	event := audit.Event{
		Principal: p.principal, Host: p.conn.Host(), Client: p.clientID, Action: kmsg.Produce.Name(),
		Operation: kmsg.ACLOperationWrite.String(), Kind: kmsg.ACLResourceTypeTopic.String(), Name: topic, Allowed: true,
	}
	for b, rest, err := record.Next(batches); err == nil; b, rest, err = record.Next(rest) {
		failed := b.Each(func(r record.Record) error {
			if event.Detail = describeCommand(r, time.UnixMilli(b.Timestamp(r))); b.IsTransactional() {
				event.Detail += ", in a transaction"
			}
			log.Record(event, audit.Change)
			return nil
		})
		if failed != nil {
			event.Detail = "unreadable batch: " + failed.Error()
			log.Record(event, audit.Change)
		}
	}
}

// describeCommand identifies a payload by its hash, because it can hold a secret.
func describeCommand(r record.Record, appended time.Time) string {
	const unknownOffset = -1
	c, err := devicemsg.ParseCommand(r.Key, r.Value, unknownOffset, appended)
	if c.ID == devicemsg.PositionID(unknownOffset, appended) {
		c.ID = fmt.Sprintf("%d-*", appended.UnixMilli())
	}
	var text string
	switch {
	case err != nil:
		return fmt.Sprintf("malformed command %s for device %q", c.ID, c.Device)
	case c.Cancel != "":
		text = "cancellation of command " + c.Cancel
	default:
		sum := sha256.Sum256(c.Payload)
		text = fmt.Sprintf("command %s for device %q, expires %s, payload of %d bytes with SHA-256 %x",
			c.ID, c.Device, c.Expires.Format(time.RFC3339), len(c.Payload), sum[:8])
	}
	if c.Topic != "" {
		text += fmt.Sprintf(", topic %q", c.Topic)
	}
	if c.Sender != "" {
		text += fmt.Sprintf(", sender %.200q", c.Sender)
	}
	return text
}
