package uplink

import (
	"math"
	"time"
)

// The pace of rounds when Options.Linger is not set. A round costs a journal sync and some hundred bytes per
// partition, so records wait for each other only where that cost matters. DESIGN.md has the measurements.
const (
	// costlyWait is how long a round's first record waits on a slow disk, or on a slow or metered link.
	costlyWait = 50 * time.Millisecond
	// Cellular, satellite and radio links need longer than slowAnswer for any request, and SD cards longer than
	// slowSync for a sync.
	slowAnswer = 10 * time.Millisecond
	slowSync   = 2 * time.Millisecond
	// slowSamples consecutive slow requests or syncs mark the link or the disk as slow. Fewer may be a stall.
	slowSamples = 16
	// Up to quietRate records per second, a round for each record costs little. Each further record per second
	// separates rounds by gapPerRate, because a round costs every replica of its shards a sync.
	quietRate  = 50
	gapPerRate = 500 * time.Microsecond
	// gapMax bounds the delay under load. It gathers a dozen records for each of 12 partitions at 2,000 records per
	// second, enough for compression to work.
	gapMax = 75 * time.Millisecond
	// fastGap replaces a longer gap on a fast link. Shorter gaps cost CPU time and hardly lower the latency.
	fastGap = 18 * time.Millisecond
	// Above fastRate records per second, fastGap grows in proportion: a busy gateway has no CPU time to spare, and its
	// small batches would fill the cluster's disks.
	fastRate = 2500
	// On a fast link, a round may start fastEarly before it is due if records have just been synced. Otherwise they
	// would wait twice: for the buffer's next sync, and then for the round.
	fastEarly = 4 * time.Millisecond
)

// quickness tells whether an operation has been quick recently. The zero value is slow.
type quickness int

func (q *quickness) observe(quick bool) {
	if quick {
		*q = slowSamples
	} else if *q > 0 {
		*q--
	}
}

// pace decides when a lane's waiting records become a round.
type pace struct {
	link, disk quickness
	rate       float64   // records per second, averaged over about a second before lastCut
	lastCut    time.Time // of the last round
	seen       int64     // the buffer's end at the last call of lingers
	behind     bool      // the last round could not take all waiting records
}

// cut notes the start of a round.
func (p *pace) cut(now time.Time, behind bool) {
	p.rate *= math.Exp(-now.Sub(p.lastCut).Seconds())
	p.lastCut, p.behind = now, behind
}

// count notes n records of the lane itself. Those of other lanes must not slow it down.
func (p *pace) count(n int32) { p.rate += float64(n) }

// due returns when records that have waited since first become a round. open is the number of earlier rounds that
// await their response, and frugal reports whether the operator has limited the link or the disk.
func (p *pace) due(first time.Time, open int, frugal bool) time.Time {
	paced := p.lastCut.Add(p.gap())
	switch {
	case open > 1 || open > 0 && p.link == 0: // a partition takes one batch at a time, so they would wait anyway
		return first.Add(requestTarget)
	case open > 0 || frugal || p.link == 0 || p.disk == 0:
		return first.Add(max(costlyWait, paced.Sub(first)))
	}
	return paced
}

// dueFast returns when waiting records become a round on a fast link, if no round is open.
func (p *pace) dueFast() time.Time {
	gap := time.Duration(max(p.rate/fastRate, 1) * float64(fastGap))
	return p.lastCut.Add(min(gap, p.gap()))
}

// gap is the time between rounds that saves bytes.
func (p *pace) gap() time.Duration {
	return time.Duration(min(max(p.rate-quietRate, 0)*float64(gapPerRate), float64(gapMax)))
}

// due returns when the lane's waiting records become a round.
func (l *lane) due() time.Time {
	o := &l.u.o
	switch {
	case l.pace.behind:
		return l.lingering
	case o.Linger != 0:
		return l.lingering.Add(o.Linger)
	case l.u.lowLatency() && l.openRounds() == 0:
		return l.pace.dueFast()
	}
	return l.pace.due(l.lingering, l.openRounds(), o.frugal())
}

// lingers reports whether the records up to end wait for more.
func (l *lane) lingers(end int64) bool {
	now := time.Now()
	if l.lingering.IsZero() {
		l.lingering = now
	}
	if end > l.pace.seen && l.u.lowLatency() {
		now = now.Add(fastEarly)
	}
	l.pace.seen = end
	return end-l.cutAt < fullCut && now.Before(l.due())
}
