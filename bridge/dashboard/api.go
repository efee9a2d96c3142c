package dashboard

import (
	"encoding/json"
	"fmt"
	"mime"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"sluice/bridge/history"
	"sluice/bridge/reading"
	"sluice/core/payload"
)

const (
	// pointsMax bounds a chart: five days of minutes, ten months of hours.
	// Limit: Points in a chart or an export.
	pointsMax = 7500
	// pointsDefault is the most points of a chart whose resolution is not given: about one per pixel.
	pointsDefault = 1500
	// comparedMax limits the further devices of a chart to the colours that can be told apart.
	// Limit: Further devices that a chart compares.
	comparedMax = 7
	// compressMin is the size from which a JSON response is compressed, such as the map of a large fleet.
	compressMin = 32 << 10
)

// Subject describes the series of a chart, to select the rules that apply to it. Device is "" for a zone. Topic and
// Labels are those of the last reading, if it is known.
type Subject struct {
	Zone, Device, Measure, Topic string
	Labels                       []payload.Label
}

// line is one series of a chart.
type line struct {
	Zone   string          `json:"zone"`
	Device string          `json:"device"`
	Name   string          `json:"name,omitempty"`
	Unit   string          `json:"unit"`
	Points []history.Point `json:"points"`
	// Current is the device's current value. Before is the last point before the chart, for a boolean.
	Current *found         `json:"current,omitempty"`
	Before  *history.Point `json:"before,omitempty"`
}

// chart is the history of a device or a zone between two times.
type chart struct {
	history.Series
	with       []history.Series // further devices
	resolution history.Resolution
	chosen     bool // by who asks, and not for the length of the time
	from, to   time.Time
}

// parseChart reads ?zone=…&measure=…&device=…&from=…&to=…&resolution=…. Times are as RFC 3339 or in milliseconds since 1970; without them it is the last day.
func parseChart(args *fasthttp.Args, now time.Time) (c chart, err error) {
	text := func(name string) string { return string(args.Peek(name)) }
	c.Series = history.Series{Zone: text("zone"), Measure: text("measure"), Device: text("device")}
	if c.Zone+c.Device == "" || c.Measure == "" {
		return c, badRequest("the query parameter `measure` is required, together with `zone`, `device` or both")
	}
	if c.from, c.to, err = parseRange(args, now); err != nil {
		return c, err
	}
	zones, devices := args.PeekMulti("with_zone"), args.PeekMulti("with_device")
	if len(zones) != len(devices) || len(devices) > comparedMax {
		return c, badRequest(fmt.Sprintf(
			"the query parameters `with_zone` and `with_device` must come in pairs, at most %d pairs", comparedMax))
	}
	for i := range devices {
		c.with = append(c.with, history.Series{Zone: string(zones[i]), Measure: c.Measure, Device: string(devices[i])})
	}
	c.chosen = text("resolution") != ""
	switch text("resolution") {
	case "minute":
		c.resolution = history.Minute
	case "hour":
		c.resolution = history.Hour
	case "day":
		c.resolution = history.Day
	case "":
		for c.resolution < history.Day && c.to.Sub(c.from) > pointsDefault*c.resolution.Length() {
			c.resolution++
		}
	default:
		return c, badRequest("resolution must be minute, hour or day")
	}
	if c.to.Sub(c.from) > pointsMax*c.resolution.Length() {
		return c, badRequest(fmt.Sprintf("the result exceeds %d points: use a shorter time range or a coarser resolution",
			pointsMax))
	}
	return c, nil
}

func parseRange(args *fasthttp.Args, now time.Time) (from, to time.Time, err error) {
	if to, err = parseTime("to", string(args.Peek("to")), now); err != nil {
		return from, to, err
	}
	if from, err = parseTime("from", string(args.Peek("from")), to.Add(-24*time.Hour)); err == nil && !from.Before(to) {
		err = badRequest("the query parameter `from` must be an earlier time than `to`")
	}
	return from, to, err
}

func parseTime(name, text string, missing time.Time) (time.Time, error) {
	if text == "" {
		return missing, nil
	}
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil {
		return time.UnixMilli(ms), nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return t, badRequest(name + " must be a time such as 2026-07-01T14:00:00Z, or milliseconds since 1970")
	}
	return t, nil
}

