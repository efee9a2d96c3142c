package inventory

import (
	"cmp"
	"slices"
	"time"

	"sluice/core/payload"
	"sluice/core/payload/decode"
)

// Firmware is what a device has last reported about its software.
type Firmware struct {
	Version  string    `json:"version,omitempty"`
	Platform string    `json:"platform,omitempty"` // its architecture or hardware
	Since    time.Time `json:"since,omitzero"`     // the arrival of the message that last changed one of these
}

// takeDescription notes what a resolved message says about its device, and registers one that has sent no readings.
func (g *Registry) takeDescription(in *message, d decode.Description) {
	readings := in.result.Readings
	if d.StandIn != nil {
		other := *in
		other.source, other.result = d.StandIn.Source, d.StandIn
		readings, _ = g.resolveAll(&other, d.StandIn.Readings, nil) // a rejected sender leaves none
		if len(readings) > 0 {
			in.result.Err, in.result.Ignored = nil, true
		}
	}
	if d.Version == "" || len(readings) == 0 || g.current.IsZero() {
		return
	}
	id := readings[0].DeviceID
	own := g.index.get(id)
	// With several devices, the version is that of their hub.
	several := slices.ContainsFunc(readings, func(r payload.Reading) bool { return r.DeviceID != id })
	if own == nil || own.Deleted || several {
		return
	}
	root := g.index.root(own)
	known := root.Firmware
	if p := g.proposals[root.slot]; p.changed != nil && p.version == root.Version+1 {
		known = p.changed.Firmware
	}
	next := Firmware{Version: d.Version, Platform: cmp.Or(d.Platform, known.Platform), Since: known.Since}
	at := in.observed()
	// Devices that share an address would cause a write for each message.
	if next != known && at.After(known.Since) && len(own.Seen.Senders) <= 1 {
		next.Since = at
		g.propose(root).Firmware = next
	}
}
