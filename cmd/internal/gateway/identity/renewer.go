package identity

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"sluice/core/wait"
)

const (
	// The pause after a failure doubles from pauseMin to pauseMax, or to a part of a short lifetime. An attempt costs
	// about 8 KB.
	pauseMin, pauseMax = time.Second, 30 * time.Minute
	pausesPerLifetime  = 16
	// checkEvery is how often a wait compares the clocks and checks the uplink. That causes no traffic.
	checkEvery = 5 * time.Second
	// failuresTolerated is how often a due renewal may fail without an alarm, as during an election.
	failuresTolerated = 2
)

// Renewer renews a gateway's certificate whenever the cluster finds it due.
type Renewer struct {
	Identity func() *Identity // with the current settings
	Machine  string
	Rejected func() bool // reports whether the cluster rejects the gateway's connections
	Logger   *slog.Logger

	mu struct {
		sync.Mutex
		certificate        *x509.Certificate
		alarm              string
		renewals, failures int64
	}
}

// Run renews until ctx ends.
func (r *Renewer) Run(ctx context.Context) error {
	var pause wait.Backoff
	r.load()
	for failed, due := 0, false; ctx.Err() == nil; {
		response, err := r.Identity().Renew(ctx, r.Machine)
		c := r.load()
		limit := pauseMax
		if c != nil {
			limit = min(limit, max(pauseMin, c.NotAfter.Sub(c.NotBefore)/pausesPerLifetime))
		}
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			failed++
			// After a start, only the gateway's own clock can say whether the failure matters yet.
			due = due || c == nil || time.Until(c.NotAfter) < time.Since(c.NotBefore)
			r.fail(err, errors.As(err, new(RefusedError)) || due && failed > failuresTolerated)
			wait.Sleep(ctx, pause.Next(pauseMin, limit))
			continue
		}
		if r.fail(nil, false); failed > 0 || !r.Rejected() {
			pause = 0
		}
		failed, due = 0, r.await(ctx, response.RenewIn, pause.Next(pauseMin, limit))
	}
	return nil
}

// await waits until the renewal is due and returns true. It returns false earlier if the cluster rejects the gateway,
// but not before atLeast. The wall clock counts too, because the monotonic one stands still while the host sleeps.
func (r *Renewer) await(ctx context.Context, renewIn, atLeast time.Duration) (due bool) {
	for began := time.Now(); wait.Sleep(ctx, min(checkEvery, max(renewIn-time.Since(began), pauseMin/10))); {
		elapsed := time.Since(began)
		if elapsed >= renewIn || time.Since(began.Round(0)) >= renewIn {
			return true
		}
		if elapsed >= atLeast && r.Rejected() {
			break
		}
	}
	return false
}

// load reads the certificate in use. Renew reports a file that cannot be read.
func (r *Renewer) load() *x509.Certificate {
	c, err := r.Identity().Certificate()
	r.mu.Lock()
	defer r.mu.Unlock()
	if old := r.mu.certificate; err == nil && c != nil {
		if r.mu.certificate = c; old != nil && !old.Equal(c) {
			r.mu.renewals++
			r.Logger.Info("renewed the certificate", "expires", c.NotAfter)
		}
	}
	return r.mu.certificate
}

// fail records the result of an attempt. An alarm keeps its text until the cluster decides, because the errors of a
// link vary, and each new text is reported and notified.
func (r *Renewer) fail(err error, alarming bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.mu.alarm = ""
		return
	}
	r.mu.failures++
	alarm := "cannot renew the certificate: " + err.Error()
	if alarming && alarm != r.mu.alarm && (r.mu.alarm == "" || errors.As(err, new(RefusedError))) {
		r.mu.alarm = alarm
		r.Logger.Warn("cannot renew the certificate", "error", err)
	}
}

// State returns the certificate in use, which is nil at first, and why its renewal fails, if it does.
func (r *Renewer) State() (c *x509.Certificate, alarm string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.certificate, r.mu.alarm
}

// WritePrometheus writes the metrics.
func (r *Renewer) WritePrometheus(w io.Writer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, _ = fmt.Fprintf(w, "sluice_certificate_renewals_total %d\nsluice_certificate_renewal_failures_total %d\n",
		r.mu.renewals, r.mu.failures)
}
