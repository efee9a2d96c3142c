// Package clock notices when the gateway's clock was wrong, and corrects the times that the gateway itself gave to messages meanwhile.
//
// Small boxes start in 1970 until a time server answers, or hours late where the system keeps its last time in a file; people set clocks, and the core may know
// better. The machine's running time is never set, so a step of the clock shows against it. The log of the buffer falls into eras, in each of which the clock was
// wrong by the same: a file keeps where they begin, for what lies in the log may be sent weeks later.
//
// It corrects the arrival time of messages (the header gateway.time, and the record's time where that is the same) when the uplink plans them. What is planned, and
// times that came in payloads, stay as they are.
package clock

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"sluice/core/vfs"
)

const (
	// stepMin is a difference that no slewing makes between two looks.
	stepMin = time.Second
	// coreSlack is by how much the core's clock may differ before it is believed more than the gateway's own.
	coreSlack = 5 * time.Second
	// erasMax bounds the file. Beyond it the oldest era is forgotten, whose messages then keep their times.
	erasMax = 1000
	// noteEvery is how often the file is written while the clock is not set: after a power cut it is all that is known of that time.
	noteEvery = time.Minute
	// seenEvery is how often it is written otherwise, for Earliest.
	seenEvery = 24 * time.Hour
)

// Set is the earliest time that a clock shows which was ever set.
var Set = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// Reading is what both clocks of the machine show at one moment, in milliseconds.
type Reading struct {
	Wall    int64 // since 1970; can be set
	Running int64 // since the machine started, also while it slept; never set
}

func (r Reading) shift() int64 { return r.Wall - r.Running }

// read asks the system for both, and again when something came in between.
func read() Reading {
	var r Reading
	for range 5 {
		before := running()
		r = Reading{time.Now().UnixMilli(), before.Milliseconds()}
		if running()-before < time.Millisecond {
			break
		}
	}
	return r
}

func running() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		panic("BUG: cannot read the system uptime (CLOCK_BOOTTIME): " + err.Error())
	}
	return time.Duration(t.Nano())
}

// era is a part of the log within which the clock was not set.
type era struct {
	Boot  string `json:"boot"`     // of the machine
	From  int64  `json:"from"`     // offset of the first message
	Sure  int64  `json:"sure"`     // before this one lie some that came in the era before: the clock was set while they were written together
	Shift int64  `json:"shift_ms"` // the clock less the running time
	Begin int64  `json:"begin_ms"` // what the clock showed
	Last  int64  `json:"last_ms"`  // what it showed when this was written
	Add   int64  `json:"add_ms"`   // makes its times right
	// Unknown: the clock was never set, and nobody has told the time since. Guessed: the time was told after the machine had started again.
	Unknown bool `json:"unknown,omitempty"`
	Guessed bool `json:"guessed,omitempty"`
}

// state is what the file holds, as JSON.
type state struct {
	Eras  []era `json:"eras"`
	Truth int64 `json:"truth_ms"`       // what Shift would be if the clock were right, since the last start of the machine
	Known bool  `json:"known"`          // Truth means something
	Core  bool  `json:"core,omitempty"` // the core told

	Seen int64 `json:"seen_ms,omitempty"` // the last known time
}

// Options of Open.
type Options struct {
	FS     vfs.FS
	File   string
	Logger *slog.Logger
	Read   func() Reading // nil: the system's clocks
}

// Clock is used by several goroutines.
type Clock struct {
	o    Options
	boot string
	last atomic.Pointer[decoded]

	mu struct {
		sync.Mutex
		state
		looked bool
		shift  int64 // at the last look
		noted  int64 // running time when the file was written
		steps  int64
	}
}

// Open reads the file. One that is damaged costs corrections, not messages.
func Open(o Options) (*Clock, error) {
	if o.Read == nil {
		o.Read = read
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	c := &Clock{o: o, boot: vfs.Boot(o.FS)}
	data, err := vfs.ReadFile(o.FS, o.File)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the history of clock corrections: %w", err)
	}
	if err := json.Unmarshal(data, &c.mu.state); err != nil {
		o.Logger.Warn("cannot read the history of clock corrections; earlier timestamps are not corrected",
			"file", o.File, "error", err)
		c.mu.state = state{}
	}
	if n := len(c.mu.Eras); n == 0 || c.mu.Eras[n-1].Boot != c.boot { // Truth is relative to the machine's uptime
		c.mu.Known, c.mu.Core = false, false
	}
	return c, nil
}

// Look is called before messages with the offsets from next to end are written, and now and then while there are none. start is where the log begins.
func (c *Clock) Look(start, next, end int64) {
	r := c.o.Read()
	c.mu.Lock()
	defer c.mu.Unlock()
	last := c.lastLocked(next)
	switch {
	case last == nil || last.Boot != c.boot:
		c.beginLocked(r, next, next)
	case abs(r.shift()-c.mu.shift) >= stepMin.Milliseconds():
		c.mu.steps++
		c.o.Logger.Warn("the system clock was stepped", "by", time.Duration(r.shift()-c.mu.shift)*time.Millisecond,
			"to", time.UnixMilli(r.Wall).UTC())
		c.beginLocked(r, next, end)
	case last.Unknown && r.Running-c.mu.noted >= noteEvery.Milliseconds():
		last.Last = r.Wall
	case c.mu.Known && r.Running+c.mu.Truth-c.mu.Seen >= seenEvery.Milliseconds() &&
		r.Running-c.mu.noted >= noteEvery.Milliseconds():
	default:
		c.mu.shift = r.shift() // slewing is followed
		return
	}
	c.mu.shift = r.shift()
	for len(c.mu.Eras) > 1 && c.mu.Eras[1].Sure <= start || len(c.mu.Eras) > erasMax {
		c.mu.Eras = c.mu.Eras[1:]
	}
	c.writeLocked(r)
}

