package command

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/devicemsg"
	"sluice/core/vfs"
)

// core is what outlives a gateway: the command topic, the claim and the states.
type core struct {
	mu       sync.Mutex // held for changes, which a power cut may coincide with
	records  []devicemsg.Record
	claim    devicemsg.Claim
	statuses []devicemsg.Status
}

func (c *core) change(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

// rig is a running queue. It does the downlink's work when a test calls sync.
type rig struct {
	*Queue
	t        *testing.T
	core     *core
	stop     func()
	seen     int           // statuses that expect has checked
	wallStep *atomic.Int64 // nanoseconds by which the wall clock has been set
}

func start(t *testing.T, fs vfs.FS, c *core, machine string) *rig {
	t.Helper()
	config := Default()
	config.QueueLimit = 4
	step := new(atomic.Int64)
	clock := &devicemsg.Clock{Wall: func() time.Time { return time.Now().Add(time.Duration(step.Load())) }}
	q, err := Open(config, Options{
		FS: fs, File: FileName, Gateway: "gw", Machine: machine, Clock: clock,
		Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); q.Run(ctx) }()
	r := &rig{Queue: q, t: t, core: c, stop: func() { cancel(); <-done }, seen: len(c.statuses), wallStep: step}
	t.Cleanup(r.stop)
	return r
}

func inBubble(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) { test(t, start(t, vfs.NewMem(), &core{}, "")) })
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// produce appends commands for the device "d", and syncs.
func (r *rig) produce(values ...string) {
	for _, value := range values {
		record := devicemsg.Record{
			Offset: int64(len(r.core.records)), Appended: time.Now(), Key: []byte("d"), Value: []byte(value),
		}
		r.core.change(func() { r.core.records = append(r.core.records, record) })
	}
	r.sync()
}

func (r *rig) sync() {
	r.o.Clock.Observe(time.Now(), time.Now())
	r.fetch()
	r.collect()
	r.renew()
}

func (r *rig) fetch() {
	c := r.core
	if c.claim.Run != "" && !r.Owns(c.claim) {
		r.Adopt(c.claim, slices.DeleteFunc(slices.Clone(c.records), func(rec devicemsg.Record) bool {
			return !c.claim.IsOpen(rec.Offset)
		}))
	}
	r.must(r.Accept(r.t.Context(), c.records[r.Position().Next:], int64(len(c.records)), false))
	r.renew()
}

func (r *rig) renew() {
	claim, err := r.Claim(r.t.Context())
	r.must(err)
	r.core.change(func() { r.core.claim = claim })
	r.Claimed(claim)
	synctest.Wait()
}

func (r *rig) collect() {
	synctest.Wait()
	statuses, token, _ := r.Reports(1 << 30)
	r.core.change(func() { r.core.statuses = append(r.core.statuses, statuses...) })
	r.Reported(token)
}

// expect checks the new statuses. Each is "ID STATE", followed by its response if it has one.
func (r *rig) expect(want ...string) {
	r.t.Helper()
	r.collect()
	var got []string
	for _, s := range r.core.statuses[r.seen:] {
		line := fmt.Sprint(s.ID, " ", s.State)
		if s.Response != nil {
			line += " " + string(s.Response)
		}
		got = append(got, line)
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("statuses %q, want %q\n%+v", got, want, r.core.statuses[r.seen:])
	}
	r.seen = len(r.core.statuses)
}

func (r *rig) answer(id string, state devicemsg.State, response string) {
	r.t.Helper()
	a := Answer{ID: id, Device: "d", User: "u", State: state}
	if response != "" {
		a.Response = []byte(response)
	}
	r.must(r.Answer(a))
	synctest.Wait()
}

// connection is a connection of the device "d".
type connection struct {
	*Link
	t   *testing.T
	as  Readiness
	mu  sync.Mutex // a timer's Send is not ordered after an earlier expect
	got []string
}

func (r *rig) connect(as Readiness) *connection {
	c := &connection{t: r.t, as: as}
	c.Link = r.Attach("d", "u", c)
	synctest.Wait()
	return c
}

func (c *connection) Ready(*devicemsg.Command) Readiness { return c.as }

func (c *connection) Send(_ context.Context, command *devicemsg.Command, _ Readiness, _ time.Duration) error {
	if !time.Now().Before(command.Expires) {
		c.t.Errorf("%s was sent after its expiry", command.ID)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.got = append(c.got, command.ID)
	return nil
}

// expect checks all commands that the connection has received.
func (c *connection) expect(ids ...string) {
	c.t.Helper()
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(c.got, ids) {
		c.t.Fatalf("the device received %q, want %q", c.got, ids)
	}
}
