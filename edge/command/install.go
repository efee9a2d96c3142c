package command

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"

	"sluice/core/devicemsg"
	"sluice/core/smallsort"
	"sluice/core/wait"
)

// Installs is the queue's interface to the component that installs artifacts. The queue stores such a command, expires
// it and reports its states, but sends nothing for it until that component asks. Other commands pass it meanwhile.
type Installs struct {
	queue   *Queue
	observe func(device, topic string, payload []byte) // nil if installs are refused; set before Run
	changed wait.Notifier
	count   atomic.Int64
	open    map[string]*entry // guarded by queue.mu
}

// Install is an open command that installs an artifact.
type Install struct {
	devicemsg.Install
	ID, Device string
	Token      string // a secret that stays the same across restarts
	Started    bool   // the device may have received the command
}

// Installs makes the queue accept installs. While any is open, observe receives all messages of all devices, without
// the queue's lock. Call it before Run.
func (q *Queue) Installs(observe func(device, topic string, payload []byte)) *Installs {
	q.installs.observe = observe
	return &q.installs
}

func (s *Installs) track(e *entry, open bool) {
	if !e.Install {
		return
	}
	if delete(s.open, e.id); open {
		s.open[e.id] = e
	}
	s.count.Store(int64(len(s.open)))
	s.changed.Notify()
}

// Open returns the open installs in the order of the topic, and a channel that is closed when one is added or ends.
func (s *Installs) Open() (list []Install, changed <-chan struct{}) {
	changed = s.changed.Wait()
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	for _, e := range s.open {
		if e.State != "" {
			list = append(list, Install{*e.command.Install, e.id, e.Device, e.Token, e.Attempts > 0})
		}
	}
	smallsort.Func(list, func(a, b Install) int { return cmp.Compare(s.open[a.ID].Serial, s.open[b.ID].Serial) })
	return list, changed
}

// Offer makes the queue deliver the topic, payload and content type of trigger in place of the command. nil withdraws
// an offer. Offers are not stored.
func (s *Installs) Offer(id string, trigger *devicemsg.Command) {
	q := s.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if e := s.open[id]; e != nil {
		if e.trigger = trigger; trigger != nil {
			trigger.ID, trigger.Device, trigger.Expires = id, e.Device, e.command.Expires
		}
		q.touch(q.devices[e.Device])
	}
}

// Begin marks as delivered an install that the caller performs itself. It reports whether the caller may go ahead,
// which is so once the attempt is on disk. It may be repeated.
func (s *Installs) Begin(ctx context.Context, id string) bool {
	q := s.queue
	q.mu.Lock()
	now, verified := q.o.Clock.Now()
	e := s.open[id]
	if e != nil && e.Attempts == 0 && e.State != "" && verified && q.owner && q.err == nil && !q.endIfDue(e, now) {
		e.Attempts, e.Once, e.User = 1, true, handlerUser
		q.delivered(e)
	}
	begun := e != nil && e.Attempts > 0
	q.mu.Unlock()
	return begun && q.Sync(ctx) == nil
}

// Report sets an install's state. AtGateway and Refused apply only before the device may have received the command,
// and the other states only afterwards. A repeated report has no effect.
func (s *Installs) Report(id string, state devicemsg.State, reason string, response []byte) {
	q := s.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.entries[id]
	unsent := state == devicemsg.AtGateway || state == devicemsg.Refused
	switch {
	case e == nil || !e.Install || e.planned || unsent != (e.Attempts == 0):
	case state == devicemsg.Succeeded || state == devicemsg.Failed:
		q.respond(e, state, reason, response)
	case e.Final:
	case state == devicemsg.Refused:
		q.finish(e, state, reason, nil)
	default:
		if state == devicemsg.Delivered {
			q.delivered(e)
		}
		if reason != "" && len(e.notes) < notesMax && !slices.Contains(e.notes, reason) {
			e.notes = append(e.notes, reason)
			q.publish(e, reason, nil)
		}
	}
}

// notesMax limits the progress reports of one install, which a device could otherwise cause without end.
const notesMax = 8

// Query sends a message to the device of an install that has started, if that is connected and has no other command
// waiting. The message is neither stored nor repeated.
func (s *Installs) Query(ctx context.Context, id string, message *devicemsg.Command) {
	q := s.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	now, _ := q.o.Clock.Now()
	e := s.open[id]
	if e == nil || e.planned || !e.passed(now) {
		return
	}
	d := q.devices[e.Device]
	if slices.ContainsFunc(d.open, func(other *entry) bool { return other.link != nil && !other.passed(now) }) {
		return // the connection may track only one acknowledgement
	}
	message.ID, message.Device = id, e.Device
	for _, l := range slices.Backward(d.candidates()) {
		if as := l.receiver.Ready(message); l.user != handlerUser && (as == Acknowledged || as == Unacknowledged) {
			_ = l.receiver.Send(ctx, message, as, devicemsg.DefaultTimeout) // the caller asks again
			return
		}
	}
}

// message returns what the device receives, or nil for an install without an offer.
func (e *entry) message() *devicemsg.Command {
	if e.Install {
		return e.trigger
	}
	return e.command
}

// key is that of the entry in the file. Earlier releases ignore an install's key; they would deliver it as a command
// with an empty payload.
func (e *entry) key() string {
	if e.Install {
		return installKey + e.id
	}
	return entryKey + e.id
}

// lastNote returns the latest progress report of an install as the end of a reason.
func (e *entry) lastNote() string {
	if len(e.notes) == 0 {
		return ""
	}
	return " (last report: " + e.notes[len(e.notes)-1] + ")"
}
