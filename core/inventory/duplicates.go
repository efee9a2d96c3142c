package inventory

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Duplicate is two entries that may be one device.
type Duplicate struct {
	Device Device `json:"device"`
	Into   Device `json:"into"`
	// Reason is expected (one has not reported, and has the other's name or its last levels in any letter case), zone
	// (they have one name, and report different zones), name (a mapping has shortened the name) or history (one has only
	// history from before the registry).
	Reason string `json:"reason"`
	// Edits merge them. Into keeps its name and its attributes, and gets those that only Device has.
	Edits []Edit `json:"edits"`
}

func newDuplicate(d, into Device, reason string) Duplicate {
	edits := []Edit{{Device: d.ID, Action: ActionMerge, Into: into.ID, Version: d.Version}}
	lacking, own := d.Attributes(), into.Attributes()
	maps.DeleteFunc(lacking, func(field, _ string) bool { return own[field] != "" })
	if len(lacking) > 0 {
		edits = append(edits, Edit{Device: into.ID, Set: lacking, Version: into.Version})
	}
	return Duplicate{d, into, reason, edits}
}

// resembling returns the devices that an address may belong to, apart from its own.
func (x *index) resembling(e *entry) (found []Duplicate) {
	for name := range trailingNames(e.Address.Name) {
		for _, other := range x.named(name) {
			likely, reason := x.match(e, other, nil)
			if likely == distinct {
				continue
			}
			a, b := x.root(e), x.root(other)
			if keepsName(a, b) || b == other && b.isExpected() && !a.isHistoric() {
				a, b = b, a
			}
			found = append(found, newDuplicate(x.describe(a), x.describe(b), reason))
		}
	}
	return found
}

// eachInOtherCase pairs devices with the expected ones that have their names in another letter case, as lists of
// hexadecimal ids often do. They are never joined automatically, because topics are case-sensitive.
func (g *Registry) eachInOtherCase(x *index, visit func(Duplicate)) {
	waiting := map[string]string{} // ids by name in lower case
	g.eachNamed(x, func(string) bool { return true }, func(e *entry) {
		if !e.Deleted && e.isExpected() && x.root(e) == e && len(x.family(e)) == 1 {
			waiting[strings.ToLower(e.Address.Name)] = e.ID
		}
	})
	if len(waiting) == 0 {
		return
	}
	expectedFor := func(name string) *entry {
		for trailing := range trailingNames(name) {
			if id, ok := waiting[strings.ToLower(trailing)]; ok && id != (Address{Name: trailing}).ID() {
				return x.get(id)
			}
		}
		return nil
	}
	g.eachNamed(x, func(name string) bool { return expectedFor(name) != nil }, func(e *entry) {
		expected := expectedFor(e.Address.Name)
		if likely, reason := x.match(e, expected, nil); likely != distinct && e.hasReported() {
			visit(newDuplicate(x.describe(expected), x.describe(x.root(e)), reason))
		}
	})
}

// keepsName reports whether b should rather be merged into a than a into b.
func keepsName(a, b *entry) bool {
	if a.isHistoric() != b.isHistoric() {
		return b.isHistoric()
	}
	if edited := a.EditedVersion > 0; edited != (b.EditedVersion > 0) {
		return edited
	}
	return precedes(a.Device, b.Device)
}

// Duplicates returns the pairs of devices that may be one, by the name of Into. It leaves out those with a device that
// a person has retired. It takes linear time, and does not block the registry for long.
func (g *Registry) Duplicates() []Duplicate {
	g.mu.Lock()
	x := g.index
	g.mu.Unlock()
	found, listed := []Duplicate{}, map[[2]string]bool{}
	dismissed := func(d *Device) bool { return d.State == Retired && d.EditedVersion > 0 }
	add := func(d Duplicate) {
		pair := [2]string{d.Device.ID, d.Into.ID}
		if !listed[pair] && !dismissed(&d.Device) && !dismissed(&d.Into) {
			found, listed[pair] = append(found, d), true
		}
	}
	g.eachRelated(x, func(e *entry) {
		for _, d := range x.resembling(e) {
			add(d)
		}
	})
	g.eachInOtherCase(x, add)
	slices.SortFunc(found, func(a, b Duplicate) int {
		return cmp.Or(strings.Compare(a.Into.Name, b.Into.Name), strings.Compare(a.Into.ID, b.Into.ID),
			strings.Compare(a.Device.ID, b.Device.ID))
	})
	return found
}
