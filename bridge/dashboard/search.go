package dashboard

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"sluice/bridge/internal/access/grant"
	"sluice/bridge/reading"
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
	Guessed  bool     `json:"guessed,omitempty"` // no mapping, profile or schema describes its messages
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
	within       visible
}

type searchResult struct {
	Devices     []found `json:"devices"`
	Total       int     `json:"total"`
	Distinct    int     `json:"distinct"` // devices among the total
	TextOmitted int     `json:"text_omitted,omitempty"`
}

func (q *search) matchesDevice(d *device) bool {
	return (q.zone == "" && !q.unzoned || q.zone == d.zone) && (q.device == "" || q.device == d.id) &&
		(q.gateway == "" || q.gateway == d.message.Gateway) && (!q.wrongClock || d.clock.Offset != 0) &&
		(!q.silent || d.tally.silent > 0)
}

func (q *search) matches(s *series, nowMs int64) bool {
	if q.measure != "" && q.measure != s.measure() || q.silent && !s.silent(nowMs) || q.distinct && !s.leads() {
		return false
	}
	d := s.device
	has := func(word string) bool {
		return strings.Contains(d.idWords, word) || strings.Contains(d.nameWords, word) ||
			strings.Contains(d.area.words, word) || strings.Contains(s.names.words, word)
	}
	for _, spellings := range q.words {
		if !slices.ContainsFunc(spellings, has) {
			return false
		}
	}
	return true
}

// hit is a series that a search has found.
type hit struct {
	area  *area
	id    string
	names *seriesNames
	last  int64
}

func (h hit) key() reading.Source {
	return reading.Source{Zone: h.area.name, Kind: h.names.measure, Device: h.id}
}

// compare orders series by name, or with the last to fall silent first.
func (q *search) compare(a, b hit) int {
	if q.silent && a.last != b.last {
		return cmp.Compare(b.last, a.last)
	}
	if a.area != b.area {
		return strings.Compare(a.area.name, b.area.name)
	}
	if a.area.name == "" || q.byDevice { // without a zone, measures have nothing in common
		return cmp.Or(strings.Compare(a.id, b.id), strings.Compare(a.names.measure, b.names.measure))
	}
	return cmp.Or(strings.Compare(a.names.measure, b.names.measure), strings.Compare(a.id, b.id))
}

// ranking keeps the first n series in the order of a search, without sorting the others.
type ranking struct {
	*search
	n     int
	list  []hit
	worst hit // of n that are in the list, or zero
}

func (r *ranking) add(s *series) {
	h := hit{s.device.area, s.device.id, s.names, s.last}
	if r.worst.area != nil && r.compare(h, r.worst) > 0 {
		return
	}
	if r.list = append(r.list, h); len(r.list)/2 >= r.n {
		r.worst = r.sorted()[r.n-1]
	}
}

func (r *ranking) sorted() []hit {
	slices.SortFunc(r.list, r.compare)
	r.list = r.list[:min(len(r.list), r.n)]
	return r.list
}

// candidatesLocked returns the devices that a search must examine.
func (m *model) candidatesLocked(q *search) iter.Seq[*device] {
	if q.within != nil || q.zone == "" && !q.unzoned {
		return m.devicesLocked(q.within)
	}
	if d := m.deviceLocked(deviceKey{q.zone, q.device}); d != nil {
		return slices.Values([]*device{d})
	}
	return m.devicesInLocked(m.areas[q.zone])
}

// find returns the matching series.
func (m *model) find(q search) searchResult {
	m.mu.Lock()
	defer m.mu.Unlock()
	now, out := m.now().UnixMilli(), searchResult{Devices: []found{}}
	if q.silent {
		m.sweepLocked()
	}
	first := ranking{search: &q, n: min(q.offset, m.size) + q.max}
	for d := range m.candidatesLocked(&q) {
		if !q.matchesDevice(d) || q.selector != nil && !m.registry.Selects(q.selector, d.reading()) {
			continue
		}
		before, leading := out.Total, 0
		for _, s := range d.series {
			switch {
			case !q.matches(s, now):
			case s.kind() == payload.Text && !q.text:
				out.TextOmitted++
			default:
				first.add(s)
				if out.Total++; s.leads() {
					leading++
				}
			}
		}
		out.Distinct += max(leading, min(1, out.Total-before))
	}
	list := first.sorted()
	for _, h := range list[min(len(list), q.offset):] {
		out.Devices = append(out.Devices, m.findLocked(h.key()).found(now))
	}
	return out
}

func (s *series) found(nowMs int64) found {
	out := found{
		Zone: s.device.zone, Measure: s.measure(), Device: s.device.id, Value: s.number, Unit: s.unit(), Time: s.time,
		Silent: s.silent(nowMs),
		Type:   s.kind().String(), Name: s.device.name, Quality: s.names.quality, Received: s.last,
		Measured: s.measured(), Gateway: s.device.message.Gateway, ClockError: s.device.clock.Offset,
	}
	out.Interval, out.Window = s.pauses.Held, (*windowOut)(s.window)
	out.Guessed = s.is(guessed)
	if s.kind() != payload.Number {
		out.Text = s.value().String()
	}
	if s.position != nil {
		out.Lat, out.Lon = &s.position.Lat, &s.position.Lon
	}
	return out
}

// devices serves /api/v1/devices. docs/reference/dashboard-api.md lists its parameters.
func (d *Dashboard) devices(ctx *fasthttp.RequestCtx, scope grant.Scope) {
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
	d.writeShared(ctx, scope, sharedPerDevice, func(v visible) any {
		q.within = v
		return d.model.find(q)
	})
}
