// Package health reports whether a component of the bridge or a connector makes progress, and paces its retries.
//
// A component that is stuck or denied is unhealthy but alive: restarting it would not help. Serve [Monitor.Err] at
// /healthz, and nothing at /livez.
package health

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/core/wait"
)

const (
	// Grace is how long failures may last before a component is unhealthy. It covers a leader election.
	Grace = 15 * time.Second
	// The wait after a failure doubles from backoffMin to backoffMax, which is also the longest delay of a recovery.
	backoffMin = 200 * time.Millisecond
	backoffMax = 10 * time.Second
	// Each denial leaves an entry in the cluster's audit log, so the pause after one grows between these limits.
	deniedPauseMin, deniedPauseMax = 5 * time.Second, time.Minute
	// logInterval limits the log when the text of a lasting failure varies.
	logInterval = time.Minute
)

// State describes a series of failures. It is zero while the component makes progress.
type State struct {
	Since  time.Time `json:"since,omitzero"`   // the first failure
	Cause  string    `json:"cause,omitempty"`  // the latest failure
	Denied bool      `json:"denied,omitempty"` // the latest failure is a missing permission or a rejected credential
}

// Monitor tracks the failures of one component. Its methods may be called from any goroutine.
type Monitor struct {
	Name   string
	Logger *slog.Logger // nil discards

	mu      sync.Mutex
	state   State
	backoff wait.Backoff
	logged  State // with the time of logging
}

// Set records a failure, or progress if err is nil. A component that is idle and can reach its peers makes progress.
func (m *Monitor) Set(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		if m.state.Cause != "" && m.Logger != nil {
			m.Logger.Info("recovered", "part", m.Name, "after", time.Since(m.state.Since).Round(time.Second))
		}
		m.state, m.logged, m.backoff = State{}, State{}, 0
		return
	}
	if m.state.Since.IsZero() {
		m.state.Since = time.Now()
	}
	m.state.Cause, m.state.Denied = err.Error(), Denied(err)
	due := time.Since(m.logged.Since) >= logInterval || m.state.Denied != m.logged.Denied
	if due && m.state.Cause != m.logged.Cause && m.Logger != nil {
		m.Logger.Warn("cannot make progress; retrying", "part", m.Name, "error", err)
		m.logged = State{time.Now(), m.state.Cause, m.state.Denied}
	}
}

// Wait sleeps before a retry, longer with each call until there is progress. It returns false if ctx has ended.
func (m *Monitor) Wait(ctx context.Context) bool {
	m.mu.Lock()
	backoff := m.backoff.Next(backoffMin, backoffMax)
	m.mu.Unlock()
	return wait.Sleep(ctx, backoff)
}

// Pause returns the time until the next use of a system topic. That is usual, unless the component is denied: it then
// waits for as long as it has failed, within limits, so that a mistake that is soon corrected costs little time.
func (m *Monitor) Pause(usual time.Duration) time.Duration {
	s := m.State()
	if !s.Denied {
		return usual
	}
	return max(usual, min(max(time.Since(s.Since), deniedPauseMin), deniedPauseMax))
}

// State returns the current failure, however recent.
func (m *Monitor) State() State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state
}

// Err returns why the component is unhealthy: it is denied, or it has failed for longer than Grace.
func (m *Monitor) Err() error {
	s := m.State()
	switch {
	case s.Denied:
		return fmt.Errorf("%s: access denied: %s", m.Name, s.Cause)
	case s.Cause != "" && time.Since(s.Since) >= Grace:
		return fmt.Errorf("%s: no progress for %s: %s", m.Name, time.Since(s.Since).Round(time.Second), s.Cause)
	}
	return nil
}

type denial struct{ error }

func (d denial) Unwrap() error { return d.error }

// Deny marks an error of another system than Kafka as a missing permission or a rejected credential.
func Deny(err error) error {
	if err == nil {
		return nil
	}
	return denial{err}
}

var kafkaDenials = []error{
	kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed,
	kerr.TransactionalIDAuthorizationFailed, kerr.SaslAuthenticationFailed, kerr.UnsupportedSaslMechanism,
}

// Denied reports whether err is a Kafka authorization or authentication error, or was marked with Deny.
func Denied(err error) bool {
	_, marked := errors.AsType[denial](err)
	return marked || slices.ContainsFunc(kafkaDenials, func(target error) bool { return errors.Is(err, target) })
}

// Handler responds with 503 and the error of check, or with 200. A nil check always succeeds.
func Handler(check func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		if check != nil {
			if err := check(); err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
				return
			}
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = fmt.Fprintln(w, "ok")
	}
}
