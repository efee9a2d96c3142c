package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// heal waits until the cluster has healed. If it does not, that is a violation; a restart of the node, and then its
// replacement by an empty one, show what would help, and let the run go on. until is when the cluster had healed, or
// was given up the first time.
func (r *run) heal(ctx context.Context, o *Outcome, node int) (healed bool, until time.Duration) {
	err := r.awaitRecovery(ctx, o)
	until = time.Since(r.start)
	for _, help := range []struct {
		what string
		do   func(context.Context, int) error
	}{{"restarted", r.restart}, {"replaced by an empty one", r.replace}} {
		if err == nil || ctx.Err() != nil || node == 0 {
			break
		}
		o.Wrong, o.Helped = err.Error(), help.what
		r.evidence(ctx, o.Number)
		r.say("     NOT RECOVERED: %v; the node will be %s", err, help.what)
		if err = help.do(ctx, node); err == nil {
			err = r.awaitRecovery(ctx, o)
		}
	}
	if err != nil {
		o.Wrong, o.Helped = err.Error(), "nothing"
		return false, until
	}
	o.Healed = time.Since(r.start)
	return true, until
}

// awaitRecovery waits until the cluster is healthy. A timeout says nothing about a cluster that had less than half of
// the machine, or that is still copying all that the run has written. The wait then continues while the run may last.
func (r *run) awaitRecovery(ctx context.Context, o *Outcome) error {
	for {
		began, copying := time.Now(), refill{}
		err := r.cluster.await(ctx, healMax, "wait for recovery", func() error {
			err := errors.Join(r.cluster.healthy(ctx), r.repaired(), r.served())
			if err != nil {
				o.Last = err.Error()
			}
			if err != nil && time.Since(began) > healMax/2 { // late, so that it does not slow usual recoveries
				if views, err := r.cluster.views(ctx); err == nil {
					copying.observe(views)
				}
			}
			return err
		})
		switch {
		case !errors.Is(err, errWaited) || ctx.Err() != nil || time.Since(r.start) > r.o.DurationMax:
			return err
		case 2*r.stalls.since(began) > time.Since(began):
			r.say("     the machine is too busy; still waiting: %s", o.Last)
		case copying.advanced():
			r.say("     a replica is copying segments; still waiting: %s", o.Last)
		default:
			return err
		}
	}
}

// served checks that every partition takes writes: what the nodes say of themselves is not enough.
func (r *run) served() error {
	if who, silent := r.timeline.silent(time.Now(), servedMax); silent {
		return fmt.Errorf("%w: %s has had no acknowledged write for %v", errUnhealthy, who, servedMax)
	}
	return nil
}

// evidence keeps what the nodes say of themselves at a moment when something is wrong.
func (r *run) evidence(ctx context.Context, number int) {
	for i := range r.cluster.nodes {
		for _, what := range []string{"status", "debug/pprof/goroutine?debug=2"} {
			body, err := get(ctx, "http://"+r.cluster.http(i+1)+"/"+what)
			if err != nil {
				body = []byte(err.Error())
			}
			page := strings.NewReplacer("/", "-", "?", "-", "=", "").Replace(what)
			name := fmt.Sprintf("fault-%d-core-%d-%s.txt", number, i+1, page)
			if err := os.WriteFile(filepath.Join(r.cluster.dir, name), body, 0o644); err != nil {
				r.say("     %v", err)
			}
		}
	}
}
