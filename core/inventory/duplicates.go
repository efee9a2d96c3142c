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
	// Reason is expected (one has not reported, and has the other's name or its last levels), zone (they have one name,
	// and report different zones), name (a mapping has shortened the name) or history (one has only history from before
	// the registry).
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
	g.eachRelated(x, func(e *entry) {
		for _, d := range x.resembling(e) {
			pair := [2]string{d.Device.ID, d.Into.ID}
			if !listed[pair] && !dismissed(&d.Device) && !dismissed(&d.Into) {
				found, listed[pair] = append(found, d), true
			}
		}
	})
	slices.SortFunc(found, func(a, b Duplicate) int {
		return cmp.Or(strings.Compare(a.Into.Name, b.Into.Name), strings.Compare(a.Into.ID, b.Into.ID),
			strings.Compare(a.Device.ID, b.Device.ID))
	})
	return found
}
