package consume

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// membership is this process's state in its group.
type membership struct {
	now, ever bool
	since     time.Time // when it began to wait for the group; zero while it does not wait
	reported  bool      // the wait was reported
}

// checkCoordinator returns false if this process waits to join and the group has no coordinator. In that case kgo
// retries forever and discards the reason.
func (r *consumer) checkCoordinator(ctx context.Context) bool {
	if !r.waitsToJoin(time.Now()) {
		return true
	}
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKey, req.CoordinatorKeys = r.group, []string{r.group}
	resp, err := req.RequestWith(ctx, r.metadata)
	if err == nil {
		if err = kerr.ErrorForCode(resp.ErrorCode); !kerr.IsRetriable(err) {
			return true // the client library reports a permanent error itself
		}
		if resp.ErrorMessage != nil && *resp.ErrorMessage != "" {
			err = errors.New(*resp.ErrorMessage)
		}
	}
	if !errors.Is(err, context.Canceled) {
		r.cannotJoin(fmt.Errorf("the group has no coordinator: %w", err), time.Now())
	}
	return false
}

// waitsToJoin reports whether this process waits for its group. kgo joins only once one of the topics exists.
func (r *consumer) waitsToJoin(now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	m, exists := &r.mu.member, false
	for _, t := range r.mu.topics {
		exists = exists || t.known && t.missingCount == 0
	}
	if m.now || !exists {
		m.since = time.Time{}
		return false
	}
	if m.since.IsZero() {
		m.since = now
	}
	return true
}

// sessionFailed records an error after which kgo rejoins, unless it is part of a normal rebalance.
func (r *consumer) sessionFailed(err error, now time.Time) {
	if _, ok := errors.AsType[*kgo.ErrGroupSession](err); ok && !isRebalance(err) && r.waitsToJoin(now) {
		r.cannotJoin(err, now)
	}
}

// cannotJoin reports the cause after the grace period. It fails after --timeout if the command has an end position,
// or if that flag was given and the group was never joined. A slow rebalance does not lead here.
func (r *consumer) cannotJoin(cause error, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := &r.mu.member
	if m.since.IsZero() {
		return // it has joined meanwhile
	}
	waited, ends := now.Sub(m.since), r.until != nil || !m.ever && r.c.Flags().Changed("timeout")
	switch {
	case ends && waited >= r.Timeout:
		r.mu.err = fmt.Errorf("consume: could not join group %s within %v: %w", r.group, r.Timeout, cause)
		r.mu.wake()
	case !m.reported && waited >= r.gracePeriod():
		m.reported = true
		r.note("cannot join group %s: %v; waiting", r.group, cause)
	}
}
