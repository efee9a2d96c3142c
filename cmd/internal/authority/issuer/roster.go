package issuer

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"sluice/core/acl"
	"sluice/core/systopic"
	"sluice/core/tlsfile"
	"sluice/core/topiclog"
	"sluice/core/wait"
)

const (
	// loadWait is how long a gateway's connection waits for a node that is loading the ledger.
	loadWait = 10 * time.Second
	// The pause after a failed read doubles between these.
	followPauseMin, followPauseMax = 100 * time.Millisecond, 5 * time.Second
)

var errLoading = errors.New("the node cannot admit gateways until it has read the topic " + systopic.Enrolment)

// Roster is a node's copy of the ledger, by which it admits the connections of gateways. While the topic cannot be
// read, the last copy applies.
type Roster struct {
	table   topiclog.Table[entry]
	now     func() time.Time
	updated wait.Notifier
	stopped chan struct{}
}

// NewRoster returns a roster that is empty until it runs.
func NewRoster(now func() time.Time) *Roster {
	return &Roster{table: topiclog.Table[entry]{Decode: decodeEntry}, now: now, stopped: make(chan struct{})}
}

// follower calls updated whenever the table is current.
type follower struct {
	*topiclog.Table[entry]
	updated func()
}

func (f follower) CaughtUp() {
	f.Table.CaughtUp()
	f.updated()
}

// Run follows the topic until ctx ends. It calls recheck after each change, and every few seconds.
func (r *Roster) Run(ctx context.Context, connect Connect, recheck func(), logger *slog.Logger) error {
	defer close(r.stopped)
	client, err := connect()
	if err != nil {
		return err
	}
	defer client.Close()
	var position topiclog.Position
	var pause wait.Backoff
	handler := follower{&r.table, func() {
		pause = 0
		r.updated.Notify()
		recheck()
	}}
	for {
		err := topiclog.Follow(ctx, client, systopic.Enrolment, &position, handler)
		if pause == 0 && ctx.Err() == nil {
			logger.Warn("cannot read the ledger of gateways; revocations are delayed", "error", err)
		}
		if !wait.Sleep(ctx, pause.Next(followPauseMin, followPauseMax)) {
			return nil
		}
	}
}

// Denied returns why a certificate is revoked or superseded, or "". Revoking a name also revokes its certificates of
// other CAs, because the disk of a gateway that joined later still has the one from `sluice init`.
func (r *Roster) Denied(c *x509.Certificate) string {
	e, _ := r.table.Get(gatewayKey(c.Subject.CommonName))
	switch g := e.Gateway; {
	case tlsfile.FromGatewayCA(c):
		return g.denies(c, r.now())
	case (g.Revoked || g.RevokedBelow > 0) && g.Name == c.Subject.CommonName &&
		slices.Contains(c.Subject.OrganizationalUnit, acl.RoleGateway):
		return deniedRevoked
	}
	return ""
}

// Principal returns the principal of a verified certificate of the gateway CA. It waits for the ledger to be loaded.
func (r *Roster) Principal(c *x509.Certificate) (string, error) {
	if err := CheckName(c.Subject.CommonName); err != nil {
		return "", err
	}
	timeout := time.After(loadWait)
	for updated := r.updated.Wait(); r.table.Current().IsZero(); updated = r.updated.Wait() {
		select {
		case <-updated:
		case <-timeout:
			return "", errLoading
		case <-r.stopped:
			return "", errLoading
		}
	}
	if reason := r.Denied(c); reason != "" {
		return "", fmt.Errorf("reject the certificate of %s: %s", c.Subject.CommonName, reason)
	}
	return "User:gateway/" + c.Subject.CommonName, nil
}

// Pending returns the number of requests that wait for approval.
func (r *Roster) Pending() (n int) {
	now := r.now()
	for _, e := range r.table.All() {
		for _, request := range e.Gateway.Pending(now) {
			if !request.Approved {
				n++
			}
		}
	}
	return n
}
