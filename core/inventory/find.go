package inventory

import (
	"fmt"
	"slices"
	"strings"
)

// candidatesShown limits the devices that the error for an ambiguous name lists.
const candidatesShown = 5

// names maps every name of a device to its entries. A name of an earlier kind hides the same name of a later kind.
type names [3]map[string][]*entry

const (
	readingNames = iota // with and without the zone, the gateway and the sender
	otherNames          // the display name, the user and the client id
	lastLevels          // of the name in readings
)

// searchesMax is the number of names from which it is faster to list those of all devices than to search for each.
const searchesMax = 64

// names returns at least the entries that have one of the wanted names.
func (x *index) names(wanted ...string) names {
	n, lower := names{{}, {}, {}}, make([]string, len(wanted))
	for i, name := range wanted {
		lower[i] = strings.ToLower(name)
	}
	may := func(address, text string) bool {
		for i, name := range wanted {
			if len(wanted) > searchesMax || strings.Contains(text, lower[i]) || hasLastLevel(name, address) {
				return true
			}
		}
		return false
	}
	for e := range x.scan(may) {
		has := len(wanted) > searchesMax
		for i := 0; i < len(wanted) && !has; i++ {
			has = e.mayHaveName(wanted[i], lower[i])
		}
		if has && !e.Deleted {
			n.add(e, x.unsplitSenders(e.Address, e.Seen.Senders))
		}
	}
	return n
}

func (n names) add(e *entry, senders []Sender) {
	add := func(kind int, name string) {
		if list := n[kind][name]; name != "" && (len(list) == 0 || list[len(list)-1] != e) {
			n[kind][name] = append(list, e)
		}
	}
	add(readingNames, e.name())
	add(otherNames, strings.ToLower(e.Label()))
	suffixes := []string{e.zone(), e.Address.Zone, e.Address.Gateway, e.Address.Sender}
	for _, s := range senders {
		add(otherNames, strings.ToLower(s.User))
		add(otherNames, strings.ToLower(s.Client))
		suffixes = append(suffixes, s.Gateway)
	}
	kind := readingNames
	for name := range trailingNames(e.Address.Name) {
		add(kind, name)
		for _, suffix := range suffixes {
			if suffix != "" {
				add(kind, name+"@"+suffix)
			}
		}
		kind = lastLevels
	}
}

func hasLastLevel(name, address string) bool {
	return strings.Contains(name, address[strings.LastIndexByte(address, '/')+1:])
}

// mayHaveName is a quick test that passes every entry to which add gives a name.
func (e *entry) mayHaveName(name, lower string) bool {
	is := func(other string) bool { return strings.ToLower(other) == lower }
	return hasLastLevel(name, e.Address.Name) || is(e.Label()) ||
		slices.ContainsFunc(e.Seen.Senders, func(s Sender) bool { return is(s.User) || is(s.Client) })
}

// find returns the entry with an id or a name. If the name belongs to several members of a family, that is their root.
func (x *index) find(n names, name string) (*entry, error) {
	if e := x.get(name); e != nil {
		return e, nil
	}
	for kind, entries := range n {
		found := entries[name]
		if kind == otherNames {
			found = entries[strings.ToLower(name)]
		}
		if len(found) > 1 { // an expected device and its first address count as one, even if that is merged
			listed := map[string]bool{}
			for _, e := range found {
				listed[e.ID] = true
			}
			found = slices.DeleteFunc(slices.Clone(found), func(e *entry) bool {
				return listed[e.ContinuesAs] && x.root(e) != e
			})
		}
		if len(found) == 1 {
			return found[0], nil
		} else if len(found) > 1 {
			return x.choose(name, found)
		}
	}
	return nil, fail(ErrNotFound, "no device has the name or id %q", name)
}

// choose ignores retired devices if there are others. It never considers which are online.
func (x *index) choose(name string, found []*entry) (*entry, error) {
	roots := make([]*entry, len(found))
	for i, e := range found {
		roots[i] = x.root(e)
	}
	slices.SortFunc(roots, func(a, b *entry) int { return strings.Compare(a.ID, b.ID) })
	roots = slices.Compact(roots)
	inUse := slices.DeleteFunc(slices.Clone(roots), func(e *entry) bool { return !e.Retired.IsZero() })
	if len(inUse) > 0 {
		roots = inUse
	}
	if len(roots) == 1 {
		return roots[0], nil
	}
	var shown []string
	for _, e := range roots[:min(len(roots), candidatesShown)] {
		about := append([]string{x.namer(e).Address.Name}, e.Location(), e.Address.Gateway, e.Address.Sender)
		about = slices.DeleteFunc(about, func(part string) bool { return part == "" })
		shown = append(shown, fmt.Sprintf("%s (%s)", e.ID, strings.Join(about, ", ")))
	}
	return nil, fail(ErrConflict, "%d devices have the name %q: use NAME@ZONE, NAME@GATEWAY or an id, such as %s",
		len(roots), name, strings.Join(shown, ", "))
}

// Find returns the device with an id, a name in readings, a display name, a user or a client id, after any merges. A
// name in readings may be followed by @ and a zone or a gateway, or be only the last levels. It takes linear time.
func (g *Registry) Find(name string) (Device, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	e, err := g.index.find(g.index.names(name), name)
	if err != nil {
		return Device{}, err
	}
	return g.index.describe(g.index.root(e)), nil
}
