package dashboard

import (
	"bufio"
	"bytes"
	"embed"
	"encoding/json"
	"errors"
	"mime"
	"path"
	"strings"

	"github.com/VictoriaMetrics/metrics"
	"github.com/valyala/fasthttp"

	"sluice/bridge/history"
	"sluice/bridge/internal/access/grant"
	pos "sluice/bridge/position"
	"sluice/core/payload/decode"
	"sluice/core/payload/undecoded"
)

//go:embed page
var files embed.FS

func (d *Dashboard) handle(ctx *fasthttp.RequestCtx) {
	h := &ctx.Response.Header
	h.Set("Content-Security-Policy", "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	switch p := string(ctx.Path()); {
	case d.o.CheckHost && !d.checkHost(ctx):
	// POST: Log in, and get a session cookie.
	// - Request: struct{ User, Password string }
	// - Response: session
	// - Login: none
	case p == "/api/v1/login":
		d.login(ctx)
	// POST: Remove the session cookie.
	// - Request: struct{}
	// - Login: none
	case p == "/api/v1/logout":
		d.logout(ctx)
	case d.o.Alerts != nil && d.sayings[p] != nil:
		if user, ok := d.who(ctx); ok {
			d.say(ctx, user, d.sayings[p])
		}
	case d.o.Routes[string(ctx.Method())+" "+p] != nil:
		d.serveRoute(ctx, d.o.Routes[string(ctx.Method())+" "+p])
	case d.handlerFor(p) != nil:
		d.serveHandler(ctx, d.handlerFor(p))
	case !ctx.IsGet() && !ctx.IsHead():
		ctx.Error("method not allowed: use GET or HEAD", fasthttp.StatusMethodNotAllowed)
	// Health check of the bridge's components.
	// - Login: none
	case p == "/healthz":
		d.writeHealth(ctx)
	// Liveness check.
	// - Login: none
	case p == "/livez":
		ctx.SetBodyString("ok\n")
	// Metrics in the Prometheus text format.
	// - Login: none
	case p == "/metrics":
		d.writeMetrics(ctx)
	// Live updates for the dashboard, as server-sent events.
	case p == "/events":
		if user, ok := d.who(ctx); ok {
			d.events(ctx, user)
		}
	case d.shown[p] != nil:
		if _, ok := d.who(ctx); ok {
			d.shown[p](ctx)
		}
	default:
		file(ctx, p)
	}
}

func (d *Dashboard) writeMetrics(ctx *fasthttp.RequestCtx) {
	var b bytes.Buffer
	d.set.WritePrometheus(&b)
	for _, p := range d.o.Parts {
		p.Metrics.WritePrometheus(&b)
	}
	metrics.WriteProcessMetrics(&b)
	ctx.SetContentType("text/plain; version=0.0.4")
	ctx.SetBody(d.o.Exposition(b.Bytes()))
}

// writeSession tells the page who looks at it, and what it can show.
func (d *Dashboard) writeSession(ctx *fasthttp.RequestCtx) {
	s, ok := d.who(ctx)
	if !ok {
		return
	}
	out := map[string]any{"login": s != nil, "change": s == nil || s.Change, "history": d.o.History != nil, "user": ""}
	caller, rights := grant.From(ctx), map[string]string{}
	for right, name := range grant.Names {
		if scope := caller.Scope(right); scope.All() {
			rights[name] = "all"
		} else if !scope.Empty() {
			rights[name] = "some"
		}
	}
	out["user"], out["rights"], out["scope"] = caller.Name, rights, append([]string{}, caller.Scope(grant.View).Texts()...)
	if d.o.History != nil {
		if since := d.o.History.Status().Minutes; !since.IsZero() {
			out["since"] = since.UnixMilli()
		}
	}
	writeJSON(ctx, out)
}

// file serves the page's own files; they change with the release only.
func file(ctx *fasthttp.RequestCtx, p string) {
	if p == "/" {
		p = "/index.html"
	}
	data, err := files.ReadFile("page" + path.Clean("/"+p))
	if err != nil {
		ctx.Error("not found", fasthttp.StatusNotFound)
		return
	}
	ctx.SetContentType(mime.TypeByExtension(path.Ext(p)))
	if strings.HasSuffix(p, ".js") {
		ctx.SetContentType("text/javascript; charset=utf-8")
	}
	ctx.Response.Header.Set("Cache-Control", "no-cache")
	ctx.SetBody(data)
}

