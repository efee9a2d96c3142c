package modbus

import (
	"cmp"
	"context"
	"errors"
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
	due     time.Time
	polling bool
	backoff time.Duration // 0 while the unit responds
	gap     buffer.Gap    // the readings that were missed since the buffer became full
	status  Status
}

func (p *poller) run(ctx context.Context) {
	defer p.client.close()
	for _, u := range p.units {
		u.due = time.Now()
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
		if !u.polling && (next == nil || u.due.Before(next.due)) {
			next = u
		}
	}
	if next != nil {
		due = time.After(time.Until(next.due))
	}
	select {
	case write := <-p.writes:
		write()
	case <-due:
		next.polling = true
		p.poll(ctx, next)
		next.polling = false
		p.schedule(next)
	case <-stop:
	case <-ctx.Done():
	}
}

// schedule sets the next poll. Polls that are overdue are skipped, not caught up.
func (p *poller) schedule(u *polled) {
	next := u.due.Add(max(u.Interval, u.backoff))
	for _, earliest := range [...]time.Time{time.Now(), p.client.lateUntil[u.id()]} {
		if next.Before(earliest) {
			next = earliest
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	u.status.SkippedPolls += int64(next.Sub(u.due)/u.Interval) - 1
	u.due = next
}

func (p *poller) poll(ctx context.Context, u *polled) {
	in := u.input()
	if !p.o.Door.HasReserve(&in) {
		p.miss(u)
		return
	}
	if p.o.Door.Buffer().Room(ctx, false) != nil {
		return // the gateway is stopping
	}
	p.storeGap(u)
	samples, silent := u.read(ctx, p.client)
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
		p.miss(u)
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
		if s.Err != nil {
			if bad++; bad == 1 {
				reason = s.Name + ": " + s.Err.Error()
			}
		}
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
	s.Online, s.BadPoints, s.Error = silent == nil, bad, reason
	s.Polls, s.BadReadings = s.Polls+1, s.BadReadings+int64(bad)
	if silent == nil {
		u.backoff = 0
		p.o.Presence(u.Name, true, "")
		return
	}
	s.FailedPolls++
	u.backoff = min(max(2*u.backoff, u.Interval), backoffMax)
	p.o.Presence(u.Name, false, silent.Error())
}

// miss notes a poll whose readings the buffer has no room for.
func (p *poller) miss(u *polled) {
	now := time.Now().UnixMilli()
	if u.gap.Count == 0 {
		u.gap = buffer.Gap{Device: u.Name, Cause: causeFull, FirstTimeMs: now}
	}
	u.gap.Count, u.gap.LastTimeMs = u.gap.Count+int64(len(u.points)), now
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
