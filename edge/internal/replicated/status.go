package replicated

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"
)

const (
	// standbyTimeout is how long a standby counts as ready after its last report.
	standbyTimeout = 5 * reportInterval
	// standbysMax bounds the list in status reports. More servers still work.
	standbysMax = 16
)

// state is what Status and the metrics show.
type state struct {
	activeSince time.Time // zero on a standby
	owner       string
	ready       bool // as a standby
	problem     string
	standbys    map[string]time.Time // when each last reported
}

// Status is the state of a server, and what it knows of the others.
type Status struct {
	Server   string   `json:"server"`
	Role     string   `json:"role"`             // active, standby, or starting while it could not take over
	Active   string   `json:"active,omitempty"` // the server that holds the term, if that is known
	Standbys []string `json:"standbys"`         // those that are ready
	Alarms   []string `json:"alarms,omitempty"`
}

// Status may be called at any time.
func (s *Server) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expireLocked()
	status := Status{Server: s.o.Server, Role: "starting", Active: s.mu.owner, Standbys: []string{}}
	status.Standbys = slices.AppendSeq(status.Standbys, maps.Keys(s.mu.standbys))
	slices.Sort(status.Standbys)
	if s.mu.problem != "" {
		status.Alarms = append(status.Alarms, s.mu.problem)
	}
	switch {
	case !s.mu.activeSince.IsZero():
		status.Role = "active"
		if len(status.Standbys) == 0 && time.Since(s.mu.activeSince) > standbyTimeout {
			status.Alarms = append(status.Alarms, "no standby is ready, so the gateway stops if "+s.o.Server+" fails")
		}
	case s.mu.ready:
		status.Role = "standby"
	}
	return status
}

// WritePrometheus writes the metrics.
func (s *Server) WritePrometheus(w io.Writer) {
	status, active := s.Status(), 0
	if status.Role == "active" {
		active = 1
	}
	_, _ = fmt.Fprintf(w, "sluice_gateway_replica_active %d\n", active)
	_, _ = fmt.Fprintf(w, "sluice_gateway_replica_ready_standbys %d\n", len(status.Standbys))
	_, _ = fmt.Fprintf(w, "sluice_gateway_replica_takeovers_total %d\n", s.terms.Load())
	_, _ = fmt.Fprintf(w, "sluice_gateway_replica_commits_total %d\n", s.commits.Load())
	_, _ = fmt.Fprintf(w, "sluice_gateway_replica_snapshots_total %d\n", s.snapshots.Load())
}

func (s *Server) expireLocked() {
	maps.DeleteFunc(s.mu.standbys, func(name string, seen time.Time) bool {
		return time.Since(seen) > standbyTimeout || name == s.mu.owner && !s.mu.activeSince.IsZero()
	})
}

func (s *Server) sawStandby(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expireLocked()
	if _, known := s.mu.standbys[name]; known || len(s.mu.standbys) < standbysMax {
		s.mu.standbys[name] = time.Now()
	}
}

func (s *Server) setActive(active bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.activeSince, s.mu.owner, s.mu.ready, s.mu.problem = time.Time{}, "", false, ""
	if active {
		s.mu.activeSince, s.mu.owner = time.Now(), s.o.Server
	}
}

// followed records the result of a standby's poll.
func (s *Server) followed(owner string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && !s.mu.ready {
		s.o.Logger.Info("this server is ready as a standby")
	}
	if owner != s.mu.owner {
		delete(s.mu.standbys, owner)
	}
	s.mu.owner, s.mu.ready = owner, err == nil
	if !errors.Is(err, errCreating) {
		s.setProblemLocked("this server cannot take over", err)
	}
}

// trimmed records the result of deleting old records.
func (s *Server) trimmed(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setProblemLocked("cannot delete old records, so the gateway's topic grows", err)
}

// setProblemLocked logs only the first error of a series.
func (s *Server) setProblemLocked(what string, err error) {
	if err == nil {
		s.mu.problem = ""
		return
	}
	if s.mu.problem == "" {
		s.o.Logger.Warn(what, "topic", s.o.Topic, "error", err)
	}
	s.mu.problem = what + ": " + err.Error()
}