// lastLocked is the era that goes on, nil when there is none. next is the log's end.
func (c *Clock) lastLocked(next int64) *era {
	if n := len(c.mu.Eras); n > 0 && c.mu.Eras[n-1].From > next { // of another log
		c.mu.state = state{}
	}
	n := len(c.mu.Eras)
	if n == 0 {
		return nil
	}
	if e := c.mu.Eras[n-1]; !c.mu.looked && e.Boot == c.boot { // the process has started again, the machine has not
		c.mu.shift = e.Shift
	}
	c.mu.looked = true
	return &c.mu.Eras[n-1]
}

// beginLocked begins an era with what the clock shows now. That is believed, unless the clock is not set or the core told otherwise.
func (c *Clock) beginLocked(r Reading, from, sure int64) {
	if set := r.Wall >= Set.UnixMilli(); set && !(c.mu.Core && abs(r.shift()-c.mu.Truth) > coreSlack.Milliseconds()) {
		c.mu.Truth, c.mu.Known = r.shift(), true
	}
	c.mu.Eras = append(c.mu.Eras, era{Boot: c.boot, From: from, Sure: sure, Shift: r.shift(), Begin: r.Wall, Last: r.Wall})
	c.correctLocked()
}

// correctLocked works out by how much the times of each era are wrong, from the last one back. Of a time before the machine started again it is only known that it
// ended before.
func (c *Clock) correctLocked() {
	next, known := int64(0), false // when the era after this one began
	for i := len(c.mu.Eras) - 1; i >= 0; i-- {
		e := &c.mu.Eras[i]
		switch {
		case e.Boot == c.boot:
			e.Add, e.Unknown = c.mu.Truth-e.Shift, !c.mu.Known
			if abs(e.Add) < stepMin.Milliseconds() || !c.mu.Known {
				e.Add = 0
			}
		case e.Unknown && known:
			e.Add, e.Unknown, e.Guessed = next-e.Last-noteEvery.Milliseconds(), false, true // its last messages may be later than the last note
		}
		next, known = e.Begin+e.Add, !e.Unknown
	}
}

func (c *Clock) writeLocked(r Reading) {
	c.mu.noted = r.Running
	if c.mu.Known {
		c.mu.Seen = r.Running + c.mu.Truth
	}
	data, err := json.Marshal(c.mu.state)
	if err == nil {
		err = vfs.WriteFile(c.o.FS, c.o.File, append(data, '\n'))
	}
	if err != nil {
		c.o.Logger.Warn("cannot save the history of clock corrections", "error", err)
	}
}

// Heard tells that the core's clock showed t at some time within the last `within`.
func (c *Clock) Heard(t time.Time, within time.Duration) {
	if t.Before(Set) {
		return
	}
	r := c.o.Read()
	c.mu.Lock()
	defer c.mu.Unlock()
	low := t.UnixMilli() - r.Running
	high := low + within.Milliseconds()
	agrees := func(shift int64) bool {
		return shift >= low-coreSlack.Milliseconds() && shift <= high+coreSlack.Milliseconds()
	}
	switch {
	case agrees(r.shift()):
		if c.mu.Known && abs(c.mu.Truth-r.shift()) < stepMin.Milliseconds() {
			c.mu.Core = true // it knows better from now on than who sets the clock
			return
		}
		c.mu.Truth = r.shift()
	case c.mu.Core && agrees(c.mu.Truth):
		return
	default:
		c.mu.Truth = low + (high-low)/2
		c.o.Logger.Warn("the system clock is wrong; correcting arrival times with the core's clock", "by",
			time.Duration(c.mu.Truth-r.shift())*time.Millisecond)
	}
	c.mu.Known, c.mu.Core = true, true
	if len(c.mu.Eras) > 0 {
		c.correctLocked()
		c.writeLocked(r)
	}
}

// Now is the time as far as it is known.
func (c *Clock) Now() time.Time {
	r := c.o.Read()
	c.mu.Lock()
	defer c.mu.Unlock()
	if add := c.mu.Truth - r.shift(); c.mu.Known && abs(add) >= stepMin.Milliseconds() {
		return time.UnixMilli(r.Wall + add)
	}
	return time.UnixMilli(r.Wall)
}

// Earliest returns Now, and true, if the clock is set. Otherwise it returns the last time that the gateway recorded
// with a set clock, which is a lower bound.
func (c *Clock) Earliest() (t time.Time, known bool) {
	if now := c.Now(); !now.Before(Set) {
		return now, true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.UnixMilli(c.mu.Seen), false
}

// At corrects a time that the gateway gave to the message with that offset; false: nobody knows the time.
func (c *Clock) At(offset, ms int64) (int64, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := len(c.mu.Eras) - 1; i >= 0; i-- {
		if e := &c.mu.Eras[i]; e.From <= offset {
			return ms + e.Add, !e.Unknown
		}
	}
	return ms, true
}

func abs(n int64) int64 {
	if n == math.MinInt64 {
		return math.MaxInt64
	}
	return max(n, -n)
}
