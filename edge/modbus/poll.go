package modbus

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"sluice/core/payload"
	"sluice/edge/buffer"
	"sluice/edge/ingest"
)

const (
	// backoffMax limits the time between two polls of a silent unit, unless its interval is longer.
	backoffMax = time.Minute
	// topicPrefix and a unit's name are the MQTT topic by which its readings are routed.
	topicPrefix = "modbus/"
	// causeFull is the cause in the gap record of polls that were skipped.
	causeFull = "buffer full"
)

// poller serves one line.
type poller struct {
	o      Options
	client *client
	units  []*polled
	writes chan func() // run between two polls, or while a poll waits

	mu sync.Mutex // guards the status of the units
}

// polled is a unit with its schedule.
type polled struct {
	*unit
	polling bool
	backoff time.Duration     // 0 while the unit responds
	gap     buffer.Gap        // the readings that were missed since the buffer became full
	bad     map[string]string // the errors of the points' last polls, by name
	status  Status
}

func (p *poller) run(ctx context.Context) {
	defer p.client.close()
	for _, u := range p.units {
		u.bad = map[string]string{}
		u.pollNow()
	}
	p.client.idle = func(until time.Time) {
		for ctx.Err() == nil && time.Now().Before(until) {
			p.serve(ctx, time.After(time.Until(until)))
		}
	}
	for ctx.Err() == nil {
		p.serve(ctx, nil)
	}
	for _, u := range p.units {
		p.storeGap(u)
	}
}

// serve runs the next write or poll, unless stop comes first. A poll that waits for its unit calls it too.
func (p *poller) serve(ctx context.Context, stop <-chan time.Time) {
	var next *polled
	var due <-chan time.Time
	for _, u := range p.units {
		if !u.polling && (next == nil || u.due().Before(next.due())) {
			next = u
		}
	}
	if next != nil {
		due = time.After(time.Until(next.due()))
	}
	select {
	case write := <-p.writes:
		write()
	case <-due:
		groups := slices.DeleteFunc(slices.Clone(next.groups), func(g *group) bool { return g.due.After(time.Now()) })
		next.polling = true
		p.poll(ctx, next, groups)
		next.polling = false
		p.schedule(next, groups, time.Now())
	case <-stop:
	case <-ctx.Done():
	}
}

func (u *unit) due() time.Time {
	return slices.MinFunc(u.groups, func(a, b *group) int { return a.due.Compare(b.due) }).due
}

func (u *unit) pollNow() {
	now := time.Now()
	for _, g := range u.groups {
		g.due = now
	}
}

// schedule sets the next poll of groups. Polls that are overdue are skipped, not caught up.
func (p *poller) schedule(u *polled, groups []*group, now time.Time) {
	var skipped int64
	for _, g := range groups {
		next := g.due.Add(max(g.interval, u.backoff))
		if u.Align { // the next multiple follows
			next = next.Add(-g.interval)
		}
		for _, earliest := range [...]time.Time{now, p.client.lateUntil[u.id()]} {
			if next.Before(earliest) {
				next = earliest
			}
		}
		if u.Align { // the wait is monotonic, and begins from the wall clock as it is now
			wall := time.Duration(now.UnixNano()) + next.Sub(now)
			next = next.Add(g.interval - wall%g.interval)
		}
		skipped, g.due = max(skipped, int64(next.Sub(g.due)/g.interval)-1), next
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	u.status.SkippedPolls += skipped
}

func (p *poller) poll(ctx context.Context, u *polled, groups []*group) {
	in := u.input()
	if !p.o.Door.HasReserve(&in) {
		p.miss(u, groups)
		return
	}
	if p.o.Door.Buffer().Room(ctx, false) != nil {
		return // the gateway is stopping
	}
	p.storeGap(u)
	samples, silent := u.readGroups(ctx, p.client, groups)
	if ctx.Err() != nil {
		return
	}
	in.Time = time.Now()
	readings := make([]payload.Reading, len(samples))
	for i, s := range samples {
		readings[i] = payload.Reading{
			Time: cmp.Or(s.at, in.Time).UnixMilli(), Device: u.Name, Zone: u.Zone,
			Measure: s.Name, Unit: s.Unit, Value: s.Value,
		}
		if s.Err != nil {
			reason := s.Err.Error()
			readings[i].Quality = payload.QualityBad
			readings[i].Labels = payload.WithLabel(nil, "error", reason[:min(len(reason), payload.LabelBytesMax)])
		}
	}
	if errors.Is(p.o.Door.PutReadings(&in, readings), buffer.ErrFull) { // after any other error the gateway stops
		p.miss(u, groups)
	}
	p.observe(u, samples, silent)
}

func (u *polled) input() ingest.Input {
	return ingest.Input{Client: u.Name, Topic: topicPrefix + u.Name, Time: time.Now()}
}

// observe updates the backoff, the presence and the status after a poll, and logs changes.
func (p *poller) observe(u *polled, samples []Sample, silent error) {
	bad, reason := 0, ""
	for _, s := range samples {
		if delete(u.bad, s.Name); s.Err != nil {
			bad, u.bad[s.Name] = bad+1, s.Name+": "+s.Err.Error()
		}
	}
	for i := 0; reason == "" && len(u.bad) > 0; i++ {
		reason = u.bad[u.points[i].name]
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s, logger := &u.status, p.o.Logger
	switch {
	case silent != nil && u.backoff == 0:
		logger.Warn("Modbus unit is not responding", "device", u.Name, "url", s.URL, "id", s.ID, "error", silent)
	case silent == nil && u.backoff > 0:
		logger.Info("Modbus unit is responding again", "device", u.Name)
	case silent == nil && bad > 0 && s.BadReadings == 0:
		logger.Warn("Modbus unit has points that cannot be read", "device", u.Name, "points", bad, "first", reason)
	}
	s.Online, s.BadPoints, s.Error = silent == nil, len(u.bad), reason
	s.Polls, s.BadReadings = s.Polls+1, s.BadReadings+int64(bad)
	if silent == nil {
		u.backoff = 0
		p.o.Presence(u.Name, true, "")
		return
	}
	s.FailedPolls++
	u.backoff = min(max(2*u.backoff, u.groups[0].interval), backoffMax)
	p.o.Presence(u.Name, false, silent.Error())
}

// miss notes a poll whose readings the buffer has no room for.
func (p *poller) miss(u *polled, groups []*group) {
	now := time.Now().UnixMilli()
	if u.gap.Count == 0 {
		u.gap = buffer.Gap{Device: u.Name, Cause: causeFull, FirstTimeMs: now}
	}
	for _, g := range groups {
		u.gap.Count, u.gap.LastTimeMs = u.gap.Count+int64(len(g.points)), now
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	u.status.SkippedPolls++
}

func (p *poller) storeGap(u *polled) {
	if u.gap.Count > 0 {
		in := u.input()
		_ = p.o.Door.PutGap(&in, u.gap) // it fails only if the buffer has failed, which the gateway reports
		u.gap = buffer.Gap{}
	}
}
