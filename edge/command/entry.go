package command

import (
	"slices"
	"strings"
	"time"

	"sluice/core/devicemsg"
)

// entry is the progress of one command. It outlives the command, so that a duplicate or a late response is recognised.
type entry struct {
	Serial int64  `json:"serial"` // orders entries
	Offset int64  `json:"offset"` // -1 after the topic was restored or recreated
	Device string `json:"device,omitempty"`
	Digest uint64 `json:"digest,omitempty"` // of the record
	// Instance is that of the device's Registration when the command arrived.
	Instance string `json:"instance,omitempty"`
	// State is "" until the core has the claim that covers the command.
	State    devicemsg.State `json:"state,omitempty"`
	Final    bool            `json:"final,omitempty"`
	Attempts int             `json:"attempts,omitempty"`
	// Once is set if the last attempt has no acknowledgement, and so must not be repeated.
	Once      bool   `json:"once,omitempty"`
	Cancelled bool   `json:"cancelled,omitempty"`
	User      string `json:"user,omitempty"` // to whom it was sent
	// Deadline is when the wait for the response ends. For a final entry, it is when the entry may be forgotten.
	Deadline time.Time `json:"deadline,omitzero"`
	Install  bool      `json:"install,omitempty"`
	Token    string    `json:"token,omitempty"` // of an install

	trigger *devicemsg.Command // what starts an install; nil until it is offered
	notes   []string           // the progress that an install has reported

	id      string
	command *devicemsg.Command // nil once final
	link    *Link              // which owes the acknowledgement
	planned bool               // the first attempt is waiting for its sync
	waited  int                // sweeps during which its device was connected and it was not sent
}

// passed reports whether the command was sent and will not be sent again.
func (e *entry) passed(now time.Time) bool {
	return e.State == devicemsg.Delivered || e.Attempts > 0 && (e.Once || e.Cancelled || !now.Before(e.command.Expires))
}

// sameChild reports whether two commands are for the same device behind a hub. Such a device is recognised by its
// topics: it takes commands below the topic on which it responds, as Zigbee2MQTT's lamp/set and lamp.
func (e *entry) sameChild(other *entry) bool {
	child := e.command.ResponseTopic + "/"
	return child != "/" && strings.HasPrefix(e.command.Topic, child) && strings.HasPrefix(other.command.Topic, child)
}

// holdsBack reports whether a later command must wait for the response. That has no id, so it could be confused with
// the next one's, unless the commands are for different devices behind a hub.
func (e *entry) holdsBack(later *entry) bool {
	c := later.command
	return e.command.ResponseTopic != "" &&
		(!e.sameChild(e) || e.sameChild(later) || c.Topic == "" || c.ResponseTopic == e.command.ResponseTopic)
}

// device has the open commands and the connections of one device.
type device struct {
	name    string
	open    []*entry // in the order of the topic
	links   []*Link  // oldest first
	touched bool
}

// candidates returns the links that may get commands. No client may take over an input's device by its name.
func (d *device) candidates() []*Link {
	if i := slices.IndexFunc(d.links, (*Link).isOwn); i >= 0 {
		return d.links[i : i+1]
	}
	return d.links
}

// waiting counts the open commands other than installs, of which a hub may have one for each of its devices.
func (d *device) waiting() (n int) {
	for _, e := range d.open {
		if !e.Install {
			n++
		}
	}
	return n
}

// report is a status on its way to the core.
type report struct {
	Serial int64            `json:"serial"`
	Offset int64            `json:"offset"`
	Status devicemsg.Status `json:"status"`
}

func (q *Queue) device(name string) *device {
	d := q.devices[name]
	if d == nil {
		d = &device{name: name}
		q.devices[name] = d
	}
	return d
}

// touch makes the next round look at a device.
func (q *Queue) touch(d *device) {
	switch {
	case len(d.open) == 0 && len(d.links) == 0:
		delete(q.devices, d.name)
	case len(d.open) > 0 && !d.touched:
		d.touched = true
		q.touched = append(q.touched, d)
		q.nudge()
	}
}

func (q *Queue) nextSerial() int64 {
	q.serial++
	return q.serial
}

func (q *Queue) save(e *entry) {
	q.changes.Put(e.key(), e)
	q.nudge()
}

// enqueue adds an open command to the state in memory.
func (q *Queue) enqueue(e *entry) {
	q.entries[e.id] = e
	d := q.device(e.Device)
	d.open = append(d.open, e)
	q.count(e.command, 1)
	q.installs.track(e, true)
	if e.State == "" {
		q.unclaimed = append(q.unclaimed, e)
	}
}

// dequeue removes an open command from its device's queue and drops its content.
func (q *Queue) dequeue(e *entry) {
	d := q.devices[e.Device]
	d.open = slices.DeleteFunc(d.open, func(other *entry) bool { return other == e })
	q.count(e.command, -1)
	q.installs.track(e, false)
	e.command, e.link, e.trigger, e.notes = nil, nil, nil, nil
	q.changes[commandKey+e.id] = nil
	q.touch(d)
}

func (q *Queue) count(c *devicemsg.Command, sign int) {
	q.open += sign
	q.bytes += sign * len(c.Payload)
	if c.ResponseTopic != "" {
		q.watching.Add(int64(sign))
	}
}

// report stores an entry and queues its status for the core.
func (q *Queue) report(e *entry, reason string, response []byte) {
	q.save(e)
	q.publish(e, reason, response)
}

func (q *Queue) publish(e *entry, reason string, response []byte) {
	now, _ := q.o.Clock.Now()
	r := report{q.nextSerial(), e.Offset, devicemsg.Status{
		ID: e.id, Device: e.Device, Gateway: q.o.Gateway, State: e.State, Final: e.Final,
		Time: now.Truncate(time.Millisecond), Reason: reason, Attempts: e.Attempts, Response: response,
	}}
	q.outbox = append(q.outbox, r)
	q.changes.Put(r.key(), r)
	q.stateCounter(e.State).Inc()
	q.nudge()
}

// finish gives a command its final state. It also replaces a final state with a late response.
func (q *Queue) finish(e *entry, state devicemsg.State, reason string, response []byte) {
	if !e.Final {
		e.Deadline = e.command.Expires
		q.dequeue(e)
		q.remember(e)
	}
	e.State = state
	q.report(e, reason, response)
}

// remember keeps a final entry beyond the expiry in its Deadline, and forgets the oldest ones.
func (q *Queue) remember(e *entry) {
	now, verified := q.o.Clock.Now()
	if verified && now.After(e.Deadline) {
		e.Deadline = now
	}
	e.Final, e.Deadline = true, e.Deadline.Add(rememberFor)
	for len(q.finished) >= q.config.finishedMax() ||
		len(q.finished) > 0 && verified && now.After(q.finished[0].Deadline) {
		q.forget(q.finished[0])
		q.finished[0], q.finished = nil, q.finished[1:]
	}
	q.entries[e.id] = e
	q.finished = append(q.finished, e)
}

func (q *Queue) forget(e *entry) {
	delete(q.entries, e.id)
	q.changes[e.key()] = nil
}
