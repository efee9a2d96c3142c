package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/wait"
)

const (
	meterTopic, boilerTopic, gatewayTopic = "meters", "boilers", "mqtt"
	meterPartitions                       = 4
)

var siteTopics = []string{meterTopic, boilerTopic, gatewayTopic}

// reading is what a device has sent. Its value is its number, or the negative of that.
type reading struct {
	device, measure  string
	value            int
	earliest, latest int64 // of its right time, in milliseconds
	acked            bool
	record           *kgo.Record // as the core has acknowledged it; nil if it went through a gateway
	rollbacks        int         // that may have removed its record
}

func (r *reading) String() string { return fmt.Sprintf("reading %d of %s", r.value, r.device) }

func (s *site) newReading(device, measure string, at time.Time) *reading {
	r := &reading{device: device, measure: measure, value: len(s.readings) + 1}
	r.earliest, r.latest = at.UnixMilli(), at.UnixMilli()
	s.readings = append(s.readings, r)
	return r
}

// readingOf returns nil for a value that no device has sent.
func (s *site) readingOf(value float64) *reading {
	if n := int(math.Abs(value)); n >= 1 && n <= len(s.readings) && float64(s.readings[n-1].value) == value {
		return s.readings[n-1]
	}
	return nil
}

// send writes a reading to the core.
func (r *reading) send(client *kgo.Client, record *kgo.Record) {
	record.Key = []byte(r.device + "/" + r.measure)
	client.Produce(context.Background(), record, func(_ *kgo.Record, err error) {
		r.acked, r.record = err == nil, record
	})
}

// stored returns how often the topics have each reading.
func (s *site) stored(ctx context.Context) (map[*reading]int, error) {
	counts := map[*reading]int{}
	for _, topic := range siteTopics {
		records, err := s.readAll(ctx, topic)
		if err != nil {
			return nil, err
		}
		for _, record := range records {
			var payload struct{ Value float64 }
			if json.Unmarshal(record.Value, &payload) == nil && s.readingOf(payload.Value) != nil {
				counts[s.readingOf(payload.Value)]++
			}
		}
	}
	return counts, nil
}

// meters is the workload of every site. Its readings are up to three hours late, and a run begins at midnight. So they
// arrive out of order, for two days and for hours that are rolled up already.
type meters struct {
	s      *site
	client *kgo.Client
}

const meterCount = 6

func meterName(i int) string { return fmt.Sprint("plant/meter-", i) }

func (m *meters) setup(ctx context.Context) error {
	m.client = m.s.kafka("meters", kgo.DefaultProduceTopic(meterTopic))
	return errors.Join(m.s.createTopic(ctx, meterTopic, meterPartitions, nil),
		m.s.createTopic(ctx, boilerTopic, 2, nil), m.s.createTopic(ctx, gatewayTopic, 1, nil))
}

func (m *meters) run(ctx context.Context) {
	s := m.s
	go m.browse(ctx)
	used := map[int64]bool{} // a reading replaces another with its time
	for late := pick(s.world, 0.1, 0.5); wait.Sleep(ctx, s.between(0, 2*time.Second)); {
		for range 1 + s.rand.IntN(4) {
			at := time.Now()
			isLate := s.chance(late)
			if isLate {
				at = at.Add(-s.between(0, 3*time.Hour))
			}
			for used[at.UnixMilli()] {
				at = at.Add(-time.Millisecond)
			}
			used[at.UnixMilli()] = true
			r := s.newReading(meterName(s.rand.IntN(meterCount)), pick(s.world, "level", "flow"), at)
			record := kgo.SliceRecord(fmt.Appendf(nil, `{"value":%d,"ts":%d}`, r.value, r.earliest))
			if !isLate && s.chance(0.5) {
				// If a reading is stored twice, an export shows that only for one without a time of its own.
				record = &kgo.Record{Value: fmt.Appendf(nil, `{"value":%d}`, r.value), Timestamp: at}
			}
			r.send(m.client, record)
		}
	}
}

