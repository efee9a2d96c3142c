package node

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice/bridge/fleet"
	"sluice/core/meta"
	"sluice/core/record"
	"sluice/core/replica"
	"sluice/core/systopic"
)

const (
	// reportsCacheTime is how long the same values are served, so that several scrapers cost no more than one.
	reportsCacheTime = 10 * time.Second
	// gatewaySeriesMax limits the gateways that have metrics, and their memory: a client that may write to the
	// topic can invent any number of names.
	// Limit: Gateways whose status reports a node exposes as metrics.
	gatewaySeriesMax = 1000
	// gatewayReadBytes is the size of one read from the topic.
	gatewayReadBytes = 1 << 20
)

// gatewayReports exports the gateways' reports as metrics, from the partitions of their topic that this node leads.
type gatewayReports struct {
	host  *replica.Host
	topic string

	mu struct {
		sync.Mutex
		at    time.Time
		parts map[int32]*partitionReports
	}
}

// partitionReports has the reports that were read from one partition.
type partitionReports struct {
	id      meta.TopicID
	next    int64
	last    map[string]summary
	omitted map[string]bool // beyond gatewaySeriesMax
}

// summary is the part of a report that has metrics.
type summary struct {
	name, id string
	backlog  fleet.Backlog
	at       time.Time
}

func newGatewayReports(host *replica.Host) *gatewayReports {
	g := &gatewayReports{host: host, topic: systopic.Gateways}
	g.mu.parts = map[int32]*partitionReports{}
	return g
}

// Status implements rest.Component.
func (g *gatewayReports) Status() any { return map[string]int{"gateways": len(g.latest())} }

// latest returns the newest report of each gateway, sorted by name and limited to gatewaySeriesMax.
func (g *gatewayReports) latest() []summary {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.mu.at) >= reportsCacheTime {
		g.mu.at = time.Now()
		g.readLocked()
	}
	var out []summary
	for _, p := range g.mu.parts {
		out = slices.AppendSeq(out, maps.Values(p.last))
	}
	slices.SortFunc(out, func(a, b summary) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.id, b.id)) })
	return out[:min(len(out), gatewaySeriesMax)]
}

func (g *gatewayReports) omitted() (n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := 0
	for _, p := range g.mu.parts {
		n, all = n+len(p.omitted), all+len(p.last)
	}
	return n + max(0, all-gatewaySeriesMax)
}

// readLocked reads the new reports of the partitions that this node leads, and drops those of the others.
func (g *gatewayReports) readLocked() {
	t := g.host.Image().Topic(g.topic)
	if t == nil {
		clear(g.mu.parts)
		return
	}
	for i := range int32(len(t.Partitions)) {
		p := g.mu.parts[i]
		if p == nil || p.id != t.ID {
			p = &partitionReports{id: t.ID, last: map[string]summary{}, omitted: map[string]bool{}}
		}
		if err := p.read(g.host, i); err != nil {
			delete(g.mu.parts, i)
			continue
		}
		g.mu.parts[i] = p
	}
}

var errNotLeader = errors.New("another node leads the partition")

func (p *partitionReports) read(host *replica.Host, index int32) error {
	part, group, ok := host.Local(p.id, index)
	if !ok {
		return errNotLeader
	}
	if _, leads := group.Serving(); !leads {
		return errNotLeader
	}
	for p.next = max(p.next, part.Start()); p.next < part.End(); {
		chunk, err := part.Read(p.next, gatewayReadBytes, false)
		if err != nil || chunk == nil {
			return err
		}
		data, err := chunk.Bytes()
		if err == nil {
			err = p.applyBatches(data)
		}
		p.next = max(p.next+1, chunk.Next())
		chunk.Release()
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *partitionReports) applyBatches(data []byte) error {
	for len(data) > 0 {
		b, rest, err := record.Next(data)
		if err != nil {
			return err
		}
		if !b.IsControl() {
			err = b.Each(func(r record.Record) error {
				p.apply(string(r.Key), r.Value, time.UnixMilli(b.Timestamp(r)))
				return nil
			})
		}
		if err != nil {
			return err
		}
		data = rest
	}
	return nil
}

// apply processes one record. A tombstone or an invalid report removes the gateway.
func (p *partitionReports) apply(key string, value []byte, at time.Time) {
	r, err := fleet.DecodeReport(value)
	if value == nil || err != nil || r.Key() != key || fleet.CheckName(r.ID) != nil {
		delete(p.last, key)
		delete(p.omitted, key)
		return
	}
	if _, known := p.last[key]; !known && len(p.last) >= gatewaySeriesMax {
		if len(p.omitted) < gatewaySeriesMax {
			p.omitted[key] = true
		}
		return
	}
	p.last[key] = summary{r.Name, r.ID, r.Backlog, at}
}

// WritePrometheus implements rest.Component. The age of a gateway's backlog keeps growing while it sends no report.
func (g *gatewayReports) WritePrometheus(w io.Writer) {
	var text bytes.Buffer
	all := g.latest()
	for _, h := range all {
		labels, oldest := fmt.Sprintf("{gateway=%q,id=%q}", h.name, h.id), 0.0
		if h.backlog.Records > 0 {
			oldest = float64(h.backlog.Age) + max(0, time.Since(h.at).Seconds())
		}
		fmt.Fprintf(&text, "sluice_reported_backlog_records%s %d\n", labels, h.backlog.Records)
		fmt.Fprintf(&text, "sluice_reported_backlog_oldest_seconds%s %g\n", labels, oldest)
		fmt.Fprintf(&text, "sluice_reported_last_timestamp_seconds%s %d\n", labels, h.at.Unix())
	}
	fmt.Fprintf(&text, "sluice_reported_omitted_gateways %d\n", g.omitted())
	_, _ = w.Write(text.Bytes())
}
