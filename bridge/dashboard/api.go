package dashboard

import (
	"encoding/json"
	"mime"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"sluice/bridge/history"
	"sluice/bridge/reading"
	"sluice/core/payload"
)

const (
	// compressMin is the size from which a JSON response is compressed, such as the map of a large fleet.
	compressMin = 32 << 10
)

// Subject describes the series of a chart, to select the rules that apply to it. Device is "" for a zone. Topic and
// Labels are those of the last reading, if it is known.
type Subject struct {
	Zone, Device, Measure, Topic string
	Labels                       []payload.Label
	Unit                         string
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

// current returns the current value of a device's series, or nil, and what the rules need to know about it.
func (m *model) current(name history.Series) (*found, Subject) {
	m.mu.Lock()
	defer m.mu.Unlock()
	subject := Subject{Zone: name.Zone, Device: name.Device, Measure: name.Measure}
	s := m.findLocked(reading.Source{Zone: name.Zone, Kind: name.Measure, Device: name.Device})
	if s == nil {
		return nil, subject
	}
	current := s.found(m.now().UnixMilli())
	subject.Topic, subject.Labels, subject.Unit = s.topic, s.labels, current.Unit
	return &current, subject
}

func mediaType(ctx *fasthttp.RequestCtx) string {
	kind, _, _ := mime.ParseMediaType(string(ctx.Request.Header.ContentType())) // a bad one is none
	return kind
}

func writeJSON(ctx *fasthttp.RequestCtx, v any) { writeEncoded(ctx, encodeJSON(v)) }

func encodeJSON(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic("BUG: encode a response: " + err.Error())
	}
	return text
}

func writeEncoded(ctx *fasthttp.RequestCtx, text []byte) {
	ctx.SetContentType("application/json")
	ctx.Response.Header.Set("Cache-Control", "no-store")
	if text = append(text, '\n'); len(text) >= compressMin && ctx.Request.Header.HasAcceptEncoding("gzip") {
		ctx.Response.Header.SetContentEncoding("gzip")
		text = fasthttp.AppendGzipBytesLevel(make([]byte, 0, len(text)/4), text, fasthttp.CompressBestSpeed)
	}
	ctx.SetBody(text)
}

// fail answers with what is wrong, as the core's HTTP port does.
func fail(ctx *fasthttp.RequestCtx, code int, message string) {
	writeJSON(ctx, map[string]string{"error": message})
	ctx.SetStatusCode(code)
}
