package mqtt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice/core/smallsort"
)

// SessionInfo describes a session.
type SessionInfo struct {
	Client        string    `json:"client"`
	User          string    `json:"user,omitempty"`
	Online        bool      `json:"online"`
	Expires       time.Time `json:"expires,omitzero"` // zero while online, and if it never expires
	Subscriptions []string  `json:"subscriptions"`
	Queued        int       `json:"queued_messages"` // including those in flight
	QueuedBytes   int64     `json:"queued_bytes"`
	Dropped       int64     `json:"dropped_messages"`
}

// Sessions returns all sessions, sorted by client id.
func (s *Server) Sessions() []SessionInfo {
	list := []SessionInfo{}
	for _, sess := range s.allSessions() {
		list = append(list, sess.info())
	}
	smallsort.Func(list, func(a, b SessionInfo) int { return cmp.Compare(a.Client, b.Client) })
	return list
}

func (s *session) info() SessionInfo {
	s.server.mu.Lock()
	defer s.server.mu.Unlock()
	s.out.Lock()
	defer s.out.Unlock()
	info := SessionInfo{
		Client: s.id, User: s.owner, Online: s.holder != nil,
		Subscriptions: append([]string{}, slices.Sorted(maps.Keys(s.out.subs))...),
		Queued:        s.queuedLocked() + len(s.out.inflight), QueuedBytes: s.out.bytes, Dropped: s.out.dropped,
	}
	if !s.until.IsZero() {
		info.Expires = s.server.wallTime(s.until).UTC().Truncate(time.Second)
	}
	return info
}

// ErrNotDeleted is returned by DeleteSessions if a client has no session or is connected.
var ErrNotDeleted = errors.New("no session was deleted")

// DeleteSessions deletes offline sessions with their subscriptions and queued messages: all of them, or none. It
// returns when the change is on disk.
func (s *Server) DeleteSessions(ctx context.Context, clients []string) error {
	if err := s.endOffline(clients); err != nil {
		return err
	}
	return s.store.wait(ctx)
}

func (s *Server) endOffline(clients []string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range clients {
		switch sess := s.mu.sessions[id]; {
		case sess == nil:
			return fmt.Errorf("%w: the client id %q has no session", ErrNotDeleted, id)
		case sess.holder != nil:
			return fmt.Errorf("%w: client %q is connected: stop the client, or revoke the device's credentials",
				ErrNotDeleted, id)
		}
	}
	for _, id := range clients {
		if sess := s.mu.sessions[id]; sess != nil { // nil if it is named twice
			s.discardLocked(sess, "an operator requested the deletion")
		}
	}
	return nil
}

// discardLocked ends an offline session. The client's retransmissions are still deduplicated.
func (s *Server) discardLocked(sess *session, reason string) {
	sess.out.Lock()
	queued := sess.queuedLocked() + len(sess.out.inflight)
	sess.out.Unlock()
	s.logger.Info("deleted a session", "client", sess.id, "reason", reason, "queued_messages", queued)
	s.endLocked(sess)
	s.rememberAbsentLocked(sess)
}
