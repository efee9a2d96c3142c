package dashboard

import (
	"cmp"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"sluice/bridge/internal/access/grant"
	"sluice/bridge/internal/aggregate"
	"sluice/core/payload"
)

// summary describes the current values of one measure in a zone. Each device counts once, however often it reports.
type summary struct {
	Average float64 `json:"a"`
	Min     float64 `json:"l"`
	Max     float64 `json:"h"`
	Count   int     `json:"n"`
	Time    int64   `json:"t"` // of the newest value
	// Inactive counts the devices that are left out. If Stale is set, all are inactive, and their last values are used.
	Inactive  int  `json:"i,omitempty"`
	Stale     bool `json:"s,omitempty"`
	OtherUnit int  `json:"o,omitempty"` // devices that are left out because of their unit
	Boolean   bool `json:"b,omitempty"` // Average is the fraction that is true
}

// summing is a summary that is being computed.
type summing struct {
	summary
	mean aggregate.Mean
}

func (t *summing) add(s *series, v float64) {
	if t.Count++; t.Count == 1 {
		t.Min, t.Max, t.Boolean = v, v, true
	}
	t.mean.Add(v, 1)
	t.Min, t.Max, t.Time = min(t.Min, v), max(t.Max, v), max(t.Time, s.measured())
	t.Boolean = t.Boolean && s.kind() == payload.Boolean
}

// kindLocked returns the kind of a zone's measure, which is that of its first device.
func (m *model) kindLocked(z *zoneMeasure) aggregate.Kind {
	if len(z.members) == 0 {
		return aggregate.Gauge
	}
	d, _ := m.registry.Device(z.members[0].device.registryID)
	return aggregate.KindOf(aggregate.ParseKind(d.Kinds[z.measure]), z.measure, z.unit, payload.Number)
}

func (z *zoneMeasure) summarise(nowMs int64, kind aggregate.Kind) summary {
	active := summing{mean: aggregate.Mean{Kind: kind, Unit: z.unit}}
	inactive, others, otherUnit, inUse := active, 0, "", false
	for _, s := range z.members {
		if s.is(removed) || !s.isNumeric() {
			continue
		}
		v, converted := aggregate.Convert(s.number, s.unit(), z.unit)
		silent := s.silent(nowMs)
		switch {
		case !converted:
			others++
		case silent:
			inactive.add(s, v)
		default:
			active.add(s, v)
		}
		if !silent && !inUse {
			if inUse = !payload.UnitsConflict(z.unit, s.unit()); !inUse {
				otherUnit = cmp.Or(otherUnit, s.unit())
			}
		}
	}
	if !inUse && otherUnit != "" { // no active device uses the zone's unit any more
		z.clear()
		z.unit, z.cleared, z.revised = otherUnit, false, true
		return z.summarise(nowMs, kind)
	}
	out := active
	if out.Inactive = inactive.Count; active.Count == 0 {
		out = inactive
		out.Stale = true
	}
	out.Average, _ = out.mean.Value()
	out.OtherUnit = others
	return out.summary
}

// summariseLocked brings the summaries of the next charts up to date, as many as one frame has time for.
func (m *model) summariseLocked(nowMs int64) {
	work := m.overdrawn
	for n := 0; n < len(m.charted) && work < membersPerFrame; n++ {
		m.summarised = (m.summarised + 1) % len(m.charted)
		z := m.charted[m.summarised]
		z.now, work = z.summarise(nowMs, m.kindLocked(z)), work+z.size
	}
	for _, z := range m.charted {
		z.level(nowMs)
	}
	m.overdrawn = max(0, work-membersPerFrame)
}

// zoneOut is a zone as /api/v1/zones returns it.
type zoneOut struct {
	Zone     string   `json:"zone"`
	Devices  int      `json:"devices"`
	Silent   int      `json:"silent"`
	Received int64    `json:"received"`           // the last arrival
	Measures []string `json:"measures,omitempty"` // numeric ones, those with the most devices first
}

// zoneList returns all zones by name. If only is set, it returns that zone, with its measures.
func (m *model) zoneList(v visible, only string) []*zoneOut {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sweepLocked(devicesPerFrame)
	out := []*zoneOut{}
	areas, zones := m.zonesLocked(v)
	for name, a := range areas {
		if name != "" && (only == "" || name == only) {
			out = append(out, &zoneOut{Zone: name, Devices: int(a.devices), Silent: int(a.silent), Received: a.last})
		}
	}
	if z := zones[only]; z != nil {
		for _, measure := range z.byDevices() {
			out[0].Measures = append(out[0].Measures, measure.measure)
		}
	}
	slices.SortFunc(out, func(a, b *zoneOut) int { return strings.Compare(a.Zone, b.Zone) })
	return out
}

// writeZones serves /api/v1/zones.
func (d *Dashboard) writeZones(ctx *fasthttp.RequestCtx, scope grant.Scope) {
	d.writeShared(ctx, scope, sharedPerDevice, func(v visible) any {
		return map[string]any{"zones": d.model.zoneList(v, string(ctx.QueryArgs().Peek("zone")))}
	})
}