// browse exports the history during the faults, which also makes a bridge find damage.
func (m *meters) browse(ctx context.Context) {
	for s := m.s; wait.Sleep(ctx, s.between(5*time.Second, 30*time.Second)); {
		b := pick(s.world, s.bridges...)
		e, err := b.export(ctx, "raw")
		if err != nil {
			continue
		}
		s.count("exports during faults")
		counts, err := s.tally(e)
		for _, r := range s.readings {
			if r.record != nil && counts[r] > 1 && len(s.rollbacks) == 0 {
				err = fmt.Errorf("it has %v %d times", r, counts[r])
			}
		}
		if err != nil {
			s.failf("history", "an export of %s is wrong: %v", b.name, err)
		}
	}
}

func (m *meters) verify(ctx context.Context) error { return m.client.Flush(ctx) }

// tally returns how often an export has each reading. Each must have its names and its time, and a device one id.
func (s *site) tally(e export) (map[*reading]int, error) {
	counts, ids := map[*reading]int{}, map[string]string{}
	for _, row := range e.rows {
		value, _ := strconv.ParseFloat(row["value"], 64)
		r := s.readingOf(value)
		switch at := timeOf(row); {
		case r == nil || row["device"] != r.device || row["measure"] != r.measure:
			return nil, fmt.Errorf("no device has sent %v", row)
		case at < r.earliest || at > r.latest:
			return nil, fmt.Errorf("%v has the time %s, instead of one from %v to %v", r, row["time"],
				time.UnixMilli(r.earliest), time.UnixMilli(r.latest))
		case cmp.Or(ids[r.device], row["device_id"]) != row["device_id"]:
			return nil, fmt.Errorf("%s has the ids %s and %s", r.device, ids[r.device], row["device_id"])
		}
		counts[r]++
		ids[r.device] = row["device_id"]
	}
	return counts, nil
}

// verifyHistory checks the running bridges, and then what a start finds in the tables without the topics' help.
func (s *site) verifyHistory(ctx context.Context) error {
	var want map[*reading]int
	if err := eventually(ctx, func() (err error) {
		want, err = s.expected(ctx)
		return err
	}); err != nil {
		return err
	}
	for _, b := range s.bridges {
		if err := eventually(ctx, func() error { return s.checkBridge(ctx, b, want) }); err != nil {
			return fmt.Errorf("%s: %w", b.name, err)
		}
	}
	if err := eventually(ctx, func() error { return s.allCommitted(ctx) }); err != nil {
		return err
	}
	for _, b := range s.bridges {
		b.cutPower()
	}
	b := pick(s.world, s.bridges...)
	b.start()
	time.Sleep(time.Second)
	if err := eventually(ctx, func() error { return s.checkBridge(ctx, b, want) }); err != nil {
		return fmt.Errorf("%s, after a power cut: %w", b.name, err)
	}
	s.result.Counts["readings in the history"] += len(want)
	return nil
}

// expected returns how often the topics have each reading, or had it before it expired.
func (s *site) expected(ctx context.Context) (map[*reading]int, error) {
	want, err := s.stored(ctx)
	if err != nil {
		return nil, err
	}
	for _, r := range s.readings {
		if s.isExpired(r) {
			want[r] = 1
		} else if r.acked && want[r] == 0 && r.rollbacks == 0 {
			return nil, fmt.Errorf("%v was acknowledged, but is in no topic", r)
		} else if want[r] > 1+len(s.rollbacks) {
			return nil, fmt.Errorf("the topics have %v %d times", r, want[r])
		}
	}
	return want, nil
}

func (s *site) isExpired(r *reading) bool {
	return r.acked && r.record != nil && r.record.Topic == meterTopic && r.record.Offset < s.expired[r.record.Partition]
}

func (s *site) allCommitted(ctx context.Context) error {
	ends, err := s.operator.kafka.ListEndOffsets(ctx, siteTopics...)
	if err = errors.Join(err, ends.Error()); err != nil {
		return err
	}
	c, err := s.committed(s.spared[1])
	for _, topic := range siteTopics {
		for p, end := range ends[topic] {
			if next := c.Positions[fmt.Sprint(topic, "/", p)].Next; err == nil && next != end.Offset {
				err = fmt.Errorf("%s/%d ends at %d, but the history has committed %d", topic, p, end.Offset, next)
			}
		}
	}
	return err
}

