package stream

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/core/wait"
)

const (
	// endedMax is how many alerts that are over a book keeps.
	endedMax = 1000
	// silencesMax bounds the silences; people write them by hand.
	// Limit: Silences.
	silencesMax = 1000
	// endIsNews is how long after a silence people still hear that an alert has ended in it: the bridge may have been off.
	endIsNews = 24 * time.Hour
)

// Alert is what the changes say of one alert.
type Alert struct {
	Change                 // the last one from readings
	Acknowledged *Change   `json:"acknowledged,omitempty"`
	Silenced     bool      `json:"silenced,omitempty"`
	Offset       int64     `json:"-"` // of Change
	told         time.Time // when Change was written
	begun        time.Time // when the one before was: that the alert is on. Zero: that is not known
}

// Book is the topic of alerts as one state: which alerts there are, who knows of them, and what is silenced. It may be used from anywhere.
type Book struct {
	mu struct {
		sync.Mutex
		alerts   map[string]*Alert
		ended    []string // ids, the oldest first
		silences map[string]Change
		acks     map[string]Change // that came before their alert: compaction may turn them round
		read     int64
	}
	changed wait.Notifier
}

// NewBook returns an empty book.
func NewBook() *Book {
	b := &Book{}
	b.mu.alerts, b.mu.silences, b.mu.acks = map[string]*Alert{}, map[string]Change{}, map[string]Change{}
	return b
}

// Changed is closed with the next record.
func (b *Book) Changed() <-chan struct{} { return b.changed.Wait() }

// Read is the offset up to which the topic was read.
func (b *Book) Read() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.read
}

// skipTo moves Read past records that need not be taken.
func (b *Book) skipTo(offset int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.read != offset {
		b.mu.read = offset
		b.changed.Notify()
	}
}

// Take adds a record of the topic of alerts, and when it was written. What it does not understand it leaves alone.
func (b *Book) Take(offset int64, written time.Time, value []byte) {
	var c Change
	known := json.Unmarshal(value, &c) == nil
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.read = offset + 1
	b.changed.Notify() // waiters read the state under the lock, so they see this record
	if !known {
		return
	}
	switch c.State {
	case Firing, Resolved:
		b.judgedLocked(c, offset, written)
	case Acknowledged:
		if a := b.mu.alerts[c.Alert]; a != nil {
			a.Acknowledged = &c
		} else if len(b.mu.acks) < endedMax {
			b.mu.acks[c.Alert] = c
		}
	case Silenced:
		if len(b.mu.silences) >= silencesMax {
			maps.DeleteFunc(b.mu.silences, func(_ string, s Change) bool { return !s.Until.After(time.Now()) })
		}
		if len(b.mu.silences) < silencesMax {
			b.mu.silences[c.Alert] = c
		}
	case Unsilenced:
		if delete(b.mu.silences, c.Alert); !c.Until.IsZero() && len(b.mu.silences) < silencesMax {
			b.mu.silences[c.Alert] = c // it is over, and says what it was about
		}
	}
}

func (b *Book) judgedLocked(c Change, offset int64, written time.Time) {
	a := b.mu.alerts[c.Alert]
	if a == nil {
		a = &Alert{}
		b.mu.alerts[c.Alert] = a
		if ack, ok := b.mu.acks[c.Alert]; ok {
			a.Acknowledged = &ack
			delete(b.mu.acks, c.Alert)
		}
	}
	switch {
	case c.State == a.State && c.ID == a.ID, c.Revision < a.Revision: // a repeat, of which people are not told
		return
	case c.Corrected && c.State == a.State:
		a.Change, a.Corrected = c, false
		return
	case a.State == Resolved: // what a silence had kept back
		a.told = written
		return
	}
	if c.State == Resolved {
		a.begun = a.told
	}
	a.Change, a.Offset, a.told = c, offset, written
	a.Corrected = false // compaction may have removed the change that it corrects
	if c.State != Resolved {
		return
	}
	b.mu.ended = append(b.mu.ended, c.Alert)
	if len(b.mu.ended) > endedMax {
		delete(b.mu.alerts, b.mu.ended[0])
		b.mu.ended = b.mu.ended[1:]
	}
}

