package buffer

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"sluice/core/commitlog"
	"sluice/core/payload/canonical"
	"sluice/core/record"
)

// Causes in gap records.
const (
	causeFull    = "buffer full"
	causeOld     = "too old"
	causeThinned = "thinned out"
)

// holdPatience is how long the uplink may read what it plans next before a segment that it could need is left alone.
const holdPatience = time.Second

// shrink makes the log as small as it has to be: it drops the oldest messages, or thins them out and drops them when that is of no use any more.
func (b *Buffer) shrink(ctx context.Context) {
	for ctx.Err() == nil && b.log.Bytes() > b.limit() {
		gave, err := false, error(nil)
		protected := b.protectedLanes()
		if b.o.WhenFull == Thin {
			gave, err = b.thinNext(protected)
		}
		if !gave && err == nil {
			gave, err = b.dropNext(protected)
		}
		if err != nil {
			b.trouble("cannot free space in the buffer", err)
		}
		if !gave {
			return
		}
		b.passBare()
	}
}

// dropAged gives up segments whose newest message is older than the budget of age.
func (b *Buffer) dropAged(ctx context.Context) {
	for ctx.Err() == nil {
		segments := b.log.Segments()
		if len(segments) < 2 || !b.aged(segments[0]) {
			return
		}
		gave, err := b.give(segments[0], newPick(causeOld, 0), nil)
		if err != nil {
			b.trouble("cannot drop old messages", err)
		}
		if !gave {
			return
		}
		b.passBare()
	}
}

// aged looks at the newest time of a segment, as it is corrected: a clock that is set after a start in 1970 makes nothing old.
func (b *Buffer) aged(s commitlog.SegmentInfo) bool {
	now, newest, known := time.Now(), s.MaxTimestamp, true
	if b.o.Clock != nil {
		now = b.o.Clock.Now()
		newest, known = b.o.Clock.At(s.MaxTimestampOffset, newest)
	}
	return known && newest < now.Add(-b.o.BudgetAge).UnixMilli()
}

// remainder is what stays in a segment that has nothing more to give.
type remainder struct {
	planned span
	spared  []string // the priority lanes whose messages were kept
	untold  bool     // messages or gap records for which new gap records would take more room
}

// final reports whether dropping the segment again would free nothing.
func (r remainder) final(held span, protected []string) bool {
	unprotected := func(lane string) bool { return !slices.Contains(protected, lane) }
	return r.planned == held && !slices.ContainsFunc(r.spared, unprotected)
}

func (r remainder) empty() bool { return r.planned == span{} && !r.untold && len(r.spared) == 0 }

// dropNext drops the messages of the oldest segment that has any which may go.
func (b *Buffer) dropNext(protected []string) (gave bool, err error) {
	segments := b.log.Segments()
	for _, s := range segments[:max(len(segments)-1, 0)] {
		if left, ok := b.bare[s.Base]; ok && left.final(b.heldNow().and(span{s.Base, s.Next}), protected) {
			continue
		}
		if gave, err = b.give(s, newPick(causeFull, 0), protected); gave || err != nil {
			return gave, err
		}
	}
	return false, nil
}

// passBare removes the first segments when no messages are left in them.
func (b *Buffer) passBare() {
	segments := b.log.Segments()
	for _, s := range segments[:max(len(segments)-1, 0)] {
		if left, ok := b.bare[s.Base]; !ok || !left.empty() || b.heldNow().and(span{s.Base, s.Next}) != (span{}) {
			break
		}
		b.Confirm(s.Next) // dropped is done with, too
	}
	b.removeBelow(min(b.confirmed.Load(), b.floor()))
}

// thinNext thins out the next segment of the older half of the log. When it has come to the end of that it begins anew, so that the oldest part is the
// thinnest; it is of no use any more when a whole pass has found nothing to take.
func (b *Buffer) thinNext(protected []string) (gave bool, err error) {
	for range 2 {
		older := b.log.Bytes() / 2
		for _, s := range b.log.Segments() {
			if older -= s.Bytes; older < 0 {
				break
			}
			if s.Base < b.thin.next {
				continue
			}
			b.thin.next = s.Next
			if gave, err = b.give(s, b.thin.pick, protected); gave || err != nil {
				b.thin.gave = b.thin.gave || gave
				return gave, err
			}
		}
		gave := b.thin.gave
		b.thin = thinning{pick: newPick(causeThinned, b.o.ThinEvery)}
		if !gave {
			break
		}
	}
	return false, nil
}

// thinning is one pass over the older half of the log.
type thinning struct {
	next int64 // offset of the next segment
	gave bool
	pick *pick
}

// seriesMax bounds the memory of a pass. Beyond it the counting begins anew, which keeps a few readings more.
const seriesMax = 100_000

// pick chooses the messages that stay.
type pick struct {
	cause string
	every int // keeps every n-th reading of a series; 0: none
	seen  map[string]int
	key   []byte
}

func newPick(cause string, every int) *pick {
	return &pick{cause: cause, every: every, seen: map[string]int{}}
}