// history serves /api/v1/history: points and alerts as JSON, or points as CSV.
func (d *Dashboard) history(ctx *fasthttp.RequestCtx) {
	if d.o.History == nil {
		fail(ctx, fasthttp.StatusNotFound, "the history is disabled: start the bridge with --data DIRECTORY")
		return
	}
	c, err := parseChart(ctx.QueryArgs(), time.Now())
	if err != nil {
		fail(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}
	if !c.chosen {
		c.resolution = d.o.History.Reaching(c.resolution, c.from)
	}
	var lines []line
	for _, s := range append([]history.Series{c.Series}, c.with...) {
		l, err := d.line(&c, s)
		if err != nil {
			fail(ctx, fasthttp.StatusInternalServerError, err.Error())
			return
		}
		lines = append(lines, l)
	}
	if string(ctx.QueryArgs().Peek("format")) == "csv" {
		ctx.SetContentType("text/csv; charset=utf-8")
		ctx.Response.Header.Set("Content-Disposition",
			mime.FormatMediaType("attachment", map[string]string{"filename": c.fileName(lines[0].Name)}))
		ctx.SetBody(writeCSV(c.Measure, lines, string(ctx.QueryArgs().Peek("lang")) == "fr"))
		return
	}
	out := struct {
		line
		Measure    string `json:"measure"`
		From       int64  `json:"from"`
		To         int64  `json:"to"`
		Step       int64  `json:"step"`
		With       []line `json:"with"`
		Alerts     any    `json:"alerts"`
		Thresholds any    `json:"thresholds,omitempty"`
	}{
		lines[0], c.Measure, c.from.UnixMilli(), c.to.UnixMilli(), c.resolution.Length().Milliseconds(), lines[1:],
		[]any{}, nil,
	}
	if d.o.Alerts != nil {
		out.Alerts = d.o.Alerts.During(c.Zone, c.Measure, c.Device, c.from, c.to)
	}
	if d.o.Thresholds != nil {
		_, subject := d.model.current(c.Series)
		out.Thresholds = d.o.Thresholds(subject)
	}
	writeJSON(ctx, out)
}

func (d *Dashboard) line(c *chart, s history.Series) (line, error) {
	points, err := d.o.History.Points(s, c.resolution, c.from, c.to)
	out := line{Zone: s.Zone, Device: s.Device, Unit: d.o.History.Unit(s), Points: points}
	if out.Current, _ = d.model.current(s); err != nil || out.Current == nil {
		return out, err
	}
	if out.Name = out.Current.Name; out.Current.Type != payload.Boolean.String() {
		return out, nil
	}
	// A state lasts until the next reading, so the chart begins with an earlier one.
	step := c.resolution.Length()
	earlier, err := d.o.History.Points(s, c.resolution, c.from.Add(-silentFor), c.from.Add(-step))
	if len(earlier) > 0 {
		out.Before = &earlier[len(earlier)-1]
	}
	return out, err
}

// current returns the current value of a device's series, or nil, and what the rules need to know about it.
func (m *model) current(name history.Series) (*found, Subject) {
	m.mu.Lock()
	defer m.mu.Unlock()
	subject := Subject{Zone: name.Zone, Device: name.Device, Measure: name.Measure}
	s := m.findLocked(reading.Source{Zone: name.Zone, Kind: name.Measure, Device: name.Device})
	if s == nil {
		return nil, subject
	}
	subject.Topic, subject.Labels = s.topic, s.labels
	return new(s.found(m.now().UnixMilli())), subject
}

func mediaType(ctx *fasthttp.RequestCtx) string {
	kind, _, _ := mime.ParseMediaType(string(ctx.Request.Header.ContentType())) // a bad one is none
	return kind
}

func writeJSON(ctx *fasthttp.RequestCtx, v any) {
	text, err := json.Marshal(v)
	if err != nil {
		panic("BUG: encode an answer: " + err.Error())
	}
	ctx.SetContentType("application/json")
	ctx.Response.Header.Set("Cache-Control", "no-store")
	if text = append(text, '\n'); len(text) >= compressMin && ctx.Request.Header.HasAcceptEncoding("gzip") {
		ctx.Response.Header.SetContentEncoding("gzip")
		text = fasthttp.AppendGzipBytesLevel(nil, text, fasthttp.CompressBestSpeed)
	}
	ctx.SetBody(text)
}

// fail answers with what is wrong, as the core's HTTP port does.
func fail(ctx *fasthttp.RequestCtx, code int, message string) {
	writeJSON(ctx, map[string]string{"error": message})
	ctx.SetStatusCode(code)
}
