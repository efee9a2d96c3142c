package stream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"sluice/core/inventory"
	"sluice/core/payload"
	"sluice/core/wait"
)

// The states of a silence with a start, a selector, a scope or weekly windows. Earlier releases would ignore these
// fields and silence too much. They ignore these states, and so keep notifying.
const (
	scheduled   = "scheduled"
	unscheduled = "unscheduled"
)

const (
	// renewAfter is the age at which a silence's record is written again: half the retention of its topic.
	renewAfter = 183 * 24 * time.Hour
	// renewInterval is the time between two checks for such records.
	renewInterval = time.Hour
)

// noEnd is the end of a weekly silence without one.
var noEnd = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// silence is a record of a silence that is ready for use.
type silence struct {
	Change
	written time.Time // zero if the topic's last record of an ended silence is a renewal
	weekly  *weekly   // nil for one uninterrupted period
	// selects is nil without a selector and a scope. A device's attributes can change, so selected has the alerts that
	// it matched when their change was written.
	selects  func(*Change) bool
	selected map[string]bool
}

func newSilence(c Change, registry *inventory.Registry) (s *silence, err error) {
	s = &silence{Change: c}
	if c.Weekly != "" {
		if s.weekly, err = parseWeekly(c.Weekly, c.TimeZone); err != nil {
			return nil, err
		}
	}
	if c.Select == "" && c.Scope == nil {
		return s, nil
	}
	chosen, err := Selects(registry, c.Select)
	s.selects, s.selected = chosen, map[string]bool{}
	if err != nil || c.Scope == nil {
		return s, err
	}
	scope := *c.Scope
	inScope, err := Selects(registry, scope...)
	outside := func(selector string) bool { return !slices.Contains(scope, selector) }
	s.selects = func(a *Change) bool {
		return (c.Select == "" || chosen(a)) && (inScope(a) || a.Scope != nil && !slices.ContainsFunc(*a.Scope, outside))
	}
	return s, err
}

// Selects returns a function that reports whether an alert is about devices that one of the selectors matches: about
// one such device, or about a zone that a selector of only places includes whole.
func Selects(registry *inventory.Registry, selectors ...string) (func(*Change) bool, error) {
	var all, places []*inventory.Selector
	for _, text := range selectors {
		s, err := inventory.ParseSelector(text)
		if err != nil {
			return nil, err
		}
		if all = append(all, s); strings.Count(text, "=") == strings.Count(" "+strings.ToLower(text), " place=") {
			places = append(places, s)
		}
	}
	return func(c *Change) bool {
		if c.Device == "" {
			zone := &inventory.Device{Place: c.Zone}
			return c.Zone != "" && slices.ContainsFunc(places, func(s *inventory.Selector) bool { return s.Matches(zone) })
		}
		device := &payload.Reading{DeviceID: c.DeviceID, Zone: c.Zone, Device: c.Device, Name: c.Name}
		if device.DeviceID == "" { // an earlier release raised the alert
			device.DeviceID = inventory.Address{Name: c.Device, Zone: c.Zone}.ID()
		}
		return slices.ContainsFunc(all, func(s *inventory.Selector) bool { return registry.Selects(s, device) })
	}, nil
}

func (c *Change) isEnded() bool { return c.State == Unsilenced || c.State == unscheduled }

// InForce reports whether a silence applies at a time: it has started, has not ended, and is within its windows.
func (c *Change) InForce(t time.Time) bool {
	s, err := newSilence(*c, nil)
	return err == nil && s.lasts(t) > 0
}

// lasts returns for how long the silence applies from t on without an interruption, or 0.
func (s *silence) lasts(t time.Time) time.Duration {
	switch {
	case s.Since.After(t) || !s.Until.After(t):
		return 0
	case s.weekly != nil:
		return min(s.weekly.remaining(t), s.Until.Sub(t))
	}
	return s.Until.Sub(t)
}

