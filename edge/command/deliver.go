package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/core/devicemsg"
)

// Readiness says whether and how a receiver can take a command now.
type Readiness int

const (
	// NotReady means that the command has to wait. The receiver calls [Link.Wake] when that may have changed.
	NotReady Readiness = iota
	// Acknowledged means that the device will confirm the receipt. Until then the command may be sent again.
	Acknowledged
	// Unacknowledged means that the device will not confirm the receipt, so the command is sent once.
	Unacknowledged
	// NotPermitted means that the device may not subscribe to the command's topic.
	NotPermitted
)

// ErrNotSent is returned by a receiver that has ceased to be ready. The command keeps waiting.
var ErrNotSent = errors.New("the command was not sent, because the device's connection cannot accept it now; " +
	"the command stays queued")

// Receiver is one connection of a device. The queue calls it with its lock held, so the methods must neither block nor
// call the queue.
type Receiver interface {
	Ready(c *devicemsg.Command) Readiness
	// Send sends a command that expires after the time left. It returns an error only if nothing was sent. Any error
	// but ErrNotSent ends the command.
	Send(ctx context.Context, c *devicemsg.Command, as Readiness, left time.Duration) error
}

// Link attaches a receiver to its device's queue.
type Link struct {
	queue    *Queue
	device   *device
	user     string
	receiver Receiver
	closed   bool  // guarded by queue.mu
	arrival  int64 // the link gets no command until the core has confirmed this arrival
}

// Attach starts offering a device's commands to a receiver. user is the authenticated name, or "".
func (q *Queue) Attach(device, user string, r Receiver) *Link {
	q.mu.Lock()
	defer q.mu.Unlock()
	l := &Link{queue: q, device: q.device(device), user: user, receiver: r}
	l.device.links = append(l.device.links, l)
	q.arrive(l)
	q.touch(l.device)
	return l
}

// inputUser is not a valid user name.
const inputUser = "\x00input"

// AttachInput is Attach for a connection that the gateway has opened itself. The oldest such link gets all commands.
func (q *Queue) AttachInput(device string, r Receiver) *Link { return q.Attach(device, inputUser, r) }

func (l *Link) isOwn() bool { return l.user == handlerUser || l.user == inputUser }

// Wake makes the queue ask the receiver again whether it is ready.
func (l *Link) Wake() {
	l.queue.mu.Lock()
	defer l.queue.mu.Unlock()
	if !l.closed {
		l.queue.touch(l.device)
	}
}

// Close detaches the receiver. A command that it has not acknowledged goes to the device's next connection.
func (l *Link) Close() {
	l.queue.mu.Lock()
	defer l.queue.mu.Unlock()
	if !l.closed {
		l.closed = true
		l.device.links = slices.DeleteFunc(l.device.links, func(other *Link) bool { return other == l })
		l.queue.touch(l.device)
	}
}

// attempt is a command that is sent once the attempt is on disk.
type attempt struct {
	entry *entry
	link  *Link
	as    Readiness
}

// plan ends the commands that are due, and chooses the next command of each touched device, or of all with sweep.
func (q *Queue) plan(sweep bool) (attempts []attempt) {
	now, verified := q.o.Clock.Now()
	if !verified || !q.owner {
		return nil
	}
	if sweep {
		for _, d := range q.devices {
			for _, e := range slices.Clone(d.open) {
				if e.State != "" {
					q.endIfDue(e, now)
				}
			}
			q.explainWait(d, now)
			q.touch(d)
		}
	}
	touched := q.touched
	q.touched = nil
	for _, d := range touched {
		d.touched = false
		if a, ok := q.next(d, now); ok {
			attempts = append(attempts, a)
		}
	}
	return attempts
}

// explainAfter is the number of sweeps, about one a second, after which a connected device's commands say why they
// wait. A device normally subscribes sooner after it has connected.
const explainAfter = 5

// explainWait reports, once for each command, why it is not sent although its device is connected.
func (q *Queue) explainWait(d *device, now time.Time) {
	if len(d.links) == 0 {
		return
	}
	for i, e := range d.open {
		if e.State != devicemsg.AtGateway || e.Attempts > 0 || e.message() == nil {
			continue
		}
		if e.waited++; e.waited != explainAfter {
			continue
		}
		blocks := func(earlier *entry) bool {
			return !earlier.Install && (earlier.User == handlerUser || earlier.holdsBack(e) ||
				!earlier.passed(now) && !heldBack(d, earlier, now))
		}
		switch blocker := slices.IndexFunc(d.open[:i], blocks); {
		case q.unconfirmed(d.links[len(d.links)-1]):
			q.publish(e, reasonUnconfirmed, nil)
		case blocker >= 0:
			q.publish(e, "waiting for the earlier command "+d.open[blocker].id, nil)
		default:
			q.publish(e, fmt.Sprintf("the device is connected, but it is not ready or not subscribed to %q",
				cmp.Or(e.message().Topic, "$sluice/commands/+")), nil)
		}
	}
}

// heldBack reports whether a command waits for the response to an earlier one.
func heldBack(d *device, e *entry, now time.Time) bool {
	return slices.ContainsFunc(d.open[:slices.Index(d.open, e)], func(earlier *entry) bool {
		return earlier.holdsBack(e) && earlier.passed(now)
	})
}

