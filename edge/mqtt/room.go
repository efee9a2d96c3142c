package mqtt

import (
	"context"
	"time"

	"sluice/core/wait"
	"sluice/edge/ingest"
)

const (
	// roomWaitMax is how long one subscriber may hold up the messages of the others.
	roomWaitMax = 30 * time.Second
	roomPoll    = 10 * time.Millisecond
)

// AwaitRoom paces a sender that can wait, so that its backlog does not overflow the subscribers' queues. It returns how
// many of the messages may be sent now: at least one, unless ctx ends.
//
// It waits for subscribers that are connected, or were until the gateway restarted. It leaves half of each queue to
// other senders, and gives up on a subscriber that frees no room, until that does.
func (s *Server) AwaitRoom(ctx context.Context, messages []ingest.Input) int {
	for giveUp := time.Now().Add(roomWaitMax); ; {
		n := s.fitting(messages, time.Now().After(giveUp))
		if n > 0 || len(messages) == 0 || !wait.Sleep(ctx, roomPoll) {
			return n
		}
	}
}

// demand is what some messages add to a queue.
type demand struct {
	messages int
	bytes    int64
}

func (s *Server) fitting(messages []ingest.Input, giveUp bool) int {
	demands := map[*session]demand{}
	for i := range messages {
		m, fits := &messages[i], true
		for _, sess := range s.queuesOf(m) {
			if !sess.hasRoom(demands[sess], giveUp && i == 0) {
				fits = false
			}
			d := demands[sess]
			demands[sess] = demand{d.messages + 1, d.bytes + int64(len(m.Topic)+len(m.Payload)+messageOverheadBytes)}
		}
		if !fits {
			return i
		}
	}
	return len(messages)
}

// queuesOf returns the sessions that may queue a message.
func (s *Server) queuesOf(m *ingest.Input) (sessions []*session) {
	add := func(sess *session, sub *subscription) {
		if min(m.QoS, sub.QoS) > 0 {
			sessions = append(sessions, sess)
		}
	}
	s.subs.match(m.Topic, add, func(g *group) {
		for _, one := range g.members {
			add(one.session, one.sub)
		}
	})
	return sessions
}

// hasRoom reports whether one more message may follow those of d.
func (s *session) hasRoom(d demand, giveUp bool) bool {
	s.server.mu.Lock()
	defer s.server.mu.Unlock()
	s.out.Lock()
	defer s.out.Unlock()
	config := &s.server.config
	room := 2*(s.queuedLocked()+d.messages) < config.QueueMessages && 2*(s.out.bytes+d.bytes) < config.QueueBytes
	if d.messages == 0 {
		s.stalled = !room && (s.stalled || giveUp)
	}
	return room || s.stalled || s.holder == nil && !s.recovered
}
