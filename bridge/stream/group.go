package stream

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math"
	"time"

	"sluice/core/payload"
)

// groupKey names what a rule looks at together. Fields that do not matter for the rule are empty.
type groupKey struct{ Zone, Measure, Device, Key string }

// of is the group of a sensor for a rule that counts messages, and the name of a legacy group.
func (r *rule) of(k groupKey) groupKey {
	switch r.By {
	case "device":
		return groupKey{Zone: k.Zone, Measure: k.Measure, Device: k.Device}
	case "key":
		return groupKey{Key: k.Key}
	case "topic":
		return groupKey{}
	}
	return groupKey{Zone: k.Zone, Measure: k.Measure}
}

// group is a rule's view of a zone, a device, a key or a topic.
type group struct {
	groupKey
	rule    *rule
	slices  []slice
	now     int64 // index of the slice that is being filled
	first   int64 // index of the slice of the first reading
	heard   int64 // ms: time of the newest reading, 0 before the first
	unit    string
	live    level      // by what has arrived
	final   level      // by windows that change no more
	amended bool       // late readings had a part in final's breach
	told    []interval // when an alert was on, as far back as final may ask
	open    *Change    // how the alert that is on began
	serial  int64      // of the last alert
	applied []offset   // per partition: the readings below it are in the state
	skip    []offset   // applied, as it was loaded
	outbox  []Change   // not known to be in the topic of alerts
	dirty   bool       // not in the topic of states
	gone    bool       // forgotten: its state is to be deleted

	owner     payload.Owner // who the budget charges for it
	origin    origin
	name      string // the device's display name
	recordKey string // see Change.RecordKey
	obsolete  int64  // ms: when its name seemed to go out of use; 0 while it is in use
	formerKey []byte // of the state that it had under another name
	fed       bool   // it has samples that are not evaluated yet
	fedAt     int64  // ms: the time of the newest of them
}

type interval struct {
	_        struct{} `cbor:",toarray"`
	From, To int64
}

type offset struct {
	_         struct{} `cbor:",toarray"`
	Partition int32
	Next      int64
}

func nextOf(list []offset, partition int32) int64 {
	for _, o := range list {
		if o.Partition == partition {
			return o.Next
		}
	}
	return 0
}

// add counts a reading where it belongs. It returns false when it is too late for that.
func (g *group) add(t int64, v float64, unit string) bool {
	index := t / g.rule.step
	if index < g.now-g.rule.lateness {
		return false
	}
	if g.heard == 0 {
		g.first = index
	}
	g.first, g.heard, g.dirty = min(g.first, index), max(g.heard, t), true
	if unit != "" {
		g.unit = unit
	}
	g.slices = add(g.slices, index, v, index < g.now)
	return true
}

// evaluate evaluates the current window after samples were added.
func (g *group) evaluate() {
	g.fed = false
	from := g.now - slicesPerWindow + 1
	if g.rule.counts() && g.rule.falling {
		from-- // the slice that is being filled is short: a window with it must not seem to lack readings
	}
	g.judge(from, g.now, max(g.fedAt, g.now*g.rule.step))
}

// judge compares a window with the threshold as things are known now.
func (g *group) judge(from, to, t int64) {
	w := over(g.slices, from, to)
	v, known := g.rule.value(&w, g.first <= from)
	if !known {
		return
	}
	switch g.live = g.rule.next(g.live, v, t); {
	case g.live.On && g.open == nil:
		g.open = g.begin(g.live, t)
		g.told = append(g.told, interval{From: g.live.Since, To: math.MaxInt64})
	case !g.live.On && g.open != nil:
		g.end(t, v, "")
	}
}

// advance closes slices until the one with the index to is being filled.
func (g *group) advance(to int64) {
	for g.now < to && g.heard != 0 && g.obsolete == 0 {
		t := (g.now + 1) * g.rule.step
		g.judge(g.now-slicesPerWindow+1, g.now, t)
		g.conclude(g.now - g.rule.lateness)
		g.now++
		g.trim()
		if len(g.slices) == 0 && g.settled() {
			break // nothing changes before the next reading
		}
	}
	g.now = max(g.now, to)
}

// settled tells whether time alone changes nothing.
func (g *group) settled() bool {
	if g.rule.counts() && g.live.On != g.final.On {
		return false
	}
	return g.live.Beyond == g.live.On && g.final.Beyond == g.final.On
}

// trim forgets the slices that no window needs any more.
func (g *group) trim() {
	keep := 0
	for keep < len(g.slices) && g.slices[keep].Index <= g.now-g.rule.lateness-slicesPerWindow {
		keep++
	}
	if keep > 0 {
		g.slices = append(g.slices[:0], g.slices[keep:]...)
	}
}

// conclude judges a window in which no reading can come any more. When late readings show that something was wrong of which nobody was told,
// it is told now, with its end.
func (g *group) conclude(index int64) {
	w := over(g.slices, index-slicesPerWindow+1, index)
	v, known := g.rule.value(&w, g.first <= index-slicesPerWindow+1)
	if !known {
		return
	}
	t := (index + 1) * g.rule.step
	was := g.final
	g.final = g.rule.next(was, v, t)
	if was.On && !g.final.On && g.amended && !g.toldBetween(was.Since, t) {
		g.resolve(g.begin(was, was.At), t, v, "")
	}
	g.amended = g.final.Beyond && (g.amended || w.Late)
	for len(g.told) > 0 && g.told[0].To < min(t, positive(g.final.Since, t)) {
		g.told = g.told[1:]
	}
}

func positive(v, otherwise int64) int64 {
	if v > 0 {
		return v
	}
	return otherwise
}

func (g *group) toldBetween(from, to int64) bool {
	for _, i := range g.told {
		if i.From <= to && i.To >= from {
			return true
		}
	}
	return false
}

// begin says that an alert is on.
func (g *group) begin(l level, t int64) *Change {
	g.serial++
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %d %d", g.rule.Name, g.groupKey, l.Since, g.serial))
	r := g.rule
	c := Change{
		Alert: hex.EncodeToString(sum[:5]), State: Firing, Rule: r.Name, Topic: r.Topic, Severity: r.Severity, Zone: g.Zone, Measure: g.Measure, Device: g.Device, Key: g.Key,
		Function: r.Function, Value: l.Value, Unit: g.unit, Limit: r.limit, Since: time.UnixMilli(l.Since).UTC(), Time: time.UnixMilli(t).UTC(),
	}
	c.ID, c.OwnText, c.Falling = c.Alert+"-"+c.State, r.Text != Text{}, r.falling
	c.Name, c.RecordKey = g.name, g.recordKey
	c.Text = r.say(&c)
	g.tell(c)
	return &c
}

// end closes the alert that is on.
func (g *group) end(t int64, v float64, reason string) {
	if n := len(g.told); n > 0 {
		g.told[n-1].To = t
	}
	g.resolve(g.open, t, v, reason)
	g.open, g.live = nil, level{}
}

// resolve says that an alert is over.
func (g *group) resolve(began *Change, t int64, v float64, reason string) {
	c := *began
	c.State, c.ID, c.Value, c.Time, c.Reason = Resolved, c.Alert+"-"+Resolved, v, time.UnixMilli(t).UTC(), reason
	if reason == "" { // otherwise the value says nothing new
		c.Text = g.rule.say(&c)
	}
	g.tell(c)
}

func (g *group) tell(c Change) {
	if len(g.outbox) == 0 {
		*g.rule.news = append(*g.rule.news, g)
	}
	g.outbox, g.dirty = append(g.outbox, c), true
}