// next returns the attempt for the first command of a device that still has to be sent.
func (q *Queue) next(d *device, now time.Time) (attempt, bool) {
	var waiting []*entry // for a response without an id
	for _, e := range slices.Clone(d.open) {
		switch {
		case e.State == "":
			return attempt{}, false
		case q.endIfDue(e, now):
		case e.passed(now):
			if e.command.ResponseTopic != "" {
				waiting = append(waiting, e)
			}
		case e.Install:
			if e.trigger != nil && len(waiting) == 0 {
				if a, ok := q.offer(d, e, now); ok {
					return a, true
				}
			}
		case !slices.ContainsFunc(waiting, func(earlier *entry) bool { return earlier.holdsBack(e) }):
			return q.offer(d, e, now)
		case !slices.ContainsFunc(waiting, func(earlier *entry) bool { return earlier.sameChild(e) }):
			return attempt{}, false // it may be for any device of the connection, so none may overtake it
		}
	}
	return attempt{}, false
}

// offer prefers the newest connection, because an older one may be dead without the gateway knowing.
func (q *Queue) offer(d *device, e *entry, now time.Time) (attempt, bool) {
	denied := 0
	for _, l := range slices.Backward(d.candidates()) {
		if l == e.link || q.unconfirmed(l) || e.Install && l.user == handlerUser {
			break
		}
		switch as := l.receiver.Ready(e.message()); as {
		case NotPermitted:
			denied++
		case Acknowledged, Unacknowledged:
			e.planned = e.Attempts == 0
			e.Attempts++
			e.link, e.User, e.Once, e.Deadline = l, l.user, as == Unacknowledged, now.Add(e.command.Timeout)
			q.save(e)
			return attempt{e, l, as}, true
		}
	}
	if denied > 0 && denied == len(d.links) && e.Attempts == 0 {
		q.finish(e, devicemsg.Refused, fmt.Sprintf("the device has no permission to subscribe to %q: "+
			"add the topic to its subscribe filters", e.message().Topic), nil)
	}
	return attempt{}, false
}

// send makes an attempt. Time has passed and the lock was released since it was planned, so it checks again.
func (q *Queue) send(ctx context.Context, a attempt) {
	e := a.entry
	e.planned = false
	if e.Final {
		return
	}
	err := ErrNotSent
	now, verified := q.o.Clock.Now()
	if left := e.command.Expires.Sub(now); left > 0 && verified && q.owner && q.err == nil && !e.Cancelled &&
		!a.link.closed && e.State != devicemsg.Delivered && e.message() != nil {
		err = a.link.receiver.Send(ctx, e.message(), a.as, left)
	}
	q.touch(q.devices[e.Device])
	switch {
	case err == nil && a.as == Unacknowledged && a.link.user != handlerUser && !e.command.WantsReply():
		q.finish(e, devicemsg.Unknown, "sent with QoS 0, which has no acknowledgement: "+
			"let the device subscribe with QoS 1, or set response_topic", nil)
	case err != nil:
		e.Attempts--
		e.link, e.Once = nil, false
		if q.save(e); !errors.Is(err, ErrNotSent) {
			q.finish(e, unsent(e, devicemsg.Refused), err.Error(), nil)
		}
	}
}

// unsent returns a state that means "never sent", or Unknown if an earlier attempt may have arrived.
func unsent(e *entry, state devicemsg.State) devicemsg.State {
	if e.Attempts > 0 {
		return devicemsg.Unknown
	}
	return state
}

// endIfDue ends a command that has expired, timed out or lost its device, and reports whether it did.
func (q *Queue) endIfDue(e *entry, now time.Time) bool {
	switch r := q.o.Registration(e.Device); {
	case r.Revoked:
		q.finish(e, unsent(e, devicemsg.Refused), "the device was revoked", nil)
	case e.Instance != "" && e.Instance != r.Instance && !r.Unreadable:
		q.finish(e, unsent(e, devicemsg.Refused), "the device was removed or replaced", nil)
	case e.Attempts == 0 && e.Cancelled:
		q.finish(e, devicemsg.Cancelled, "", nil)
	case e.Attempts == 0 && !now.Before(e.command.Expires):
		q.finish(e, devicemsg.Expired, q.whyWaiting(e), nil)
	case !e.passed(now) || now.Before(e.Deadline):
	case e.State == devicemsg.Delivered:
		q.finish(e, devicemsg.Unknown, fmt.Sprintf("delivered, but the device did not respond within %v",
			e.command.Timeout)+e.lastNote(), nil)
	default:
		q.finish(e, devicemsg.Unknown, "sent, but the device neither acknowledged the command nor responded", nil)
	}
	return e.Final
}

func (q *Queue) whyWaiting(e *entry) string {
	switch d := q.devices[e.Device]; {
	case e.State == "":
		return "the command expired before the gateway collected it"
	case e.message() == nil:
		return "the installation did not start" + e.lastNote()
	case len(d.links) == 0:
		return "the device was not connected"
	case q.unconfirmed(d.links[len(d.links)-1]):
		return reasonUnconfirmed
	case d.open[0] != e:
		return "an earlier command for the device had not finished"
	}
	return "the device was connected, but it was not subscribed to the command's topic or was not ready in time"
}
