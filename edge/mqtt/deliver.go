package mqtt

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"sluice/edge/buffer"
	"sluice/edge/ingest"
)

// Prepare implements ingest.Local: most messages have no subscriber here, and cost a look at the index at most.
func (s *Server) Prepare(in *ingest.Input) (local any, own []byte) {
	if s.isCommandTopic(in.Topic) || s.isShadowTopic(in.Topic) { // no device may forge these, or read another's
		return nil, nil
	}
	keep := in.Retain
	found := keep
	s.subs.match(in.Topic, func(sess *session, sub *subscription) {
		found = true
		keep = keep || in.QoS > 0 && sub.QoS > 0 && sess.lasts.Load()
	}, func(g *group) {
		found = true
		keep = keep || in.QoS > 0
	})
	if !found {
		return nil, nil
	}
	m := &message{
		Topic: strings.Clone(in.Topic), Payload: bytes.Clone(in.Payload), Props: bytes.Clone(in.Properties),
		QoS: in.QoS, Retain: in.Retain, From: in.Client,
	}
	if !in.Expires.IsZero() {
		m.ExpiresMs, m.expires = in.Expires.UnixMilli(), in.Expires
	}
	if keep { // somebody must get it also after a crash
		own = encodeMessage(m)
	}
	return m, own
}

func encodeMessage(m *message) []byte {
	b, err := cbor.Marshal(m)
	if err != nil {
		panic("BUG: a message does not encode: " + err.Error())
	}
	return b
}

// handOut gives a commit's messages to their subscribers, in the log's order. next is 0 when more of the commit follows.
func (s *Server) handOut(locals []any, next int64) {
	s.delivery.Lock()
	defer s.delivery.Unlock()
	for _, l := range locals {
		switch l := l.(type) {
		case *message:
			s.handOutOne(l)
		case []any:
			for _, m := range l {
				s.handOutOne(m.(*message))
			}
		}
	}
	if next > 0 {
		s.applied.Store(next)
	}
}

// target is one copy of a message. Overlapping subscriptions share one unless their identifiers differ (MQTT 5, 3.3.4),
// because some clients, such as Node-RED, ignore a message with several.
type target struct {
	session *session
	qos     byte
	retain  bool
	ids     []int
}

func (s *Server) handOutOne(m *message) {
	if m.Retain {
		if s.retained.set(m, s.config.RetainedMax) {
			s.store.touchRetained(m.Topic)
		} else if s.metrics.notRetained.Inc(); s.fullOfRetained.Swap(time.Now().Unix()/60) != time.Now().Unix()/60 {
			s.logger.Warn("message not retained: mqtt.retainedMax is reached", "topic", m.Topic, "retainedMax",
				s.config.RetainedMax)
		}
	}
	var targets []target
	type recipient struct {
		session    *session
		identifier int
	}
	var seen map[recipient]int
	s.subs.match(m.Topic, func(sess *session, sub *subscription) {
		if sub.NoLocal && m.From == sess.id {
			return
		}
		key := recipient{sess, sub.Identifier}
		at, ok := seen[key]
		if !ok {
			if seen == nil {
				seen = map[recipient]int{}
			}
			at = len(targets)
			seen[key] = at
			targets = append(targets, target{session: sess, ids: sub.ids()})
		}
		t := &targets[at]
		t.qos = max(t.qos, sub.QoS)
		t.retain = t.retain || sub.RetainAsPublished && m.Retain
	}, func(g *group) {
		if one, ok := g.pick(); ok {
			targets = append(targets, target{one.session, one.sub.QoS, one.sub.RetainAsPublished && m.Retain, one.sub.ids()})
		}
	})
	for _, t := range targets {
		t.session.send(m, t.qos, t.retain, t.ids)
	}
}

// publishWillLocked sends a session's will, as any message: through the buffer.
func (s *Server) publishWillLocked(sess *session) {
	m := sess.will
	sess.will, sess.willAt = nil, time.Time{}
	if m == nil {
		return
	}
	in := ingest.Input{
		Client: sess.id, User: sess.owner, Topic: m.Topic, Payload: m.Payload, QoS: m.QoS, Retain: m.Retain,
		Properties: m.Props, Time: time.Now(),
	}
	if m.hasExpiry {
		in.Expires = in.Time.Add(time.Duration(m.expiry) * time.Second)
	}
	sess.in.Lock()
	defer sess.in.Unlock()
	err := buffer.ErrFull
	if len(sess.in.parked) == 0 {
		err = s.door.Put(&in, &ingest.Scratch{})
	}
	if errors.Is(err, buffer.ErrFull) {
		err = s.park(sess.in, parked{input: in})
	}
	if err != nil && !errors.Is(err, buffer.ErrStopped) {
		s.metrics.lostWills.Inc()
		s.logger.Warn("cannot store a will message", "client", sess.id, "error", err)
	}
}

const (
	// keepTimeEvery is the longest pause between two checks. MQTT's delays are whole seconds, so each deadline is seen
	// before it is due.
	keepTimeEvery = time.Second
	// keepTimeMin is the shortest pause, and so how late a session's end or will may be.
	keepTimeMin = 100 * time.Millisecond
)

// keepTime ends sessions and sends wills whose time has come.
func (s *Server) keepTime(ctx context.Context) {
	tick := time.NewTimer(keepTimeMin)
	defer tick.Stop()
	for last, lastWall := time.Now(), s.wall().Round(0); ; {
		select {
		case <-tick.C:
			now, wall := time.Now(), s.wall().Round(0)
			if (wall.Sub(lastWall) - now.Sub(last)).Abs() > clockStepMin {
				s.storeExpiries()
			}
			last, lastWall = now, wall
			tick.Reset(max(s.due(now), keepTimeMin))
		case <-ctx.Done():
			return
		}
	}
}

// clockStepMin is the smallest change of the system clock after which stored expiry times are rewritten.
const clockStepMin = 10 * time.Second

// storeExpiries rewrites the expiry times of the offline sessions after the system clock was set. In memory they use
// the monotonic clock, but on disk they are wall-clock times.
func (s *Server) storeExpiries() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for sess := range s.mu.waiting {
		if !sess.recovered {
			s.rememberLocked(sess)
		}
	}
}

// due ends sessions and sends wills, and returns the time until the next check.
func (s *Server) due(now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := keepTimeEvery
	if s.mu.stopping {
		return next
	}
	for sess := range s.mu.waiting {
		if !sess.until.IsZero() && !now.Before(sess.until) {
			s.endLocked(sess)
			continue
		}
		if !sess.willAt.IsZero() && !now.Before(sess.willAt) {
			s.publishWillLocked(sess)
			s.rememberLocked(sess)
		}
		if sess.until.IsZero() && sess.willAt.IsZero() {
			delete(s.mu.waiting, sess)
		}
		for _, at := range [...]time.Time{sess.until, sess.willAt} {
			if !at.IsZero() {
				next = min(next, at.Sub(now))
			}
		}
	}
	return next
}
