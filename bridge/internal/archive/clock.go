package archive

import (
	"cmp"
	"fmt"
	"time"

	"sluice/core/payload/timestamp"
)

const (
	// recordDelay is how old the newest record may be without delaying the end of the retention.
	recordDelay = 2 * dayLength
	// clockJump is the advance of the clock that is doubted. It is the topics' default retention, so no routine stop of
	// the bridge lasts as long.
	clockJump = 7 * dayLength
	// clockNotice is how long such a clock is doubted: more than a weekend.
	clockNotice = 3 * dayLength
)

// landmark is the latest time of some kind, in milliseconds, and when this process learned of it.
type landmark struct {
	ms   int64
	seen time.Time
}

func (l *landmark) observe(ms int64, now time.Time) {
	if ms > l.ms {
		*l = landmark{ms, now}
	}
}

// at adds the time that has elapsed since, which no step of the clock affects.
func (l landmark) at(now time.Time) int64 { return l.ms + now.Sub(l.seen).Milliseconds() }

// skew is the direction in which the bridge's clock seems to be wrong.
type skew int

const (
	clockPlausible skew = iota
	clockBehind
	clockAhead
)

// skewLocked compares the clock with that of the last commit.
func (a *Archive) skewLocked(now time.Time) skew {
	known := a.mu.clock
	switch {
	case now.Unix() < timestamp.NumberMin, known.ms > 0 && now.Add(aheadMax).UnixMilli() < known.at(now):
		return clockBehind
	case known.ms > 0 && now.Add(-clockJump).UnixMilli() > known.at(now):
		return clockAhead
	}
	return clockPlausible
}

func (a *Archive) skew() skew {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.skewLocked(time.Now())
}

// noteClock stores the time in the state of a commit, unless it is doubted.
func (a *Archive) noteClock(s *state) {
	now := time.Now().UnixMilli()
	switch a.skew() {
	case clockBehind:
		return
	case clockAhead:
		if since := now - s.Jumped; since < 0 || since > clockJump.Milliseconds() {
			s.Jumped = now
		}
		if now-s.Jumped < clockNotice.Milliseconds() {
			return
		}
	}
	s.Clock, s.Jumped = max(s.Clock, now), 0
}

// jumped returns an error while a jump of the clock suspends the retention.
func (a *Archive) jumped() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	if a.skewLocked(now) != clockAhead {
		return nil
	}
	end := time.UnixMilli(cmp.Or(a.mu.state.Jumped, now.UnixMilli())).Add(clockNotice)
	return fmt.Errorf("the clock has jumped since the history was saved at %s. If it is wrong, correct it before %s, "+
		"when the history begins to delete data by it", inUTC(time.UnixMilli(a.mu.clock.ms)), inUTC(end))
}

func inUTC(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// cutoff returns the time in milliseconds before which a table's retention has ended. A clock that is wrongly far ahead
// must not delete the history, so the newest record and the time that has elapsed since limit the result.
func (a *Archive) cutoff(t Table) int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	if a.mu.newest.ms == 0 || a.skewLocked(now) == clockAhead {
		return 0
	}
	latest := a.mu.newest.at(now) + recordDelay.Milliseconds()
	return min(now.UnixMilli(), latest) - a.o.Limits.retention(t).Milliseconds()
}
