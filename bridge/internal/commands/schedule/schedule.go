// Package schedule starts group commands at local times, at sunrise and at sunset. Each run has an id that all bridges
// compute alike, so it starts once. A run that cannot start within its command's lifetime is recorded as missed.
package schedule

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"sluice/bridge/internal/access/grant"
	"sluice/bridge/internal/commands/group"
	"sluice/bridge/internal/documents"
	"sluice/bridge/internal/idle"
	"sluice/core/inventory"
	"sluice/core/wait"
)

const (
	// schedulesMax leaves each schedule a few runs among those that are kept.
	// Limit: Schedules of commands.
	schedulesMax = 500
	// lateMax keeps a scheduled command from running hours late.
	// Limit: Time to live of a scheduled command.
	lateMax = time.Hour
	// nameBytesMax has room for a line of text.
	nameBytesMax = 200
	// checkInterval is how late a run normally starts at most.
	checkInterval = 2 * time.Second
	// startTimeout has room for selecting a million devices.
	startTimeout = 2 * time.Minute
	// reportedFor is how long a missed run keeps its alert firing, unless the schedule is saved again.
	reportedFor = 24 * time.Hour
)

// Settings is what people edit of a schedule.
type Settings struct {
	Name    string        `json:"name"`
	Select  string        `json:"select"`
	Command group.Command `json:"command"`
	Rate    int           `json:"rate,omitempty"`
	Times
	Paused bool `json:"paused,omitempty"`
}

// Schedule is a stored schedule. It acts for the user who saved it last.
type Schedule struct {
	Settings
	Owner string    `json:"owner"`           // for Options.Lookup
	Scope []string  `json:"scope,omitempty"` // of the owner at that time; nil for all devices
	Since time.Time `json:"since"`           // it has no earlier runs
}

// Document is a version of a schedule.
type Document = documents.Document[Schedule]

// Options of a Scheduler.
type Options struct {
	Store  *documents.Store
	Sender *group.Sender
	// Lookup returns an owner's current grants, or grant.ErrDenied if the owner no longer exists.
	Lookup func(owner string) (*grant.Caller, error)
	Logger *slog.Logger
}

// Scheduler keeps and runs the schedules. It is safe for concurrent use.
type Scheduler struct {
	o         Options
	schedules *documents.Kind[Schedule]
	// obstacles has, by the id of a due run, what last kept it from starting while it still could. Only check uses it.
	obstacles map[string]error

	mu       sync.Mutex
	failures map[string]error // why the due run of a schedule has not started yet
}

// New registers the kind of document.
func New(o Options) *Scheduler {
	return &Scheduler{o: o, schedules: documents.Of[Schedule](o.Store, "command-schedule", schedulesMax)}
}

// Get returns a schedule.
func (s *Scheduler) Get(id string) (Document, bool) { return s.schedules.Get(id) }

// Find is Get after reading the latest edits.
func (s *Scheduler) Find(ctx context.Context, id string) (Document, bool, error) {
	err := s.o.Store.Refresh(ctx)
	d, ok := s.Get(id)
	return d, ok, err
}

// All returns the schedules by name.
func (s *Scheduler) All() []Document {
	all := s.schedules.All()
	slices.SortStableFunc(all, func(a, b Document) int { return strings.Compare(a.Value.Name, b.Value.Name) })
	return all
}

// Order returns the checked order of a schedule's runs.
func (c *Schedule) Order() (group.Order, error) {
	o := group.Order{Select: c.Select, Command: c.Command, Rate: c.Rate, Scope: c.Scope}
	if err := cmp.Or(o.Check(), c.Check()); err != nil {
		return o, err
	}
	if ttl := o.Command.Lifetime(); ttl > lateMax {
		return o, invalid("invalid ttl %v: a scheduled command must expire within %v", ttl, lateMax)
	}
	if strings.TrimSpace(c.Name) == "" || len(c.Name) > nameBytesMax || strings.ContainsFunc(c.Name, unicode.IsControl) {
		return o, invalid("a schedule needs a name of at most %d bytes, on one line", nameBytesMax)
	}
	return o, nil
}

// Save replaces a version of a schedule, or creates it if version is 0.
func (s *Scheduler) Save(ctx context.Context, author, id string, version int64, c Schedule) (Document, error) {
	o, err := c.Order()
	if err != nil {
		return Document{}, err
	}
	c.Command, c.Rate = o.Command, o.Rate
	c.Since, _ = s.o.Sender.Now(ctx) // due allows for a wrong one
	return s.schedules.Put(ctx, author, id, version, c)
}

// Delete removes a version of a schedule. A run that has started continues.
func (s *Scheduler) Delete(ctx context.Context, author, id string, version int64) error {
	return s.schedules.Delete(ctx, author, id, version)
}

// Authorize returns grant.ErrDenied if the owner of a schedule may no longer command all of its scope.
func (s *Scheduler) Authorize(d *Document) error {
	owner, err := s.o.Lookup(d.Value.Owner)
	if errors.Is(err, grant.ErrDenied) || err == nil && !owner.Scope(grant.Command).Covers(d.Value.Scope) {
		return fmt.Errorf("%w: its author %s may no longer command these devices: "+
			"another operator must save the schedule again", grant.ErrDenied, d.Author)
	}
	return err
}