// keeps says whether a message stays. A series is what one device sends to one MQTT topic; where a rule leaves the headers out, it is told by the record's key.
func (p *pick) keeps(topic string, r record.Record) bool {
	if p.every == 0 {
		return false
	}
	p.key = append(append(p.key[:0], topic...), 0)
	bare := len(p.key)
	for _, h := range r.Headers {
		if h.Key == "mqtt.client" || h.Key == "mqtt.topic" {
			p.key = append(append(p.key, h.Value...), 0)
		}
	}
	if len(p.key) == bare {
		p.key = append(p.key, r.Key...)
	}
	p.key = canonical.AppendSeries(p.key, r)
	if len(p.seen) >= seriesMax {
		clear(p.seen)
	}
	n := p.seen[string(p.key)]
	p.seen[string(p.key)] = n + 1
	return n%p.every == 0
}

// heldNow is what the uplink has planned and the core not confirmed.
func (b *Buffer) heldNow() span {
	held, _ := b.plans()
	return held
}

// plans is heldNow, and how far the uplink has planned at all.
func (b *Buffer) plans() (held span, planned int64) {
	b.dropping.Lock()
	defer b.dropping.Unlock()
	return b.held, b.planned
}

// give takes the messages out of a closed segment that p does not keep, and the core does not have, after gap records that tell of them are on disk. It returns
// false when there was nothing to take. A crash in between leaves both the records and the messages: the same gap may then be told twice, with the same offsets.
//
// What is planned stays, and so do the protected lanes and what the gateway needs for its own recovery.
func (b *Buffer) give(s commitlog.SegmentInfo, p *pick, protected []string) (gave bool, err error) {
	g := newGaps(p.cause, p.every, s.Bytes)
	all := span{s.Base, s.Next}
	held, planned := b.plans()
	held = held.and(all)
	keep := b.keeper(p, g, held, protected)
	thinned, err := b.log.Thin(s.Base, keep)
	if err != nil {
		return false, err
	}
	told, err := g.entry(b.o.Gateway)
	if gain := s.Bytes - thinned.New.Bytes - told.bytes(); err != nil || gain <= 0 || !b.lockUnless(all, held, planned) {
		if gain <= 0 && p.every == 0 {
			b.bare[s.Base] = remainder{planned: held, spared: g.spared, untold: len(g.byDevice) > 0}
		}
		return false, errors.Join(err, thinned.Discard())
	}
	if err = b.tell(told); err == nil {
		err = thinned.Commit()
	} else {
		err = errors.Join(err, thinned.Discard())
	}
	b.dropping.Unlock()
	if err != nil {
		return false, err
	}
	if p.every == 0 {
		b.bare[s.Base] = remainder{planned: held, spared: g.spared}
	}
	b.metrics.dropped.Add(int(g.messages))
	b.warnOf(g)
	return true, b.recount(all)
}

// warnEvery bounds the lines about what was given up, and about each kind of trouble: in a long outage, or on a full disk, they go on all the time.
const warnEvery = time.Minute

// trouble logs what the keeper cannot do, and will try again at its next look.
func (b *Buffer) trouble(what string, err error) {
	if time.Since(b.troubles[what]) >= warnEvery {
		b.o.Logger.Error(what, "error", err)
		b.troubles[what] = time.Now()
	}
}

func (b *Buffer) warnOf(g *gaps) {
	b.gone.messages += g.messages
	if b.gone.messages == 0 || time.Since(b.gone.told) < warnEvery {
		return
	}
	b.o.Logger.Warn("dropped messages that were not forwarded", "cause", g.cause, "messages", b.gone.messages)
	b.gone.messages, b.gone.told = 0, time.Now()
}

// keeper decides which records of a segment stay, and counts the others in g.
func (b *Buffer) keeper(
	p *pick, g *gaps, held span, protected []string,
) func(offset, timestampMs int64, r record.Record) bool {
	b.dropping.Lock()
	passed := maps.Clone(b.passed)
	b.dropping.Unlock()
	confirmed, floor := b.confirmed.Load(), b.floor()
	return func(offset, timestampMs int64, r record.Record) bool {
		topic, ok := coreTopic(r)
		switch {
		case !ok: // the gateway's own
			return offset >= floor
		case held.has(offset):
			return true
		case offset < confirmed || passed.has(laneOf(r), offset): // the core has it
			return false
		case slices.Contains(protected, laneOf(r)):
			if !slices.Contains(g.spared, laneOf(r)) {
				g.spared = append(g.spared, laneOf(r))
			}
			return true
		case isGap(r):
			g.addGap(topic, r)
			return false
		case p.keeps(topic, r):
			return true
		}
		g.add(topic, r, offset, timestampMs)
		return false
	}
}

// lockUnless takes the lock that keeps the uplink from planning, unless it has planned more of a segment than before. That may be in the core by now.
func (b *Buffer) lockUnless(segment, held span, planned int64) bool {
	late := time.After(holdPatience)
	for {
		b.dropping.Lock()
		now, more := b.held.and(segment), span{planned, b.planned}.and(segment)
		if more == (span{}) && (now == (span{}) || now.from >= held.from && now.to <= held.to) {
			return true
		}
		b.dropping.Unlock()
		if more != (span{}) {
			return false
		}
		select {
		case <-b.holding: // it reads more than it plans in the end
		case <-late:
			return false
		}
	}
}
