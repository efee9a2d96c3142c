package inventory

import (
	"iter"
	"slices"
	"time"
)

const (
	// namesakesMax is the number of addresses with one name beyond which the name is no evidence of a duplicate. It
	// keeps the comparisons linear in the size of the registry.
	namesakesMax = 32
	// reconcileShare is the inverse of the share of time that reconcile may take in a large registry.
	reconcileShare = 100
)

// SetHistory names the addresses under whose ids a history has rows from before the registry. Those that belong to a
// device become members of its family, now or when it appears. The registry iterates again after each reload.
func (g *Registry) SetHistory(addresses iter.Seq[Address]) {
	if g == nil {
		return
	}
	g.mu.Lock()
	x, loaded := g.index, !g.current.IsZero()
	g.history, x.historic = addresses, nil
	g.mu.Unlock()
	if loaded {
		g.readHistory(x)
	}
}

// readHistory fills index.historic, unless that is done.
func (g *Registry) readHistory(x *index) {
	g.mu.Lock()
	history, done := g.history, x.historic != nil
	g.mu.Unlock()
	if history == nil || done {
		return
	}
	unlisted := map[string][]Address{}
	for a := range history {
		id := a.ID()
		g.mu.Lock()
		if !x.has(id) {
			unlisted[a.Name] = append(unlisted[a.Name], a)
		}
		g.mu.Unlock()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	x.historic, x.unreconciled = unlisted, true
	if x == g.index {
		g.adoptAll(claims{})
	}
}

// reconcile joins the entries that certainly are one device, but were created apart: by an earlier release, by a
// migration, or by an import and a first report at the same time. It only proposes records, like a discovery. It is
// called while the topic is read, so the index is not replaced meanwhile.
func (g *Registry) reconcile() {
	x, began := g.index, time.Now()
	if g.limits.Total == 0 || began.Before(x.reconcileAfter) { // only a bridge writes proposals
		return
	}
	g.readHistory(x)
	g.mu.Lock()
	due := x.unreconciled
	x.unreconciled = false
	g.mu.Unlock()
	if !due {
		return
	}
	claims := claims{}
	g.eachRelated(x, func(e *entry) { g.reconcileEntry(e, claims) })

	g.mu.Lock()
	defer g.mu.Unlock()
	g.adoptAll(claims)
	g.settle(claims)
	if len(x.list) > unpackedDefault {
		x.reconcileAfter = began.Add(reconcileShare * time.Since(began))
	}
}

// claims lists, by the id of an expected device, the devices that it may stand for.
type claims map[string][]Device

func (c claims) add(expected, root *entry) {
	list := c[expected.ID]
	if len(list) <= namesakesMax && !slices.ContainsFunc(list, func(d Device) bool { return d.ID == root.ID }) {
		c[expected.ID] = append(list, *root.Device)
	}
}

// eachRelated calls visit, with the mutex held, for each entry whose name or last levels are the name of another.
func (g *Registry) eachRelated(x *index, visit func(*entry)) {
	related := func(name string) bool {
		n := x.countRelated(name)
		return n > 1 && n <= namesakesMax
	}
	g.eachNamed(x, related, visit)
}

// eachNamed calls visit for each entry whose name is wanted. It holds the mutex for both, but not for long.
func (g *Registry) eachNamed(x *index, wanted func(name string) bool, visit func(*entry)) {
	for from, more := slot(1), true; more; from += allChunk {
		g.mu.Lock()
		for s := from; s < from+allChunk && int(s) <= len(x.list); s++ {
			_, name := identity(x.row(s).packed)
			if wanted(name) {
				visit(x.at(s))
				x.repack()
			}
		}
		more = int(from+allChunk) <= len(x.list)
		g.mu.Unlock()
	}
}

// countRelated returns how many rows have a name or its last levels, or any number beyond namesakesMax.
func (x *rows) countRelated(name string) (n int) {
	for trailing := range trailingNames(name) {
		for range x.slotsNamed(trailing) {
			n++
			if n > namesakesMax {
				return n
			}
		}
	}
	return n
}

// reconcileEntry merges a device into its partner, or notes its claim to an expected device.
func (g *Registry) reconcileEntry(e *entry, claims claims) {
	partner, root := g.index.partner(e, nil), g.index.root(e)
	switch {
	case partner == nil:
	case partner.isExpected():
		claims.add(partner, root)
	case keepsName(g.index.root(partner), root): // otherwise the partner's turn merges them
		g.merge(root, partner)
	}
}

// merge proposes that a root continues as another entry, unless that would hide what a person has entered.
func (g *Registry) merge(root, into *entry) {
	if root.EditedVersion == 0 && g.index.root(into) != root {
		d := g.propose(root)
		d.continueAs(into)
		d.Retired = time.Time{}
	}
}

func (g *Registry) adoptAll(claims claims) {
	for name := range g.index.historic {
		g.adoptNamed(name, claims)
		g.index.repack()
	}
}

// adoptNamed registers the historic addresses with a name that resemble a device.
func (g *Registry) adoptNamed(name string, claims claims) {
	x := g.index
	var left []Address
	for _, a := range x.historic[name] {
		old := &entry{Device: &Device{ID: a.ID(), Address: a, Origin: originHistory}}
		if !x.has(old.ID) && !g.adopt(old, claims) {
			left = append(left, a)
		}
	}
	if left == nil {
		delete(x.historic, name)
	} else {
		x.historic[name] = left
	}
}

// adopt registers a historic address as a member of its device. If it is only a possible duplicate, it is retired.
func (g *Registry) adopt(old *entry, claims claims) bool {
	x := g.index
	if n := x.countRelated(old.Address.Name); n == 0 || n > namesakesMax {
		return false
	}
	partner := x.partner(old, nil)
	switch {
	case partner != nil && partner.isExpected():
		claims.add(partner, old)
		return false
	case partner != nil:
		old.continueAs(partner)
	case len(x.resembling(old)) > 0:
		old.Retired = time.Now().UTC().Truncate(time.Millisecond)
	default:
		return false
	}
	g.insert(old.Device, "")
	return true
}

// settle gives each expected device to the only device that claims it.
func (g *Registry) settle(claims claims) {
	x := g.index
	clear(x.contested)
	for id, list := range claims {
		x.repack()
		expected, claimant := x.get(id), x.entry(list[0].ID)
		switch {
		case expected == nil:
		case len(list) > 1:
			x.contested[id] = slices.ContainsFunc(list, func(d Device) bool { return d.hasReported() })
		case claimant != nil:
			g.merge(claimant, expected)
		default:
			list[0].continueAs(expected)
			g.insert(&list[0], "")
		}
	}
}