// Status is what /status shows of the page.
type Status struct {
	Brokers   []string `json:"brokers"`
	Topics    []string `json:"topics"`
	Readings  int64    `json:"readings"`
	Devices   int      `json:"devices"`
	Zones     int      `json:"zones"`
	NotKept   int64    `json:"readings_not_kept"`
	Browsers  int      `json:"browsers"`
	Warnings  []string `json:"warnings,omitempty"`
	LastError string   `json:"last_error,omitempty"`

	Distinct     int               `json:"distinct_devices"` // Devices counts each measure of a device
	Unrecognised uint64            `json:"unrecognised_records"`
	Partial      uint64            `json:"partly_decoded_records"`
	Undecoded    []undecoded.Entry `json:"undecoded"`
	Mappings     decode.Status     `json:"mappings"`

	Faults         []Fault     `json:"faults,omitempty"`
	PositionEvents []pos.Event `json:"position_events,omitempty"`

	Backlog int64 `json:"backlog_records"`
	// LagSeconds is how long the values have been outdated because of the backlog, or 0.
	LagSeconds float64 `json:"lag_seconds"`
}

// Status may be called from anywhere.
func (d *Dashboard) Status() Status {
	s := Status{Brokers: d.o.Brokers, Topics: d.o.Topics, Browsers: d.hub.len(), Warnings: d.o.Warnings}
	s.LastError, s.Faults, s.PositionEvents = d.source.State().Cause, d.faults(), d.positions.Events()
	s.Backlog, s.LagSeconds = d.backlog.Load(), d.lag().Seconds()
	s.Unrecognised, s.Partial, s.Mappings = d.unknown.Get(), d.partial.Get(), d.o.Mappings.Status()
	if s.Undecoded = d.undecoded.Entries(d.model.now()); d.o.HideSamples {
		s.Undecoded = history.WithoutSamples(s.Undecoded)
	}
	d.model.mu.Lock()
	defer d.model.mu.Unlock()
	s.Readings, s.Devices, s.Zones, s.NotKept = d.model.total, d.model.size, len(d.model.zones), d.model.refused
	s.Distinct = int(d.model.tally.devices)
	return s
}

// withParts is the status of the page, with a field for each part beside it.
func (d *Dashboard) withParts() map[string]json.RawMessage {
	all := map[string]json.RawMessage{}
	own, err := json.Marshal(d.Status())
	if err == nil {
		err = json.Unmarshal(own, &all)
	}
	for _, p := range d.o.Parts {
		text, failed := json.Marshal(p.Status())
		all[p.Name], err = text, errors.Join(err, failed)
	}
	if err != nil {
		panic("BUG: encode status: " + err.Error())
	}
	return all
}

func (d *Dashboard) writeStatus(ctx *fasthttp.RequestCtx) {
	var all any = d.Status()
	if len(d.o.Parts) > 0 {
		all = d.withParts()
	}
	data, err := json.MarshalIndent(all, "", "  ")
	if err != nil {
		panic("BUG: encode status: " + err.Error())
	}
	ctx.SetContentType("application/json")
	ctx.Response.Header.Set("Cache-Control", "no-store") // it has samples of payloads
	ctx.SetBody(append(data, '\n'))
}

// events streams frames to one browser until it goes or is cut off.
func (d *Dashboard) events(ctx *fasthttp.RequestCtx, user *session) {
	frames := d.hub.join()
	if frames == nil {
		ctx.Response.Header.Set("Retry-After", "5")
		ctx.Error("too many browsers are connected", fasthttp.StatusServiceUnavailable)
		return
	}
	first := d.hub.snapshot(func() frame { return d.withFaults(d.model.snapshot()) })
	if d.o.Alerts != nil {
		first = append(first, event("alerts", d.o.Alerts.List())...)
	}
	ctx.SetContentType("text/event-stream")
	ctx.Response.Header.Set("Cache-Control", "no-store")
	ctx.Response.Header.Set("X-Accel-Buffering", "no") // nginx would keep events back until it has some kilobytes
	ctx.SetBodyStreamWriter(func(w *bufio.Writer) {
		defer d.hub.leave(frames)
		for b, ok := first, true; ok && d.logins.recheck(user) == nil; b, ok = <-frames {
			if _, err := w.Write(b); err != nil || w.Flush() != nil {
				return
			}
		}
	})
}