func (s *site) checkBridge(ctx context.Context, b *bridgeMachine, want map[*reading]int) error {
	raw, err := b.export(ctx, "raw")
	if err != nil {
		return err
	}
	have, err := s.tally(raw)
	if err != nil {
		return err
	}
	lost := 0
	for _, r := range s.readings {
		// The history keeps a record that a rollback has removed, and its sender may repeat it.
		if have[r] < want[r] && raw.missing != "" && s.mayBeLost(r) {
			lost++
		} else if have[r] < want[r] || have[r] > want[r]+r.rollbacks {
			return fmt.Errorf("the history has %v %d times instead of %d; missing: %q",
				r, have[r], want[r], raw.missing)
		}
	}
	if raw.missing != "" && (!s.damaged || len(s.expired)+len(s.rollbacks) == 0) {
		return fmt.Errorf("the topics have all records, but the history reports a loss: %s", raw.missing)
	}
	for resolution, interval := range map[string]time.Duration{"hour": time.Hour, "day": 24 * time.Hour} {
		points, err := b.export(ctx, resolution)
		if err == nil {
			err = compareAggregates(raw, points, interval)
		}
		if err != nil {
			return fmt.Errorf("aggregates by %s: %w", resolution, err)
		}
	}
	s.result.Counts["readings lost by damage"] = lost
	return nil
}

// mayBeLost reports whether the history names a missing range that has the reading, and one that cannot be read again.
func (s *site) mayBeLost(r *reading) bool {
	c, _ := s.committed(s.spared[1]) // without it, nothing is named
	for _, m := range c.Missing {
		inside := func(r *reading) bool { return m.Table == "readings" && r.latest >= m.From && r.earliest < m.To }
		if inside(r) && slices.ContainsFunc(s.readings, func(other *reading) bool {
			return inside(other) && (s.isExpired(other) || other.earliest < s.lastRollback().UnixMilli())
		}) {
			return true
		}
	}
	return false
}

type sample struct {
	at    int64
	value float64
}

// compareAggregates computes the points of an export from the readings of another.
func compareAggregates(raw, points export, interval time.Duration) error {
	if raw.missing != "" { // aggregates outlive their readings
		return nil
	} else if points.missing != "" {
		return fmt.Errorf("the readings are complete, but the export reports a loss: %s", points.missing)
	}
	number := func(text string) float64 { return must(strconv.ParseFloat(text, 64)) }
	series, counted := map[string][]sample{}, map[string]int{}
	for _, row := range raw.rows { // in the order of time
		name := row["device"] + "/" + row["measure"]
		series[name] = append(series[name], sample{timeOf(row), number(row["value"])})
	}
	for _, row := range points.rows {
		name, from := row["device"]+"/"+row["measure"], timeOf(row)
		count, low, high, mean := summarize(series[name], from, from+interval.Milliseconds())
		if row["count"] != strconv.Itoa(count) || math.Abs(number(row["mean"])-mean) > 1e-3 ||
			count > 0 && (number(row["min"]) != low || number(row["max"]) != high) {
			return fmt.Errorf("%v: want the count %d, the range %v to %v and the mean %v", row, count, low, high, mean)
		}
		counted[name] += count
	}
	for _, name := range slices.Sorted(maps.Keys(series)) {
		if counted[name] != len(series[name]) {
			return fmt.Errorf("they count %d of the %d readings of %s", counted[name], len(series[name]), name)
		}
	}
	return nil
}

// summarize weighs each value by the time until the next. The mean is NaN unless a reading follows the interval,
// because it depends on the present time otherwise.
func summarize(all []sample, from, to int64) (count int, low, high, mean float64) {
	low, high = math.Inf(1), math.Inf(-1)
	var area, duration float64
	for i, r := range all {
		if r.at >= from && r.at < to {
			count, low, high = count+1, min(low, r.value), max(high, r.value)
		}
		if i+1 < len(all) {
			held := float64(max(0, min(all[i+1].at, to)-max(r.at, from)))
			area, duration = area+held*r.value, duration+held
		} else if r.at < to {
			area = math.NaN()
		}
	}
	return count, low, high, area / duration
}