func (s *silence) matches(a *Change) bool { return s.about(a) && (s.selects == nil || s.selects(a)) }

// keptBack reports whether the silence withheld a change that was written at a time.
func (s *silence) keptBack(c *Change, written time.Time) bool {
	return !written.Before(s.begun()) && s.lasts(written) > 0 && s.about(c) && (s.selects == nil || s.selected[c.Alert])
}

// note records whether the selector matches an alert whose change has just been read.
func (s *silence) note(a *Alert) {
	if s.selects == nil || s.lasts(a.told) == 0 {
		return
	}
	if delete(s.selected, a.Alert); s.matches(&a.Change) {
		s.selected[a.Alert] = true
	}
}

// SetRegistry sets the devices that the selectors of silences are matched with. Call it before the first record.
func (b *Book) SetRegistry(registry *inventory.Registry) { b.registry = registry }

func (b *Book) takeSilenceLocked(c Change, written time.Time) {
	known := b.mu.silences[c.Alert]
	switch {
	case known != nil && known.isEnded() && !c.isEnded(): // a renewal that crossed the end
		known.written = time.Time{}
		return
	case c.isEnded() && c.Until.IsZero():
		delete(b.mu.silences, c.Alert)
		return
	case known == nil && len(b.mu.silences) >= silencesMax:
		maps.DeleteFunc(b.mu.silences, func(_ string, s *silence) bool { return !s.Until.After(time.Now()) })
	}
	s, err := newSilence(c, b.registry)
	if err != nil || known == nil && len(b.mu.silences) >= silencesMax { // CheckSilence reports both
		return
	}
	s.written, b.mu.silences[c.Alert] = written, s
	if known != nil && known.selected != nil {
		s.selected = known.selected
	} else if s.selects != nil {
		for _, a := range b.mu.alerts {
			s.note(a)
		}
	}
}

// CheckSilence returns why a new silence would have no effect.
func (b *Book) CheckSilence(c *Change) error {
	for _, pattern := range []string{c.Rule, c.Zone, c.Measure, c.Device, c.Key} {
		if _, err := path.Match(pattern, ""); err != nil {
			return fmt.Errorf(`invalid pattern %q: write \ before a literal [ or \`, pattern)
		}
	}
	switch _, err := newSilence(*c, nil); {
	case err != nil:
		return err
	case !c.Until.After(c.begun()):
		return errors.New("the silence must end after its start, and in the future")
	case len(b.Silences(c.Time)) >= silencesMax:
		return fmt.Errorf("there are %d silences already, which is the limit: end some", silencesMax)
	}
	return nil
}

// renewals returns the records that must be written again, because retention would otherwise end a silence or
// compaction revive one.
func (b *Book) renewals(now time.Time) (out []Change) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range b.mu.silences {
		if s.written.IsZero() || now.Sub(s.written) >= renewAfter && !s.isEnded() && s.Until.After(now) {
			out = append(out, s.Change)
		}
	}
	return out
}

func (s *Stream) renewSilences(ctx context.Context) {
	for wait.Sleep(ctx, renewInterval) {
		changes := s.book.renewals(time.Now())
		if len(changes) == 0 || !s.read.Load() || s.monitor(bookMonitor).State().Cause != "" {
			continue
		}
		within, cancel := context.WithTimeout(ctx, transactionTimeout)
		if err := s.Publish(within, changes...); err != nil && ctx.Err() == nil {
			s.o.Logger.Warn("cannot renew long silences; they end a year after their record was written", "error", err)
		}
		cancel()
	}
}

// awaitRegistry delays a record with a selector until the devices are known. Notifications wait for the book, so none
// escapes a silence after a restart.
func (s *Stream) awaitRegistry(ctx context.Context, value []byte) {
	if bytes.Contains(value, []byte(scheduled+`"`)) {
		for s.book.registry.Loading() && wait.Sleep(ctx, pollTime) {
		}
	}
}