// Run starts the runs that are due, until ctx ends.
func (s *Scheduler) Run(ctx context.Context) {
	for wait.Sleep(ctx, idle.Align(checkInterval)) {
		s.check(ctx)
	}
}

// dueRun is an occurrence that has no run yet.
type dueRun struct {
	occurrence
	schedule *Document
	order    group.Order
}

func (r *dueRun) id() string {
	return fmt.Sprintf("%s:%d:%s", r.schedule.ID, r.schedule.Version, r.date.Format("20060102"))
}

func (r *dueRun) expired(now time.Time) bool { return now.Sub(r.due) >= r.order.Command.Lifetime() }

func (s *Scheduler) check(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	failures, obstacles := map[string]error{}, map[string]error{}
	active := slices.DeleteFunc(s.schedules.All(), func(d Document) bool { return d.Value.Paused })
	if len(active) > 0 {
		now, unverified := s.o.Sender.Now(ctx)
		for _, r := range s.due(active, now, failures) {
			err := unverified
			if err == nil {
				err = s.start(ctx, &r, now)
			}
			if err == nil || errors.Is(err, documents.ErrConflict) {
				continue
			}
			failures[r.schedule.ID], obstacles[r.id()] = err, err
			if r.expired(now) {
				obstacles[r.id()] = s.obstacles[r.id()]
			}
		}
	}
	s.obstacles = obstacles
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures = failures
}

// due returns the occurrences since each schedule's last run, the earliest first.
func (s *Scheduler) due(active []Document, now time.Time, failures map[string]error) (due []dueRun) {
	last := map[string]time.Time{}
	for _, r := range s.o.Sender.All() {
		if last[r.Schedule].IsZero() && !r.Start.After(now) {
			last[r.Schedule] = r.Start
		}
	}
	for i := range active {
		d := &active[i]
		order, err := d.Value.Order()
		if err != nil { // a newer release has written it
			failures[d.ID] = err
			continue
		}
		since := d.Value.Since
		if since.Sub(now) > lateMax { // it was saved by a wrong clock
			since = cmp.Or(last[d.ID], now.Add(-time.Minute))
		}
		from := slices.MaxFunc([]time.Time{since, last[d.ID], now.Add(-group.Retention)}, time.Time.Compare)
		for o := range d.Value.between(from, now) {
			order.Author, order.Schedule, order.Start = d.Author, d.ID, o.due
			due = append(due, dueRun{o, d, order})
		}
	}
	slices.SortStableFunc(due, func(a, b dueRun) int { return a.due.Compare(b.due) })
	return due
}

// start starts a run or records it as missed. After an error, the next check tries again.
func (s *Scheduler) start(ctx context.Context, r *dueRun, now time.Time) error {
	if _, ok := s.o.Sender.Get(r.id()); ok {
		return nil
	}
	current, _, err := s.Find(ctx, r.schedule.ID)
	if err != nil || current.Version != r.schedule.Version {
		return err
	}
	if r.expired(now) {
		err = cmp.Or(s.obstacles[r.id()], errors.New("no bridge was running and connected to the core"))
	} else {
		if err = s.Authorize(r.schedule); err == nil {
			_, err = s.o.Sender.Start(ctx, r.id(), r.order, nil)
		}
		if !errors.Is(err, grant.ErrDenied) && !errors.As(err, new(inventory.InvalidError)) {
			return err
		}
	}
	if failed := s.o.Sender.Miss(ctx, r.id(), r.order, err.Error()); failed != nil {
		return failed
	}
	s.o.Logger.Warn("missed a run of a schedule", "schedule", r.schedule.Value.Name, "due", r.due, "error", err)
	return nil
}

// Missed returns the recent runs that were missed, or not sent in time, since their schedules were saved. The newest
// comes first.
func (s *Scheduler) Missed() (missed []group.Run) {
	for _, r := range s.o.Sender.All() {
		d, ok := s.Get(r.Schedule)
		if ok && r.Problem != "" && strings.HasPrefix(r.ID, fmt.Sprintf("%s:%d:", d.ID, d.Version)) &&
			s.o.Sender.Time().Sub(r.Failed) < reportedFor {
			missed = append(missed, r)
		}
	}
	return missed
}

// Problem returns that runs were missed, or why a due one has not started.
func (s *Scheduler) Problem() error {
	if missed := s.Missed(); len(missed) > 0 {
		d, _ := s.Get(missed[0].Schedule)
		return fmt.Errorf("missed runs: %d; the schedule %q was due at %s, but %s", len(missed), d.Value.Name,
			missed[0].Start.In(cmp.Or(zoneOf(d.Value.TimeZone), time.UTC)).Format("2006-01-02 15:04 MST"),
			missed[0].Problem)
	}
	for _, d := range s.All() {
		if err := s.Failure(d.ID); err != nil {
			return fmt.Errorf("the schedule %q cannot start: %w", d.Value.Name, err)
		}
	}
	return nil
}

// Failure returns why the due run of a schedule has not started yet.
func (s *Scheduler) Failure(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures[id]
}
