package rollout

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"
	"time"

	"sluice/bridge/internal/access/grant"
	"sluice/bridge/internal/commands/group"
	"sluice/bridge/internal/documents"
	"sluice/bridge/internal/idle"
	"sluice/core/devicemsg"
	"sluice/core/wait"
)

const (
	// stepInterval is how current the progress is. A step sends to at most one chunk of each rollout.
	stepInterval = 2 * time.Second
	// stepTimeout limits one step of one rollout. The next continues from what it has stored.
	stepTimeout = time.Minute
	// idleFactor keeps large rollouts from taking more than a fifth of a CPU.
	idleFactor = 4
	// retention is how long an ended rollout is kept.
	// Limit: Time for which an ended rollout is listed.
	retention = 30 * 24 * time.Hour
	// orphanAge is far longer than a start takes between its chunks and its rollout.
	orphanAge = 10 * time.Minute
)

// Run advances the rollouts that any bridge has started, until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	for pause := stepInterval; wait.Sleep(ctx, idle.Align(pause)); {
		began := time.Now()
		if err := s.stepAll(ctx); ctx.Err() == nil {
			s.stepping.Set(err)
		}
		pause = min(max(stepInterval, idleFactor*time.Since(began)), stepTimeout/2)
	}
	return nil
}

// Problem returns why rollouts do not progress, including those that the bridge has stopped.
func (s *Service) Problem() error {
	errs := []error{s.stepping.Err()}
	for _, d := range s.rollouts.All() {
		if r := &d.Value; r.State == stopped {
			errs = append(errs, fmt.Errorf("the rollout %s of %s has stopped: %s: resume or abort it",
				d.ID, r.Artifact, r.Reason))
		}
	}
	return errors.Join(errs...)
}

// Counts returns the numbers of rollouts that are running, and that the bridge has stopped.
func (s *Service) Counts() (active, halted int) {
	for _, d := range s.rollouts.All() {
		switch d.Value.State {
		case running:
			active++
		case stopped:
			halted++
		}
	}
	return active, halted
}

func (s *Service) stepAll(ctx context.Context) error {
	if s.o.Store.Ready() != nil {
		return nil // the store reports it
	}
	var errs []error
	attempt := func(what string, do func(context.Context) error) {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		if err := do(ctx); err != nil && !errors.Is(err, documents.ErrConflict) { // another bridge was faster
			errs = append(errs, fmt.Errorf("%s: %w", what, err))
		}
	}
	observe := sync.OnceValue(func() *Fleet {
		f := s.o.Observe()
		f.reported = s.reportedVersion
		return f
	})
	for _, d := range s.rollouts.All() {
		attempt("rollout "+d.ID, func(ctx context.Context) error { return s.step(ctx, &d, observe) })
	}
	attempt("cancel the commands of rollouts", s.recall)
	attempt("delete old rollouts", s.prune)
	return errors.Join(errs...)
}

func (s *Service) reportedVersion(id string) string {
	d, _ := s.o.Registry.Device(id)
	return d.Firmware.Version
}

// recall cancels the commands that have not started, unless their rollout is running.
func (s *Service) recall(ctx context.Context) error {
	if len(s.rollouts.All()) == 0 {
		return nil
	}
	for _, run := range s.o.Sender.All() {
		if run.Rollout == "" || run.CancelledBy != "" || run.State != group.Sending && run.State != group.Waiting {
			continue
		}
		if d, _ := s.rollouts.Get(run.Rollout); d.Value.State != running && d.Value.State != done {
			if _, err := s.o.Sender.Cancel(ctx, run.ID, "rollout "+run.Rollout); err != nil {
				return err
			}
		}
	}
	return nil
}

// step stores the progress and then evaluates it, so that nothing is sent after a failure that stops the rollout.
func (s *Service) step(ctx context.Context, d *documents.Document[rollout], observe func() *Fleet) error {
	r := d.Value
	p, err := s.progressOf(d)
	if r.isEnded() && !s.isUnderWay(&r, p) {
		return nil
	} else if err != nil {
		return err
	}
	now, err := s.o.Sender.Now(ctx)
	if err != nil {
		return err
	}
	for n := range p {
		if err := s.update(ctx, &r, p, n, observe(), now); err != nil {
			return err
		}
	}
	if r.State != running {
		return nil
	}
	if err := s.authorize(&r); errors.Is(err, grant.ErrDenied) {
		r.State, r.Reason = stopped, "the administrator who started or resumed it no longer has the permission"
	} else if err != nil {
		return err
	} else {
		r.evaluate(r.tallies(p), now)
	}
	if r.State == d.Value.State && r.Stage == d.Value.Stage {
		return s.issue(ctx, d, p, now)
	}
	if _, err = s.rollouts.Put(ctx, "", d.ID, d.Version, r); err == nil {
		s.o.Logger.Info("rollout changed", "id", d.ID, "state", r.State, "stage", r.Stage+1, "reason", r.Reason)
	}
	return err
}

// isUnderWay reports whether some target's state can change without a new command.
func (s *Service) isUnderWay(r *rollout, p progress) bool {
	for n := range p {
		_, started := s.o.Sender.Get(r.runID(n, p[n].Value.Waves+1))
		if started || slices.ContainsFunc(p[n].Value.Targets, func(t target) bool { return t.isUnderWay() }) {
			return true
		}
	}
	return false
}

// authorize returns grant.ErrDenied if a rollout's owner could no longer start it. Without a login, whether a visitor
// is an administrator depends on the request.
func (s *Service) authorize(r *rollout) error {
	owner, err := s.o.Lookup(r.Owner)
	if err == nil && (!owner.Scope(grant.Command).Covers(r.Scope) ||
		r.Owner != "" && !owner.Scope(grant.Administer).Covers(r.Scope)) {
		return grant.ErrDenied
	}
	return err
}

