package influx

import (
	"hash/maphash"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/reading"
	"sluice/core/payload"
)

// recentMax is the size of one generation of remembered points, about 2 MB. Readings that collide have the same time,
// so they are close to each other in their topic.
const recentMax = 1 << 16

// recent maps the identity of the last points to the content of the first reading that had it. Converting a record
// again therefore gives the same result.
type recent struct{ young, old map[uint64]uint64 }

// differs reports whether an earlier reading had the same identity and another content.
func (r *recent) differs(identity, content uint64) bool {
	for _, generation := range [...]map[uint64]uint64{r.young, r.old} {
		if first, ok := generation[identity]; ok {
			return first != content
		}
	}
	if r.young == nil || len(r.young) >= recentMax {
		r.young, r.old = map[uint64]uint64{}, r.young
	}
	r.young[identity] = content
	return false
}

var seed = maphash.MakeSeed()

// Space implements connect.Spacer. Unlike a counter, the offset gives the same points in a retry.
func (s *Sink) Space(r *kgo.Record, readings []payload.Reading) {
	if !s.o.UniqueTimes {
		return
	}
	arrival := new(reading.MessageOf(r)).Arrival().UnixMilli()
	for i := range readings {
		if one := &readings[i]; one.Time == arrival && one.Nanos == 0 && one.Window == nil {
			one.Nanos = int32(r.Offset % int64(time.Millisecond))
		}
	}
}

// Overwrites implements connect.Overwriter.
func (s *Sink) Overwrites(r *payload.Reading) string {
	if r.Value.Kind() == payload.Text && !s.columns.HasText() {
		return ""
	}
	type series struct {
		device, measure, unit, zone string
		time                        int64
		nanos                       int32
	}
	key := series{r.Device, r.Measure, s.tags.unit(r), r.Zone, r.Time, r.Nanos}
	if s.limits.victoria { // it stores milliseconds
		key.nanos = 0
	}
	identity, content := maphash.Comparable(seed, key), maphash.Comparable(seed, r.Value)
	untagged := ""
	for _, l := range r.Labels {
		if s.tags.has(l.Name) {
			identity += maphash.Comparable(seed, l)
		} else {
			content, untagged = content+maphash.Comparable(seed, l), untagged+", "+l.Name
		}
	}
	switch {
	case !s.recent.differs(identity, content):
		return ""
	case untagged != "":
		return "if a label distinguishes them, add it to the sink's tags setting; the reading has " +
			payload.Abbreviate(untagged[len(", "):]) + ". Otherwise, " + s.timeFix()
	case s.limits.victoria && r.Nanos != 0:
		return "VictoriaMetrics stores times in milliseconds"
	}
	return s.timeFix()
}

func (s *Sink) timeFix() string {
	if s.o.UniqueTimes || s.limits.victoria {
		return "send each reading with its own timestamp"
	}
	return "send each reading with its own timestamp, or set the sink's uniqueTimes if they share an arrival time"
}
