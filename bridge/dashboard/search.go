package dashboard

import (
	"cmp"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"sluice/core/inventory"
	"sluice/core/payload"
)

const (
	// foundMax limits the series in one response.
	// Limit: Series in one response of a search.
	foundMax = 500
	// wordsMax limits the words of a search.
	wordsMax = 8
)

// found is a series as /api/v1/devices returns it. Times are in milliseconds since 1970.
type found struct {
	Zone    string  `json:"zone"`
	Measure string  `json:"measure"`
	Device  string  `json:"device"`
	Value   float64 `json:"value"` // 0 or 1 for a boolean, 0 for text
	Unit    string  `json:"unit,omitempty"`
	Time    int64   `json:"time"` // of the value
	Silent  bool    `json:"silent,omitempty"`

	Type     string   `json:"type"`
	Text     string   `json:"text,omitempty"` // the exact value, unless the type is number
	Name     string   `json:"name,omitempty"`
	Quality  string   `json:"quality,omitempty"`
	Lat      *float64 `json:"lat,omitempty"`
	Lon      *float64 `json:"lon,omitempty"`
	Received int64    `json:"received"` // the last arrival

	Measured   int64  `json:"measured"` // the time from which the value's age counts
	Gateway    string `json:"gateway,omitempty"`
	ClockError int64  `json:"clock_error_ms,omitempty"`

	Interval int64      `json:"interval_ms,omitempty"` // how long the gateway may hold readings back
	Window   *windowOut `json:"window,omitempty"`      // if Value is the mean of a window
}

// windowOut is a payload.Window in JSON.
type windowOut struct {
	Millis int64   `json:"ms"`
	Count  int64   `json:"count"`
	Min    float64 `json:"min"`
	Max    float64 `json:"max"`
	Sum    float64 `json:"sum"`

	First   float64 `json:"-"`
	Last    float64 `json:"-"`
	FirstMs int64   `json:"-"`
	LastMs  int64   `json:"-"`
	Ends    bool    `json:"-"`
}

// search selects series. Each word must be in a series' names, in one of its spellings.
type search struct {
	words        [][]string
	zone, device string // exact; "" for any
	measure      string
	gateway      string
	wrongClock   bool
	byDevice     bool // order a zone's series by device, not by measure
	offset       int
	unzoned      bool // only devices without a zone
	silent       bool
	distinct     bool // only one series of a device whose measures fall silent together
	text         bool // also series whose value is text
	max          int
	selector     *inventory.Selector
}

type searchResult struct {
	Devices     []found `json:"devices"`
	Total       int     `json:"total"`
	Distinct    int     `json:"distinct"` // devices among the total
	TextOmitted int     `json:"text_omitted,omitempty"`
}

func (q *search) matches(s *series, nowMs int64) bool {
	d := s.device
	if (q.zone != "" || q.unzoned) && q.zone != d.zone || q.device != "" && q.device != d.id ||
		q.measure != "" && q.measure != s.measure || q.gateway != "" && q.gateway != d.message.Gateway ||
		q.wrongClock && d.clock.Offset == 0 || q.silent && !s.silent(nowMs) || q.distinct && !s.leads() {
		return false
	}
	has := func(word string) bool { return strings.Contains(d.words, word) || strings.Contains(s.words, word) }
	for _, spellings := range q.words {
		if !slices.ContainsFunc(spellings, has) {
			return false
		}
	}
	return true
}

// find returns the matching series by name, or with the last to fall silent first.
func (m *model) find(q search) searchResult {
	m.mu.Lock()
	defer m.mu.Unlock()
	now, out := m.now().UnixMilli(), searchResult{Devices: []found{}}
	var all []*series
	for _, d := range m.devices {
		if !m.registry.Selects(q.selector, d.reading()) {
			continue
		}
		before, leading := len(all), 0
		for _, s := range d.series {
			switch {
			case !q.matches(s, now):
			case s.Value.Kind() == payload.Text && !q.text:
				out.TextOmitted++
			default:
				if all = append(all, s); s.leads() {
					leading++
				}
			}
		}
		out.Distinct += max(leading, min(1, len(all)-before))
	}
	slices.SortFunc(all, func(a, b *series) int {
		if q.silent && a.Pace.Last != b.Pace.Last {
			return cmp.Compare(b.Pace.Last, a.Pace.Last)
		}
		if a.device.zone != b.device.zone {
			return strings.Compare(a.device.zone, b.device.zone)
		}
		if a.device.zone == "" || q.byDevice { // without a zone, measures have nothing in common
			return cmp.Or(strings.Compare(a.device.id, b.device.id), strings.Compare(a.measure, b.measure))
		}
		return cmp.Or(strings.Compare(a.measure, b.measure), strings.Compare(a.device.id, b.device.id))
	})
	out.Total, all = len(all), all[min(len(all), q.offset):]
	for _, s := range all[:min(len(all), q.max)] {
		out.Devices = append(out.Devices, s.found(now))
	}
	return out
}

func (s *series) found(nowMs int64) found {
	out := found{
		Zone: s.device.zone, Measure: s.measure, Device: s.device.id, Unit: s.Unit, Time: s.Time,
		Silent: s.silent(nowMs),
		Type:   s.Value.Kind().String(), Name: s.device.name, Quality: s.quality, Received: s.Pace.Last,
		Measured: s.measured(), Gateway: s.device.message.Gateway, ClockError: s.device.clock.Offset,
	}
	out.Value, _ = s.Value.Float()
	out.Interval, out.Window = s.Pace.Held, (*windowOut)(s.window)
	if s.Value.Kind() != payload.Number {
		out.Text = s.Value.String()
	}
	if s.position != nil {
		out.Lat, out.Lon = &s.position.Lat, &s.position.Lon
	}
	return out
}

// devices serves /api/v1/devices. docs/reference/dashboard-api.md lists its parameters.
func (d *Dashboard) devices(ctx *fasthttp.RequestCtx) {
	args := ctx.QueryArgs()
	q := search{
		zone: string(args.Peek("zone")), device: string(args.Peek("device")), unzoned: args.GetBool("unzoned"),
		silent: args.GetBool("silent"), distinct: args.GetBool("distinct"), text: args.GetBool("text"), max: foundMax,
		measure: string(args.Peek("measure")), gateway: string(args.Peek("gateway")), offset: args.GetUintOrZero("offset"),
		wrongClock: args.GetBool("clock_error"), byDevice: string(args.Peek("sort")) == "device",
	}
	if n := args.GetUintOrZero("limit"); n > 0 {
		q.max = min(n, foundMax)
	}
	for word := range strings.FieldsSeq(fold(string(args.Peek("q")))) {
		if q.words = append(q.words, strings.Split(word, "|")); len(q.words) == wordsMax {
			break
		}
	}
	if text := string(args.Peek("select")); text != "" {
		var err error
		if q.selector, err = inventory.ParseSelector(text); err != nil {
			fail(ctx, fasthttp.StatusBadRequest, err.Error())
			return
		}
	}
	writeJSON(ctx, d.model.find(q))
}
