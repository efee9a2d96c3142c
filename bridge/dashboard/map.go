package dashboard

import (
	"cmp"
	"encoding/json"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"sluice/bridge/internal/access/grant"
	"sluice/bridge/reading"
)

// dotsMax limits the devices on the map, which a browser must draw at each pan.
const dotsMax = 20_000

// dot is a device on the map.
type dot struct {
	Lat    float64 `json:"lat"`
	Lon    float64 `json:"lon"`
	Silent bool    `json:"silent,omitempty"`
	Zone   string  `json:"zone,omitempty"`
	Device string  `json:"device"`
	Name   string  `json:"name,omitempty"`
}

// places returns the positions of devices, and those of each zone. A device without one takes it from points.
func (m *model) places(v visible, points map[string]*reading.Place) (dots []dot, zones map[string][][2]float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now().UnixMilli()
	dots, zones = []dot{}, map[string][][2]float64{}
	for d := range m.devicesLocked(v) {
		var last *reading.Place
		for _, s := range d.series {
			p := cmp.Or(s.position, points[d.id])
			if p == nil || last != nil && *last == *p {
				continue
			}
			last = p
			dots = append(dots, dot{short(p.Lat), short(p.Lon), s.silent(now), d.zone, d.id, d.name})
			if d.zone != "" {
				zones[d.zone] = append(zones[d.zone], position(p))
			}
		}
	}
	return dots, zones
}

// sample returns at most dotsMax dots: those with alerts, the silent ones, and then others from all over the map. That
// choice depends only on the names, so the dots stay the same from one request to the next.
func sample(dots []dot, alerts Alerts) []dot {
	if len(dots) <= dotsMax {
		return dots
	}
	var alerted struct{ Devices map[string]map[string]string } // severities by zone and device
	if alerts != nil {
		_ = json.Unmarshal(alerts.List(), &alerted) // a list without them only changes the choice
	}
	ranks := make([]uint64, len(dots))
	for i, d := range dots {
		if ranks[i] = uint64(crc32.Checksum([]byte(d.Zone+d.Device), castagnoli)>>2)<<32 | uint64(i); !d.Silent {
			ranks[i] |= 1 << 62
		}
		if alerted.Devices[d.Zone][d.Device] == "" {
			ranks[i] |= 1 << 63
		}
	}
	slices.Sort(ranks)
	chosen := make([]dot, dotsMax)
	for i := range chosen {
		chosen[i] = dots[uint32(ranks[i])]
	}
	return chosen
}

// short leaves a metre of precision.
func short(degrees float64) float64 { return math.Round(degrees*1e5) / 1e5 }

func position(p *reading.Place) [2]float64 { return [2]float64{short(p.Lon), short(p.Lat)} }

// hull is the smallest convex area that has all positions (Andrew's monotone chain).
func hull(positions [][2]float64) [][2]float64 {
	slices.SortFunc(positions, func(a, b [2]float64) int { return cmp.Or(cmp.Compare(a[0], b[0]), cmp.Compare(a[1], b[1])) })
	positions = slices.Compact(positions)
	if len(positions) < 3 {
		return positions
	}
	half := func() (out [][2]float64) {
		for _, p := range positions {
			for len(out) > 1 && turn(out[len(out)-2], out[len(out)-1], p) <= 0 {
				out = out[:len(out)-1]
			}
			out = append(out, p)
		}
		return out[:len(out)-1]
	}
	lower := half()
	slices.Reverse(positions)
	return append(lower, half()...)
}

// turn is positive when the way from a by b to c goes to the left.
func turn(a, b, c [2]float64) float64 {
	return (b[0]-a[0])*(c[1]-a[1]) - (b[1]-a[1])*(c[0]-a[0])
}

// writeMap serves /api/v1/map.
func (d *Dashboard) writeMap(ctx *fasthttp.RequestCtx, scope grant.Scope) {
	outlines := ctx.QueryArgs().GetBool("outlines")
	d.writeShared(ctx, scope, mapSharedPerDevice, func(v visible) any { return d.drawMap(v, outlines) })
}

// drawMap draws a zone that the file does not have around its devices.
func (d *Dashboard) drawMap(v visible, onlyOutlines bool) any {
	features, list, points := []Feature{}, d.model.zoneList(v, ""), map[string]*reading.Place{}
	if d.o.Map != nil {
		features = append(features, d.o.Map.Features...)
	}
	for _, f := range features {
		if f.Kind == "point" && f.Name != "" && len(f.Parts) == 1 {
			points[f.Name] = &reading.Place{Lon: f.Parts[0][0][0], Lat: f.Parts[0][0][1]}
		}
	}
	for _, z := range list {
		delete(points, z.Zone)
	}
	dots, zones := d.model.places(v, points)
	placed := map[string]bool{}
	for _, one := range dots {
		if points[one.Device] != nil {
			placed[one.Device] = true
		}
	}
	features = slices.DeleteFunc(features, func(f Feature) bool { return f.Kind == "point" && placed[f.Name] })
	if v != nil {
		features = slices.DeleteFunc(features, func(f Feature) bool {
			return f.Name != "" && !slices.ContainsFunc(list, func(z *zoneOut) bool { return z.Zone == f.Name })
		})
	}
	for _, f := range features {
		delete(zones, f.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(zones)) {
		f := Feature{Name: name, Kind: "area", Parts: [][][2]float64{hull(zones[name])}}
		if len(f.Parts[0]) < 3 {
			f.Kind, f.Parts[0] = "point", f.Parts[0][:1]
		}
		features = append(features, f)
	}
	if onlyOutlines {
		return map[string]any{"features": features, "zones": list}
	}
	shown := sample(dots, d.o.Alerts)
	slices.SortFunc(shown, func(a, b dot) int { return strings.Compare(a.Device, b.Device) })
	return map[string]any{
		"features": features, "devices": shown, "devices_omitted": len(dots) - len(shown), "zones": list,
	}
}
