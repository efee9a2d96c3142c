package command

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/core/devicemsg"
)

// ErrNoCommand is returned for a response to a command that was not sent to the device, or has been forgotten.
var ErrNoCommand = errors.New("no command with this id was sent to this device")

// Answer is what a device says about a command.
type Answer struct {
	ID           string
	Device, User string
	State        devicemsg.State // Delivered, Succeeded or Failed
	Response     []byte
	// Exact is set if the answer names its device, so that it cannot count for another device of the same user.
	Exact bool
}

// Answer records an acknowledgement or a response. Call [Queue.Sync] before confirming a response to the device.
func (q *Queue) Answer(a Answer) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.entries[a.ID]
	if e == nil || !e.mayAnswer(a) {
		q.metrics.GetOrCreateCounter(unmatchedMetric).Inc()
		return ErrNoCommand
	}
	if a.State == devicemsg.Delivered {
		q.delivered(e)
	} else {
		q.respond(e, a.State, "", a.Response)
	}
	return nil
}

// mayAnswer also accepts another client of the user that received the command, such as mosquitto_pub beside
// mosquitto_sub.
func (e *entry) mayAnswer(a Answer) bool {
	if e.Attempts == 0 { // only another copy of the gateway can have sent it
		return e.State == devicemsg.Unknown && e.Device == a.Device
	}
	return e.User != handlerUser && (e.Device == a.Device || !a.Exact && e.User == a.User)
}

func (q *Queue) delivered(e *entry) {
	switch {
	case e.Final || e.State == devicemsg.Delivered:
	case !e.command.WantsReply():
		q.finish(e, devicemsg.Delivered, "", nil)
	default:
		if now, verified := q.o.Clock.Now(); verified {
			e.Deadline = now.Add(e.command.Timeout)
		}
		e.State, e.link = devicemsg.Delivered, nil
		q.report(e, "", nil)
		q.touch(q.devices[e.Device])
	}
}

// respond keeps the first response. A device that received a command twice responds twice.
func (q *Queue) respond(e *entry, state devicemsg.State, reason string, response []byte) {
	if e.State == devicemsg.Succeeded || e.State == devicemsg.Failed {
		return
	}
	if n := len(response); n > devicemsg.ResponseBytesMax {
		response = response[:devicemsg.ResponseBytesMax]
		reason = fmt.Sprintf("the response has %d bytes; only the first %d are kept", n, len(response))
	}
	q.finish(e, state, reason, bytes.Clone(response))
}

// Observe takes an ordinary message as the response, if the device has a command that awaits one on this topic, or if
// the message reports the failure of such a command.
func (q *Queue) Observe(device, topic string, payload []byte) {
	if q != nil && q.installs.count.Load() > 0 && q.installs.observe != nil {
		q.installs.observe(device, topic, payload)
	}
	if q == nil || q.watching.Load() == 0 || !q.awaitsResponse(device) {
		return
	}
	state := devicemsg.Succeeded
	reason, topic := q.o.Mappings.Decoder().Failure(topic, payload) // without the lock, because it may run a program
	if reason != "" {
		state, reason = devicemsg.Failed, fmt.Sprintf("%.*s", reasonLengthMax, reason)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if d := q.devices[device]; d != nil {
		for _, e := range d.open {
			if e.awaitsResponse() && e.command.ResponseTopic == topic {
				q.respond(e, state, reason, payload)
				return
			}
		}
	}
}

// reasonLengthMax limits the characters that a reason takes from a response.
const reasonLengthMax = 300

func (e *entry) awaitsResponse() bool {
	return e.Attempts > 0 && !e.planned && e.command.ResponseTopic != ""
}

func (q *Queue) awaitsResponse(device string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	d := q.devices[device]
	return d != nil && slices.ContainsFunc(d.open, (*entry).awaitsResponse)
}

// Errors that a [Handler] wraps to choose the command's state. Any other error means that the command failed.
var (
	// ErrRefused means that nothing was sent to the device.
	ErrRefused = errors.New("refused")
	// ErrNoAnswer means that the device may or may not have executed the command.
	ErrNoAnswer = errors.New("no answer")
)

// Handler executes a command for a device that the gateway itself talks to. It is called at most once for a command,
// in order and one call at a time. ctx ends when the command expires or the gateway stops.
type Handler func(ctx context.Context, c devicemsg.Command) (response []byte, err error)

// Handle gives a device's commands to h. It does nothing on a nil queue.
func (q *Queue) Handle(device string, h Handler) {
	if q != nil {
		q.Attach(device, handlerUser, &handler{queue: q, execute: h})
	}
}

// handlerUser is not a valid user name, so no connection can respond for a handler.
const handlerUser = "\x00"

type handler struct {
	queue   *Queue
	execute Handler
	busy    bool // guarded by queue.mu
}

func (h *handler) Ready(*devicemsg.Command) Readiness {
	if h.busy {
		return NotReady
	}
	return Unacknowledged
}

func (h *handler) Send(ctx context.Context, c *devicemsg.Command, _ Readiness, left time.Duration) error {
	if ctx.Err() != nil {
		return ErrNotSent
	}
	q, e := h.queue, h.queue.entries[c.ID]
	h.busy = true
	q.handlers.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, left)
		defer cancel()
		response, err := h.execute(ctx, *c)
		q.mu.Lock()
		defer q.mu.Unlock()
		h.busy = false
		q.touch(q.devices[c.Device])
		switch {
		case err == nil:
			q.respond(e, devicemsg.Succeeded, "", response)
		case errors.Is(err, ErrRefused):
			e.Attempts = 0
			q.respond(e, devicemsg.Refused, err.Error(), nil)
		case errors.Is(err, ErrNoAnswer) || ctx.Err() != nil && errors.Is(err, ctx.Err()):
			q.respond(e, devicemsg.Unknown, err.Error(), nil)
		default:
			q.respond(e, devicemsg.Failed, err.Error(), response)
		}
	})
	return nil
}
