package dashboard

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/history"
	pos "sluice/bridge/position"
	"sluice/bridge/reading"
	"sluice/core/payload"
	"sluice/core/payload/decode"
)

const (
	// rereadMax is how many records of each partition are decoded again after a reload, so that a fixed mapping shows its
	// result without a new message. More would delay the live view.
	rereadMax = 20_000
	// earlierMax limits the earlier mappings that are kept to recognise the series that they named.
	earlierMax = 8
	// recheckDelay gives the history time to connect after the start, so that its backlog is known.
	recheckDelay = 20 * time.Second
)

// consumer feeds the model. Only consume uses it.
type consumer struct {
	*Dashboard
	decoder    reading.Decoder // with fixed mappings, so that they change only between polls
	earlier    []*decode.Decoder
	outdated   decode.Result
	partitions map[pos.Partition]*progress
	rebuilds   int
	changes    int64     // of the device registry, that the model has followed
	recheck    time.Time // when the history is due to be restored again; zero once it was
	since      time.Time // where reading begins
}

// progress is the range of a partition's offsets that has been counted.
type progress struct{ first, next int64 }

func newConsumer(d *Dashboard) *consumer {
	c := &consumer{Dashboard: d, partitions: map[pos.Partition]*progress{}}
	c.decoder.Mappings, c.decoder.Discover = decode.Fixed(d.o.Mappings.Decoder()), true
	c.restore()
	c.since, c.recheck = d.loadDetails(), time.Now().Add(recheckDelay)
	return c
}

// restore adds the devices that only the history knows.
func (c *consumer) restore() {
	if h := c.o.History; h != nil {
		c.rebuilds = h.Rebuilds()
		c.model.restore(c.model.stillShown(h.Devices(time.Time{})), c.decoder.Mappings.Decoder().Devices())
		c.model.rejoin(c.decoder.Mappings.Decoder().Devices())
	}
}

// followRegistry applies the edits of the device registry. The history has the devices that an edit brings back.
func (c *consumer) followRegistry() {
	if changes := c.model.registry.Changes(); changes != c.changes {
		c.changes = changes
		c.model.rejoin(c.decoder.Mappings.Decoder().Devices())
		c.restore()
	}
}

// historyCaughtUp reports once that the history has read what arrived while the bridge was stopped. That can include
// readings from before the time at which the dashboard began to read.
func (c *consumer) historyCaughtUp() bool {
	if c.recheck.IsZero() || time.Now().Before(c.recheck) {
		return false
	}
	if s := c.o.History.Status(); s.Backlog > backlogUsual || s.LastError != "" {
		c.recheck = time.Now().Add(recheckDelay)
		return false
	}
	c.recheck = time.Time{}
	return true
}

// consume reads the topics from the start of the live charts on, or from where the last run stopped. It waits for a
// topic that does not exist yet.
func (c *consumer) consume(ctx context.Context) error {
	reader := pos.NewReader(pos.ReaderOptions{
		Brokers: c.o.Brokers, ClientID: "sluice-dashboard", KgoOptions: c.o.KgoOptions, Topics: c.o.Topics,
		Options: []kgo.Opt{
			kgo.FetchMaxWait(250 * time.Millisecond), kgo.FetchMaxBytes(8 << 20), kgo.BrokerMaxReadBytes(64 << 20),
		},
		Log: c.positions, Health: c.source,
		Since:   func() time.Time { return c.since },
		Reset:   func(p pos.Partition) { delete(c.partitions, p) },
		Prepare: func(ctx context.Context, f kgo.Fetches) error { return reading.LoadSchemas(ctx, c.decoder.Mappings, f) },
	})
	defer reader.Close()
	for ctx.Err() == nil {
		if c.reload() {
			reader.Rewind(c.rereadOffsets())
		}
		if c.o.History != nil && (c.o.History.Rebuilds() != c.rebuilds || c.historyCaughtUp()) {
			c.restore()
		}
		records := reader.Poll(ctx, tick, 0)
		c.followRegistry()
		for _, r := range records {
			c.take(r)
		}
		if c.backlog.Store(reader.Backlog()); len(records) > 0 || reader.CaughtUp() {
			c.connected.Store(true)
		}
		if c.noteProgress(); reader.CaughtUp() {
			c.since = time.Now().Add(-silentFor) // a partition that appears from now on may begin with a backlog
		}
	}
	return nil
}

// reload switches to changed mappings, and reports whether there are any.
func (c *consumer) reload() bool {
	previous, current := c.decoder.Mappings.Decoder(), c.o.Mappings.Decoder()
	if current == previous {
		return false
	}
	if len(c.earlier) == earlierMax {
		c.earlier = append(c.earlier[:1], c.earlier[2:]...) // the first named the series that came from the history
	}
	c.earlier, c.decoder.Mappings = append(c.earlier, previous), decode.Fixed(current)
	c.model.reload(current.Devices())
	c.model.rejoin(current.Devices())
	c.undecoded.Reset()
	return true
}

func (c *consumer) rereadOffsets() map[pos.Partition]int64 {
	offsets := map[pos.Partition]int64{}
	for name, p := range c.partitions {
		offsets[name] = max(p.first, p.next-rereadMax)
	}
	return offsets
}

// advance notes a record's offset, and reports whether it has been counted before.
func (c *consumer) advance(r *kgo.Record) (again bool) {
	name := pos.Partition{Topic: r.Topic, ID: r.Partition}
	p := c.partitions[name]
	if p == nil {
		p = &progress{first: r.Offset}
		c.partitions[name] = p
	}
	again, p.next = r.Offset < p.next, max(p.next, r.Offset+1)
	return again
}

// take adds one record to the model.
func (c *consumer) take(r *kgo.Record) {
	now, again := c.model.now(), c.advance(r)
	c.decoder.Uncounted = again
	m, result := c.decoder.Decode(r)
	in := message{readings: result.Readings, Arrival: history.ArrivalOf(m, result, now), again: again}
	in.record, in.topic, in.warnings = m, result.Source, result.Warnings
	first, refusal := c.model.add(&in)
	if len(result.Faults) > 0 {
		c.model.addFaults(result.Faults, in.Time)
	}
	if refusal != nil {
		c.undecoded.Add(m, result, "readings are not shown: "+refusal.Error(), now)
	} else if in.conflict != "" {
		c.undecoded.Add(m, result, in.conflict, now)
	} else {
		c.undecoded.Observe(m, result, now)
	}
	if first || refusal != nil || len(result.Readings) == 0 {
		c.retire(m)
	}
	if again {
		return
	}
	c.records.Inc()
	if result.Err != nil {
		c.unknown.Inc()
	} else if len(result.Warnings) > 0 {
		c.partial.Inc()
	}
}

// retire removes the series that earlier mappings made of a message. They would otherwise become silent devices.
func (c *consumer) retire(m *payload.Message) {
	for _, mappings := range c.earlier {
		mappings.Decode(m, &c.outdated)
		for _, s := range c.model.retire(c.outdated.Readings) {
			if c.o.History != nil {
				c.o.History.Retire(history.Series{Zone: s.Zone, Measure: s.Kind, Device: s.Device})
			}
		}
	}
}
