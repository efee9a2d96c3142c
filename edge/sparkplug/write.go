package sparkplug

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice/core/devicemsg"
	"sluice/core/payload/sparkplug"
	"sluice/edge/command"
	"sluice/edge/ingest"
	"sluice/edge/presence"
)

// writableMax limits the devices that are registered for commands, which they stay until the gateway stops.
// Limit: Sparkplug B devices that accept commands, or twice `sparkplug.maxNodes` if that is more.
const writableMax = 20_000

// Validate names the setting that is wrong.
func (c Config) Validate() error {
	switch {
	case c.MaxNodes < 0:
		return fmt.Errorf("maxNodes: %d: must not be negative", c.MaxNodes)
	case c.MaxBytes < 0:
		return fmt.Errorf("maxBytes: %d: must not be negative", c.MaxBytes)
	case c.Writable == "":
		return nil
	}
	if err := cmp.Or(ingest.ValidFilter(c.Writable), ingest.CheckAsterisk(c.Writable)); err != nil {
		return fmt.Errorf("writable: %w", err)
	}
	return nil
}

// writes is guarded by the tracker's lock.
type writes struct {
	changed map[string]bool // nodes whose devices may have come or gone
	wake    chan struct{}
	waiting map[*write]bool
}

// write is a command that waits until its node reports the values.
type write struct {
	*sparkplug.Write
	node      *node
	confirmed chan struct{}
}

func newWrites() writes {
	return writes{changed: map[string]bool{}, wake: make(chan struct{}, 1), waiting: map[*write]bool{}}
}

// followWrites is called for each message, after the node's session has seen it.
func (t *Tracker) followWrites(n *node, topic sparkplug.Topic, in *ingest.Input, changed bool) {
	if t.config.Writable == "" {
		return
	}
	if changed || !n.heard {
		t.writes.changed[n.id] = true
		select {
		case t.writes.wake <- struct{}{}:
		default:
		}
	}
	n.heard, n.reply = true, in.Reply
	for w := range t.writes.waiting {
		if w.node == n && !in.Retain && w.Confirmed(&n.session, topic, in.Payload) {
			delete(t.writes.waiting, w)
			close(w.confirmed)
		}
	}
}

// ServeWrites makes the writable devices known to presence and commands until ctx ends. source returns the
// ingest.Input.Reply of an MQTT source, or nil if none has that name.
//
// It is a goroutine of its own because the queue's lock comes before those that are held while a message is tracked.
func (t *Tracker) ServeWrites(
	ctx context.Context, q *command.Queue, p *presence.Tracker, source func(name string) func(string, []byte) bool,
) {
	if t.config.Writable == "" {
		return
	}
	t.Lock()
	for _, n := range t.nodes { // a node behind a source has stayed connected, and may have nothing to report for hours
		if reply := source(n.sender); reply != nil && !n.heard {
			n.heard, n.reply, t.writes.changed[n.id] = true, reply, true
		}
	}
	t.Unlock()
	most := max(writableMax, 2*t.nodesMax)
	for known := map[string]bool{}; ; {
		for device, online := range t.changedDevices() {
			if !known[device] && online && len(known) < most {
				known[device] = true
				q.Handle(device, t.execute)
				if len(known) == most {
					t.logger.Warn("reached the limit of Sparkplug devices that accept commands; "+
						"narrow sparkplug.writable", "limit", most)
				}
			}
			if known[device] {
				p.Set(device, "sparkplug", online, "a death message, or no birth since that of its node")
			}
		}
		select {
		case <-t.writes.wake:
		case <-ctx.Done():
			return
		}
	}
}

// changedDevices returns whether each writable device of the changed nodes is online.
func (t *Tracker) changedDevices() map[string]bool {
	t.Lock()
	defer t.Unlock()
	devices := map[string]bool{}
	for id := range t.writes.changed {
		n := t.nodes[id]
		if n == nil {
			continue
		}
		for name, birth := range n.session.Devices {
			device := strings.TrimSuffix(id+"/"+name, "/")
			if ingest.Match(t.config.Writable, device) && devicemsg.CheckDevice(device) == nil {
				devices[device] = birth.Online
			}
		}
	}
	clear(t.writes.changed)
	return devices
}

// execute implements command.Handler.
func (t *Tracker) execute(ctx context.Context, c devicemsg.Command) ([]byte, error) {
	w, err := t.beginWrite(&c)
	if err != nil {
		return nil, fmt.Errorf("%w%.0w", err, command.ErrRefused)
	}
	defer func() {
		t.Lock()
		defer t.Unlock()
		delete(t.writes.waiting, w)
	}()
	if !c.WantsReply() {
		return nil, fmt.Errorf("sent with QoS 0, which has no acknowledgement%.0w", command.ErrNoAnswer)
	}
	select {
	case <-w.confirmed:
		return nil, nil
	case <-time.After(c.Timeout):
	case <-ctx.Done():
	}
	return nil, fmt.Errorf("sent, but the node has not reported the written values%.0w", command.ErrNoAnswer)
}

func (t *Tracker) beginWrite(c *devicemsg.Command) (*write, error) {
	var topic sparkplug.Topic
	topic.Group, topic.Node, _ = strings.Cut(c.Device, "/")
	topic.Node, topic.Device, _ = strings.Cut(topic.Node, "/")
	t.Lock()
	defer t.Unlock()
	n := t.nodes[topic.NodeID()]
	switch {
	case c.Topic != "":
		return nil, errors.New("a command for a Sparkplug device must not have a topic")
	case n == nil:
		return nil, errors.New("the gateway has evicted the node's birth message")
	}
	encoded, err := n.session.Write(topic, c.Payload, time.Now())
	if err != nil {
		return nil, err
	}
	if !t.send(n.reply, encoded.Topic, encoded.Payload) {
		return nil, errors.New("the gateway is not connected to the node's broker")
	}
	w := &write{encoded, n, make(chan struct{})}
	t.writes.waiting[w] = true
	return w, nil
}