// edit changes a copy of a chunk, and stores it if it differs.
func (s *Service) edit(ctx context.Context, d *documents.Document[chunk], change func(*chunk) error) (err error) {
	old, c := &d.Value, d.Value
	c.Targets = slices.Clone(c.Targets)
	if err := change(&c); err != nil || c.Waves == old.Waves && c.Round == old.Round &&
		slices.Equal(c.Targets, old.Targets) {
		return err
	}
	*d, err = s.chunks.Put(ctx, "", d.ID, d.Version, c)
	return err
}

// update applies to a chunk what has happened since it was stored.
func (s *Service) update(ctx context.Context, r *rollout, p progress, n int, fleet *Fleet, now time.Time) error {
	return s.edit(ctx, &p[n], func(c *chunk) error {
		waves := map[int]bool{}
		for i := range c.Targets {
			t := &c.Targets[i]
			if c.Round < r.Round {
				t.forgive(r, c.Round < r.Retried)
			}
			if t.hasCommand() {
				waves[t.Wave] = true
			}
		}
		c.Round = max(c.Round, r.Round)
		for wave := range waves {
			if err := s.follow(ctx, r, c, n, wave, now); err != nil {
				return err
			}
		}
		if _, started := s.o.Sender.Get(r.runID(n, c.Waves+1)); started {
			if err := s.follow(ctx, r, c, n, c.Waves+1, now); err != nil {
				return err
			}
			c.Waves++
		}
		for i := range c.Targets {
			c.Targets[i].observe(r, fleet, now)
		}
		return nil
	})
}

// follow applies the results of a run. One that the chunk does not account for yet takes over its pending targets.
func (s *Service) follow(ctx context.Context, r *rollout, c *chunk, n, wave int, now time.Time) error {
	run, exists := s.o.Sender.Get(r.runID(n, wave))
	targets := map[string]*target{}
	for i := range c.Targets {
		if t := &c.Targets[i]; t.hasCommand() && t.Wave == wave || t.needsCommand() && wave > c.Waves {
			if targets[t.ID] = t; !exists { // it expired more than a week ago
				t.requeue("")
			}
		}
	}
	_, err := s.o.Sender.Results(ctx, &run, func(result *group.Result) {
		if t := targets[r.idOf(result.Device, result.Gateway)]; t != nil {
			if t.Wave != wave {
				t.Wave, t.Since = wave, now.Unix()
			}
			t.follow(r, result, run.CancelledBy != "", now)
		}
	})
	return err
}

// issue starts a run for the first chunk with targets that are due, and for those of them that need the same command.
func (s *Service) issue(ctx context.Context, d *documents.Document[rollout], p progress, now time.Time) error {
	r, n, due := &d.Value, 0, map[string]bool{}
	var install devicemsg.Install
	for i, t := range p.targets {
		if i >= r.Ends[r.Stage] || len(due) > 0 && i/chunkSize != n {
			break
		} else if t.isDue(now) && (len(due) == 0 || t.install(r) == install) {
			n, install, due[t.ID] = i/chunkSize, t.install(r), true
		}
	}
	if len(due) == 0 {
		return nil
	}
	if err := s.exclude(ctx, d, &p[n], r.order(d.ID, install, due), now); err != nil || len(due) == 0 {
		return err
	}
	if err := s.o.Store.Refresh(ctx); err != nil {
		return err
	}
	if latest, _ := s.rollouts.Get(d.ID); latest.Version != d.Version {
		return nil // it may have been paused
	}
	_, err := s.o.Sender.Start(ctx, r.runID(n, p[n].Value.Waves+1), r.order(d.ID, install, due), nil)
	return err
}

// exclude removes from an order the targets that cannot be addressed now, and stores why.
func (s *Service) exclude(
	ctx context.Context, d *documents.Document[rollout], c *documents.Document[chunk], order group.Order,
	now time.Time,
) error {
	plan, err := s.o.Sender.Plan(ctx, order)
	if err != nil {
		return err
	} else if plan.Denied != nil {
		return plan.Denied
	}
	reasons := map[string]string{}
	for id := range order.IDs {
		reasons[id] = gone
	}
	for _, t := range plan.Targets {
		reasons[d.Value.idOf(t.ID, t.Gateway)] = t.Skipped
	}
	return s.edit(ctx, c, func(c *chunk) error {
		for i := range c.Targets {
			if t := &c.Targets[i]; reasons[t.ID] != "" {
				t.exclude(reasons[t.ID], now)
				delete(order.IDs, t.ID)
			}
		}
		return nil
	})
}

// prune deletes the rollouts that ended long ago, and the chunks that belong to no rollout.
func (s *Service) prune(ctx context.Context) error {
	used, orphans := map[string]bool{}, map[string]time.Time{}
	for _, d := range s.rollouts.All() {
		if used[d.Value.Key] = true; !d.Value.isEnded() || s.o.Sender.Time().Sub(d.Value.Ended) < retention {
			continue
		}
		if now, unverified := s.o.Sender.Now(ctx); unverified == nil && now.Sub(d.Value.Ended) >= retention {
			return s.rollouts.Delete(ctx, "", d.ID, d.Version)
		}
	}
	for _, d := range s.chunks.All() {
		since, known := s.orphans[d.ID]
		switch {
		case used[path.Dir(d.ID)]:
		case !known:
			orphans[d.ID] = time.Now()
		case time.Since(since) < orphanAge:
			orphans[d.ID] = since
		default:
			if err := s.chunks.Delete(ctx, "", d.ID, d.Version); err != nil {
				return err
			}
		}
	}
	s.orphans = orphans
	return nil
}
