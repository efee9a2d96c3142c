package fleet

import "time"

const (
	// trafficInterval is how often an agent checks whether messages still arrive.
	trafficInterval = 10 * time.Second
	// stoppedMin is the shortest pause that counts as a stop.
	stoppedMin = 30 * time.Second
	// pauseMemory is how long a usual pause is remembered, in addition to twice its length.
	pauseMemory = 10 * time.Minute
)

// trafficHost is a Host whose agent sends a report when its devices stop sending.
type trafficHost interface {
	// Accepted returns a number that grows with each message from a device.
	Accepted() int64
}

// traffic detects that messages have stopped: the pause is half as long again as the usual ones. A silence rule's
// window is at least twice the devices' interval, so that happens before their alerts fire.
type traffic struct {
	sampled  bool
	count    int64
	last     time.Time // when the count last grew
	usual    time.Duration
	usualAt  time.Time
	reported time.Time // the last stop
}

// observe takes a sample, and returns true once for each stop, at most once in an interval.
func (t *traffic) observe(count int64, now time.Time, interval time.Duration) bool {
	if t.sampled && count != t.count {
		pause := now.Sub(t.last)
		if !t.last.IsZero() && (pause >= t.usual/4*3 || now.Sub(t.usualAt) > 2*t.usual+pauseMemory) {
			t.usual, t.usualAt = pause, now
		}
		t.last = now
	}
	t.sampled, t.count = true, count
	if t.idle(now) == 0 || t.reported.After(t.last) || now.Sub(t.reported) < interval {
		return false
	}
	t.reported = now
	return true
}

// idle returns the time since the last message if messages have stopped, and otherwise 0.
func (t *traffic) idle(now time.Time) time.Duration {
	if pause := now.Sub(t.last); !t.last.IsZero() && pause >= max(stoppedMin, t.usual/2*3) {
		return pause
	}
	return 0
}
