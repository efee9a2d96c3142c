package sparkplug

import (
	"cmp"
	"io"
	"strings"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"sluice/core/payload/sparkplug"
	"sluice/core/smallsort"
)

// faultsShownMax limits the nodes that /status lists.
const faultsShownMax = 50

type meters struct {
	set                                            *metrics.Set
	gaps, unresolved, truncated, rebirths, evicted *metrics.Counter
	nodes                                          *metrics.Gauge
}

func newMeters() *meters {
	s := metrics.NewSet()
	return &meters{
		set:        s,
		gaps:       s.NewCounter("sluice_sparkplug_sequence_gaps_total"),
		unresolved: s.NewCounter("sluice_sparkplug_unresolved_messages_total"),
		truncated:  s.NewCounter("sluice_sparkplug_truncated_messages_total"),
		rebirths:   s.NewCounter("sluice_sparkplug_rebirth_requests_total"),
		evicted:    s.NewCounter("sluice_sparkplug_evicted_nodes_total"),
		nodes:      s.NewGauge("sluice_sparkplug_nodes", nil),
	}
}

// Faults are counted from the gateway's start.
type Faults struct {
	Node       string    `json:"node,omitempty"`
	Gaps       uint64    `json:"sequence_gaps"`
	Unresolved uint64    `json:"unresolved_messages"` // with a metric that is in no known birth
	Truncated  uint64    `json:"truncated_messages"`  // that reached a limit of the session or the header
	Last       time.Time `json:"last,omitzero"`
}

func (t *Tracker) count(n *node, o sparkplug.Outcome, now time.Time) {
	add := func(happened bool, own *uint64, total *metrics.Counter) {
		if happened {
			*own++
			total.Inc()
			n.faults.Node, n.faults.Last = n.id, now.UTC()
		}
	}
	add(o.Gap, &n.faults.Gaps, t.metrics.gaps)
	add(o.Unresolved, &n.faults.Unresolved, t.metrics.unresolved)
	add(o.Truncated, &n.faults.Truncated, t.metrics.truncated)
}

// Status is the section "sparkplug" of /status.
type Status struct {
	Nodes  int `json:"nodes"`
	Online int `json:"online_nodes"`
	Bytes  int `json:"state_bytes"`
	Faults
	Rebirths uint64   `json:"rebirth_requests"`
	Evicted  uint64   `json:"evicted_nodes"`
	ByNode   []Faults `json:"faults"` // the most recent first
}

// Status returns a Status.
func (t *Tracker) Status() any {
	m := t.metrics
	s := Status{
		Faults:   Faults{Gaps: m.gaps.Get(), Unresolved: m.unresolved.Get(), Truncated: m.truncated.Get()},
		Rebirths: m.rebirths.Get(), Evicted: m.evicted.Get(), ByNode: []Faults{},
	}
	t.Lock()
	s.Nodes, s.Bytes = len(t.nodes), t.bytes
	for _, n := range t.nodes {
		if n.session.Online() {
			s.Online++
		}
		if n.faults.Node != "" {
			s.ByNode = append(s.ByNode, n.faults)
		}
	}
	t.Unlock()
	smallsort.Func(s.ByNode, func(a, b Faults) int {
		return cmp.Or(b.Last.Compare(a.Last), strings.Compare(a.Node, b.Node))
	})
	s.ByNode = s.ByNode[:min(len(s.ByNode), faultsShownMax)]
	return s
}

// WritePrometheus writes the metrics.
func (t *Tracker) WritePrometheus(w io.Writer) {
	t.Lock()
	t.metrics.nodes.Set(float64(len(t.nodes)))
	t.Unlock()
	t.metrics.set.WritePrometheus(w)
}
