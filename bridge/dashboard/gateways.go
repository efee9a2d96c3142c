package dashboard

import (
	"maps"
	"slices"

	"github.com/valyala/fasthttp"

	"sluice/bridge/fleet"
)

// Gateway is a gateway as /api/v1/gateways returns it. Times are in milliseconds since 1970. The fields from Reported
// on come from its last report, and are empty without one.
type Gateway struct {
	Name     string `json:"name"`
	State    string `json:"state"` // ok, alarm, offline or unknown
	LastSeen int64  `json:"last_seen,omitempty"`
	Devices  int    `json:"devices"` // on the dashboard, which fills it in

	Reported int64          `json:"reported,omitempty"`
	Version  string         `json:"version,omitempty"`
	Backlog  *fleet.Backlog `json:"backlog,omitempty"`
	Problems []string       `json:"problems,omitempty"`
}

// gateways returns what the devices' last messages say about each gateway.
func (m *model) gateways() map[string]Gateway {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := map[string]Gateway{}
	for _, d := range m.all {
		if name := d.message.Gateway; name != "" {
			g, devices := out[name], int(d.tally.devices)
			out[name] = Gateway{Name: name, State: "unknown", LastSeen: max(g.LastSeen, d.last), Devices: g.Devices + devices}
		}
	}
	return out
}

// writeGateways serves /api/v1/gateways.
func (d *Dashboard) writeGateways(ctx *fasthttp.RequestCtx) {
	d.writeShared(ctx, sharedPerDevice, d.gatewayList)
}

func (d *Dashboard) gatewayList() any {
	var out struct {
		Gateways []Gateway `json:"gateways"`
		Error    string    `json:"error,omitempty"`
	}
	var watched []Gateway
	if d.o.Gateways != nil {
		watched, out.Error = d.o.Gateways()
	}
	all := d.model.gateways()
	for _, g := range watched {
		g.Devices = all[g.Name].Devices
		all[g.Name] = g
	}
	out.Gateways = []Gateway{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		out.Gateways = append(out.Gateways, all[name])
	}
	return out
}
