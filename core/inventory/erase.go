package inventory

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// isErased reports whether a record has only an id, a version and a time.
func (d *Device) isErased() bool { return d.Deleted && d.Address == Address{} }

// Erase deletes the devices with some ids, including their addresses, unless they have appeared again since the given
// times. It does not use the client if the copy shows that nothing is left to do, so it can be repeated.
func (g *Registry) Erase(ctx context.Context, client *kgo.Client, at map[string]time.Time) error {
	if len(g.erasures(at)) == 0 {
		return nil
	}
	g.io.Lock()
	defer g.io.Unlock()
	if err := g.read(ctx, client); err != nil {
		return err
	}
	for batch := range slices.Chunk(g.erasures(at), writesMax) {
		won, err := g.write(ctx, client, batch)
		if err != nil {
			return err
		}
		if slices.Contains(won, false) {
			return fail(ErrConflict, "a device was changed while it was being erased from the registry")
		}
	}
	return nil
}

// erasures returns the records that Erase writes. An unknown id gets one too, because that keeps old messages from
// registering the device.
func (g *Registry) erasures(at map[string]time.Time) (records []*Device) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(at)) {
		g.index.repack()
		version := int64(1)
		if e := g.index.entry(id); e != nil {
			if e.isErased() || !e.existedAt(at[id]) {
				continue
			}
			version = e.Version + 1
		}
		records = append(records,
			&Device{ID: id, Deleted: true, Version: version, EditedVersion: version, Edited: at[id].UTC()})
	}
	return records
}

// existedAt reports whether a record was created by a time, or later from a message that had arrived by then.
func (d *Device) existedAt(at time.Time) bool {
	if !d.hasReported() {
		return !d.Edited.After(at)
	}
	return !d.Seen.First.After(at) || !d.Seen.Changed.After(at)
}

// readdress updates the indexes by name before an entry loses its address in an erasure, or gets it back.
func (x *index) readdress(e *entry, to Address) {
	link := bucket(x.byName, e.Address.Name)
	for *link != e.slot {
		link = &x.row(*link).previousByName
	}
	*link = x.row(e.slot).previousByName
	head := bucket(x.byName, to.Name)
	x.row(e.slot).previousByName, *head = *head, e.slot
	x.unnamed[e.Address.Name] = true // another device may get the plain name
	if to.Gateway != "" || to.Sender != "" {
		x.split[to.Name] = true
	}
}