// Alerts are those that are on, the most urgent and then the newest first, and behind them those that are over.
func (b *Book) Alerts(now time.Time) []Alert {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make([]Alert, 0, len(b.mu.alerts))
	for _, a := range b.mu.alerts {
		shown := *a
		shown.Silenced = b.silencedLocked(&a.Change, now)
		out = append(out, shown)
	}
	over := func(a Alert) int {
		if a.State == Resolved {
			return 1
		}
		return -slices.Index(Severities, a.Severity)
	}
	slices.SortFunc(out, func(x, y Alert) int {
		return cmp.Or(cmp.Compare(over(x), over(y)), y.Time.Compare(x.Time), cmp.Compare(x.Alert, y.Alert))
	})
	return out
}

// Silences are those in force.
func (b *Book) Silences(now time.Time) []Change {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := []Change{}
	for _, s := range b.mu.silences {
		if s.Until.After(now) {
			out = append(out, s)
		}
	}
	slices.SortFunc(out, func(x, y Change) int { return cmp.Or(x.Until.Compare(y.Until), cmp.Compare(x.Alert, y.Alert)) })
	return out
}

// IsSilenced tells whether nobody is to be told of a change now.
func (b *Book) IsSilenced(c *Change, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.silencedLocked(c, now)
}

// WasSilenced reports whether a change was written during a silence. Unheard returns only such changes.
func (b *Book) WasSilenced(c *Change, written time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, found := b.keptBackLocked(c, written)
	return found
}

// NeedsAttention reports whether an alert is firing and unacknowledged.
func (b *Book) NeedsAttention(alert string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := b.mu.alerts[alert]
	return a != nil && a.State == Firing && a.Acknowledged == nil
}

func (b *Book) silencedLocked(c *Change, now time.Time) bool {
	for _, s := range b.mu.silences {
		if s.Until.After(now) && s.about(c) {
			return true
		}
	}
	return false
}

// about tells whether a silence is about an alert.
func (c *Change) about(a *Change) bool {
	device := like(c.Device, a.Device) || a.RecordKey != "" && like(c.Device, a.RecordKey)
	return like(c.Rule, a.Rule) && likeInAnyCase(c.Zone, a.Zone) && likeInAnyCase(c.Measure, a.Measure) && device &&
		like(c.Key, a.Key)
}

// likeInAnyCase is for zones and measures, which the dashboard may show with a capital letter.
func likeInAnyCase(pattern, name string) bool {
	return like(pattern, name) || like(strings.ToLower(pattern), strings.ToLower(name))
}

// Knows reports whether a silence matches a firing or recently resolved alert.
func (b *Book) Knows(silence *Change) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, a := range b.mu.alerts {
		if silence.about(&a.Change) {
			return true
		}
	}
	return false
}

// begun is when a silence has begun, also one that somebody has ended.
func (c *Change) begun() time.Time {
	if c.State == Unsilenced {
		return c.Since
	}
	return c.Time
}

func like(pattern, name string) bool { return pattern == "" || Fits([]string{pattern}, name) }

// Unheard is what a silence has kept back that is over: alerts of a topic that are on, and the end of those that people had been told of. Each has an id of its own, for it is
// news.
func (b *Book) Unheard(topic string, now time.Time) (out []Change) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, a := range b.mu.alerts {
		if a.Topic != topic || a.Summarized || b.silencedLocked(&a.Change, now) {
			continue
		}
		silence, unheard := b.keptBackLocked(&a.Change, a.told)
		if unheard && b.newsLocked(a, now.Sub(silence.Until)) {
			c := a.Change
			c.ID = c.Alert + "-" + silence.Alert
			out = append(out, c)
		}
	}
	return out
}

// newsLocked tells whether people lack what an alert's last change says, some time after the silence that has kept it back.
func (b *Book) newsLocked(a *Alert, after time.Duration) bool {
	if a.State == Firing {
		return a.Acknowledged == nil
	}
	if after > endIsNews {
		return false
	}
	_, unheard := b.keptBackLocked(&a.Change, a.begun)
	return !unheard && !a.begun.IsZero()
}

// keptBackLocked finds the silence because of which nobody was told of a change that was written then.
func (b *Book) keptBackLocked(c *Change, written time.Time) (silence Change, found bool) {
	for _, s := range b.mu.silences {
		if !written.Before(s.begun()) && written.Before(s.Until) && s.about(c) {
			return s, true
		}
	}
	return Change{}, false
}
