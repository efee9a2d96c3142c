package inventory

import (
	"cmp"
	"slices"
	"strings"

	"sluice/core/payload"
)

// currentRules is the Seen.Rules of a device that this release registers.
const currentRules = 1

// rulesCurrent is the value of Device.Rules with which a device gives up the names of an earlier release.
const rulesCurrent = "current"

// The values of Seen.Outdated.
const (
	outdatedDevice   = "device"
	outdatedReadings = "readings"
)

const (
	// watchesMax limits the identifiers that are watched for one device.
	watchesMax = 8
	// returnMax is the longest time, in milliseconds, after which a value counts as returning. Some meters report daily.
	returnMax = 25 * 60 * 60 * 1000
)

// predatesRules reports whether a record stands for a history that was decoded by earlier rules.
func (d *Device) predatesRules() bool {
	return d.Seen.Rules < currentRules && (d.hasReported() || d.Origin == originHistory)
}

// entryOf returns the entry of a reading's address, or nil.
func (x *index) entryOf(in *message, r *payload.Reading) *entry {
	a := in.address(r)
	return cmp.Or(x.splitOff(a, in.sender), x.get(a.ID()))
}

// keepEarlier replaces the readings of a message with those of the earlier rules, if they belong to a device from that
// time. Its history, alert rules and views then continue. The mutex must not be held.
func (g *Registry) keepEarlier(in *message) {
	g.mu.Lock()
	needed := g.index.earlier > 0 || len(g.index.historic) > 0
	g.mu.Unlock()
	if !needed {
		return
	}
	out, earlier := in.result, in.result.Earlier(in.Message)
	alike := func(a, b payload.Reading) bool {
		return a.Device == b.Device && a.Measure == b.Measure && a.Time == b.Time
	}
	if slices.EqualFunc(out.Readings, earlier.Readings, alike) {
		return
	}
	g.mu.Lock()
	keep := g.index.keepsEarlier(in, earlier.Readings)
	g.mu.Unlock()
	if !keep {
		return
	}
	in.outdated = outdatedDevice
	if slices.ContainsFunc(out.Readings, func(r payload.Reading) bool { return r.Device == earlier.Readings[0].Device }) {
		in.outdated = outdatedReadings
	}
	out.Batch, out.Err = *earlier, nil
}

func (x *index) keepsEarlier(in *message, readings []payload.Reading) (keep bool) {
	for i := range readings {
		r := &readings[i]
		if i > 0 && r.Device == readings[i-1].Device {
			continue
		}
		e := x.entryOf(in, r)
		if e != nil && x.root(e).Rules == rulesCurrent {
			return false
		}
		keep = keep || e != nil && e.predatesRules() || len(x.historic[r.Device]) > 0
	}
	return keep
}

// rulesOf returns the Seen.Rules of an entry that is reporting.
func (x *index) rulesOf(e *entry, in *message) int64 {
	if e.hasReported() || e.predatesRules() || in.outdated != "" || len(x.historic[e.Address.Name]) > 0 {
		return e.Seen.Rules
	}
	return currentRules
}

// splitByFields appends the value of a device's SplitBy field to its name. The resulting device may be split again.
func (x *index) splitByFields(in *message) {
	out := in.result
	for again := x.withSplitBy > 0; again; {
		again = false
		out.Identifiers = slices.DeleteFunc(out.Identifiers, func(id payload.Identifier) bool {
			used := x.splitBy(in, id, out.Readings[id.From:id.To])
			again = again || used
			return used
		})
	}
}

func (x *index) splitBy(in *message, id payload.Identifier, readings []payload.Reading) bool {
	e := x.entryOf(in, &readings[0])
	if e == nil || x.root(e).SplitBy != id.Field {
		return false
	}
	shared := readings[0].Device
	name := shared + "/" + payload.CleanText(id.Value)
	_, refusal := x.admit(e, x.root(e), in.sender)
	if refusal != nil || len(name) > payload.NameBytesMax {
		return false
	}
	for i := range readings {
		if readings[i].Device == shared {
			readings[i].Device = name
		}
	}
	return true
}

// watch follows one value of an identifier in the messages that have one measure. If that value keeps returning after
// others, several devices write to the series. The id of a message never returns, and neither does that of replaced
// hardware. One value suffices however many devices there are.
type watch struct {
	field, measure, value string

	time    int64 // of the newest reading with the value, so that a repeated reading is no return
	away    bool  // another value has come since
	returns int
}

// watchIdentifier proposes Seen.Identifier for a device whose readings alternate between the values of a field.
func (g *Registry) watchIdentifier(own, root *entry, id *payload.Identifier, r *payload.Reading) {
	if own.slot == 0 || root.Confirmed[id.Field] != "" || !root.settles(own.Seen.Identifier) {
		return
	}
	own.watches = slices.DeleteFunc(own.watches, func(w watch) bool { return r.Time-w.time > returnMax })
	i := slices.IndexFunc(own.watches, func(w watch) bool { return w.field == id.Field && w.measure == r.Measure })
	if i < 0 {
		if len(own.watches) < watchesMax {
			w := watch{field: strings.Clone(id.Field), measure: r.Measure, value: strings.Clone(id.Value), time: r.Time}
			own.watches = append(own.watches, w)
		}
		return
	}
	switch w := &own.watches[i]; {
	case id.Value != w.value && w.returns >= returnsMin:
		seen := &g.propose(own).Seen
		seen.Identifier = payload.CleanText(id.Field)
		seen.Values = []string{payload.CleanText(w.value), payload.CleanText(id.Value)}
	case id.Value != w.value:
		w.away = true
	case r.Time > w.time:
		if w.away {
			w.returns++
		}
		w.time, w.away = r.Time, false
	}
}

// settles reports whether a person has decided about an identifier, or there is none.
func (d *Device) settles(identifier string) bool {
	return identifier == "" || identifier == d.SplitBy || d.Confirmed[identifier] != ""
}

// Alternating returns the devices that have a Seen.Identifier and are not retired, by name.
func (g *Registry) Alternating() (found []Device) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id := range g.index.alternating {
		g.index.repack()
		d := g.index.describe(g.index.root(g.index.get(id)))
		if d.Seen.Identifier != "" && d.State != Retired {
			found = append(found, d)
		}
	}
	slices.SortFunc(found, func(a, b Device) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	})
	return slices.CompactFunc(found, func(a, b Device) bool { return a.ID == b.ID })
}
