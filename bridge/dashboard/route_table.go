package dashboard

import (
	"context"

	"github.com/valyala/fasthttp"
)

// route fills the route tables. `make reference` generates the OpenAPI description from their comments.
func (d *Dashboard) route() {
	d.sayings = map[string]func(context.Context, said) error{
		"/alerts/acknowledge": d.acknowledge,
		// POST: Acknowledge one alert, or up to 1,000 alerts.
		// - Request: struct{ Alert, By, Note string; Alerts []string }
		"/api/v1/alerts/acknowledge": d.acknowledge,
		// POST: Silence an alert for up to 7 days.
		// - Request: struct{ Alert, By, Note string; Minutes int }
		"/api/v1/alerts/silence": d.silence,
		// POST: End a silence. The field `alert` is the id of the silence.
		// - Request: struct{ Alert, By string }
		"/api/v1/alerts/unsilence": d.unsilence,
	}
	d.shown = d.readRoutes()
}

// readRoutes require a login if the dashboard has one.
func (d *Dashboard) readRoutes() map[string]func(*fasthttp.RequestCtx) {
	return map[string]func(*fasthttp.RequestCtx){
		// The status of each component of the bridge.
		"/status": d.writeStatus,
		// The user, whether the user may change alerts, and since when there is a history.
		// `rights` has `all` or `some` for each permission of the user, and `scope` the selectors of what is visible.
		// - Response: struct{ User string; Login, Change, History bool; Since int; Rights any; Scope []string }
		"/api/v1/session": d.writeSession,
		// Search the latest values. The response has one entry for each measure of each device.
		// - q: Only entries whose names contain all of these words.
		// - zone, device, measure, gateway: Only entries with exactly this name.
		// - select: Only devices that match this selector, such as `place=north tag.use=freezer`.
		// - unzoned: `true`: only devices without a zone.
		// - silent: `true`: only inactive devices.
		// - clock_error: `true`: only devices with a wrong clock.
		// - distinct: `true`: only one entry per device, instead of one per measure.
		// - text: `true`: include entries whose value is text.
		// - limit: Maximum number of entries; 500 is the default and the maximum.
		// - offset: Number of entries to skip.
		// - sort: `device` orders the entries of a zone by device instead of by measure.
		// - Response: searchResult
		"/api/v1/devices": d.devices,
		// The history of a measure of a zone or device, with its alerts.
		// - measure: Required. Name of the measure.
		// - zone, device: For a zone, give `zone`. For a device, give both, or only `device` if it has no zone.
		// - from, to: An RFC 3339 time, or milliseconds since 1970. The default is the last day.
		// - resolution: `minute`, `hour`, `day` or `month`. The default depends on the time range.
		// - timezone: Time zone of the intervals and the CSV times, such as `Europe/Paris`. `to` is then exclusive.
		// - unit: Unit to convert the points to. The default is the current one.
		// - fill: `true` adds the intervals without a reading in which an earlier value held.
		// - with_zone, with_device: Another device to compare. Repeat both parameters for up to seven devices.
		// - format: `csv` returns the points as CSV.
		// - lang: `fr` returns CSV for French spreadsheets.
		// - Response: struct{ line; Measure string; From, To, Step int; With []line; Alerts, Thresholds any }
		"/api/v1/history": d.history,
		// The outlines of the zones, and the positions of the devices.
		"/api/v1/map": d.writeMap,
		// Why messages, or parts of them, are not shown.
		// - Response: problems
		"/api/v1/problems": d.writeProblems,
		// One device with its measures, gateway and last message.
		// - device: Required. Name of the device.
		// - zone: Zone of the device, if it has one.
		// - Response: deviceDetails
		"/api/v1/device": d.writeDevice,
		// All zones, with their numbers of devices and of inactive devices.
		// - zone: Only this zone.
		// - Response: struct{ Zones []zoneOut }
		"/api/v1/zones": d.writeZones,
		// All gateways, with their state, backlog and problems.
		// - Response: struct{ Gateways []Gateway; Error string }
		"/api/v1/gateways": d.writeGateways,
		// The newest 200 alerts of a device or zone in a time range.
		// - zone, device: At least one of `zone` and `device` must be given.
		// - measure: Only alerts about this measure.
		// - from, to: An RFC 3339 time, or milliseconds since 1970. The default is the last day.
		// - Response: struct{ Alerts []any }
		"/api/v1/alerts": d.writeAlerts,
	}
}
