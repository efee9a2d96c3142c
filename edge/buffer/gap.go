package buffer

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"sluice/core/payload"
	"sluice/core/record"
)

const (
	// gapDevicesMax bounds by how many devices one segment's losses are told apart; the rest share one gap record.
	gapDevicesMax = 4096
	// gapBytes is about what a gap record takes. All of them take about a quarter of what their segment had, where that is more than gapDevicesMin need.
	gapBytes      = 400
	gapDevicesMin = 8
)

// Gap is the value of a gap record, in JSON under "gap": which messages of which device never reach the core, and why.
type Gap struct {
	Device      string `json:"device"` // header mqtt.client of the messages, else their key; "" for many
	Cause       string `json:"cause"`
	Count       int64  `json:"count"`
	KeptEvery   int    `json:"kept_every,omitempty"` // of the messages in the range every n-th was kept; 0: none
	FirstOffset int64  `json:"first_offset"`         // in the gateway's buffer
	LastOffset  int64  `json:"last_offset"`
	FirstTimeMs int64  `json:"first_time_ms"`
	LastTimeMs  int64  `json:"last_time_ms"`
}

type gapKey struct{ topic, lane, device string }

// gaps counts the messages that a segment loses, by core topic and device.
type gaps struct {
	cause    string
	every    int
	most     int
	messages int64
	byDevice map[gapKey]*Gap
	spared   []string // the protected lanes that have messages in the segment
	err      error    // the first record that could not be read
}

func newGaps(cause string, every int, segmentBytes int64) *gaps {
	return &gaps{cause: cause, every: every, most: int(min(max(segmentBytes/4/gapBytes, gapDevicesMin), gapDevicesMax)), byDevice: map[gapKey]*Gap{}}
}

func (g *gaps) add(topic string, r record.Record, offset, timestampMs int64) {
	g.messages++
	g.count(topic, laneOf(r), Gap{Device: device(r), Count: 1, FirstOffset: offset, LastOffset: offset, FirstTimeMs: timestampMs, LastTimeMs: timestampMs})
}

// addGap takes a gap record that is itself dropped: it is told again as part of the new one.
func (g *gaps) addGap(topic string, r record.Record) {
	var v struct{ Gap Gap }
	if err := json.Unmarshal(r.Value, &v); err != nil {
		g.err = cmp.Or(g.err, fmt.Errorf("decode a gap record (a report of dropped messages): %w", err))
		return
	}
	g.count(topic, laneOf(r), v.Gap)
}

func (g *gaps) count(topic, lane string, one Gap) {
	k := gapKey{topic, lane, one.Device}
	if g.byDevice[k] == nil && len(g.byDevice) >= g.most {
		k.device, one.Device = "", ""
	}
	old := g.byDevice[k]
	if old == nil {
		one.Cause, one.KeptEvery = g.cause, g.every
		g.byDevice[k] = &one
		return
	}
	old.Count += one.Count
	old.FirstOffset, old.LastOffset = min(old.FirstOffset, one.FirstOffset), max(old.LastOffset, one.LastOffset)
	old.FirstTimeMs, old.LastTimeMs = min(old.FirstTimeMs, one.FirstTimeMs), max(old.LastTimeMs, one.LastTimeMs)
}

// coreTopic is the topic that a record goes to; false for the gateway's own records.
func coreTopic(r record.Record) (string, bool) {
	if len(r.Headers) == 0 || r.Headers[0].Key != HeaderTo {
		return "", false
	}
	return string(r.Headers[0].Value), true
}

// laneOf is the uplink's lane of a record, "" for the default one.
func laneOf(r record.Record) string {
	if len(r.Headers) > 1 && r.Headers[1].Key == HeaderLane {
		return string(r.Headers[1].Value)
	}
	return ""
}

func isGap(r record.Record) bool {
	at := 1
	if laneOf(r) != "" {
		at = 2
	}
	return len(r.Headers) > at && r.Headers[at].Key == HeaderGap
}

func device(r record.Record) string {
	for _, h := range r.Headers {
		if h.Key == "mqtt.client" {
			return string(h.Value)
		}
	}
	return string(r.Key)
}

// entry holds the gap records.
func (g *gaps) entry(gateway string) (Entry, error) {
	var e Entry
	for k, gap := range g.byDevice {
		value, err := json.Marshal(map[string]*Gap{"gap": gap})
		if err != nil {
			return e, fmt.Errorf("encode gap: %w", err)
		}
		m := Message{Topic: []byte(k.topic), Key: []byte(k.device), Value: value, TimestampMs: time.Now().UnixMilli()}
		if k.lane != "" { // it goes the way of what it stands for
			m.Headers = append(m.Headers, record.Header{Key: HeaderLane, Value: []byte(k.lane)})
		}
		m.Headers = append(m.Headers, record.Header{Key: HeaderGap, Value: []byte(gap.Cause)})
		if gateway != "" {
			m.Headers = append(m.Headers, record.Header{Key: payload.HeaderGateway, Value: []byte(gateway)})
		}
		e.Messages = append(e.Messages, m)
	}
	return e, g.err
}

// tell writes gap records, also when the buffer is full: what tells of a loss is small, and makes room. It waits for them to be on disk at a stop, too:
// otherwise the messages that they tell of would stay, and be told missing again.
func (b *Buffer) tell(e Entry) error {
	if len(e.Messages) == 0 {
		return nil
	}
	t := NewTicket(&e)
	if err := b.PutAdmitted(&e); err != nil {
		return err
	}
	<-t.done
	return t.err
}
