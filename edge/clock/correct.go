package clock

import (
	"bytes"
	"fmt"
	"math"
	"strconv"

	"github.com/fxamacker/cbor/v2"

	"sluice/core/record"
)

// Headers that are corrected, and that tell of it.
const (
	headerTime = "gateway.time"
	// HeaderClock says by how many milliseconds the gateway's time of a message was corrected, that this is a guess, or that the time is not known.
	HeaderClock = "gateway.clock"
)

// noTimestamp is what a record has that has no time (Kafka's NO_TIMESTAMP): its age then counts from its arrival at the core.
const noTimestamp = -1

// correction is how wrong times are within a range of offsets. Where two ranges have an offset in common the one counts whose clock showed a time nearer to the
// message's.
type correction struct {
	From    int64 `cbor:"1,keyasint"`
	To      int64 `cbor:"2,keyasint"`
	Add     int64 `cbor:"3,keyasint,omitempty"`
	Showed  int64 `cbor:"4,keyasint,omitempty"`
	Unknown bool  `cbor:"5,keyasint,omitempty"`
	Guessed bool  `cbor:"6,keyasint,omitempty"`
}

func (e *era) correction(from, to, showed int64) correction {
	return correction{from, to, e.Add, showed, e.Unknown, e.Guessed}
}

// Corrections tells how wrong the gateway's own times of the messages from one offset to another are, as far as is known now; nil: they are right.
func (c *Clock) Corrections(from, to int64) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []correction
	wrong := false
	add := func(one correction) {
		if one.From, one.To = max(one.From, from), min(one.To, to); one.From < one.To {
			all = append(all, one)
			wrong = wrong || one.Add != 0 || one.Unknown
		}
	}
	for i := range c.mu.Eras {
		e, end := &c.mu.Eras[i], int64(math.MaxInt64)
		if i+1 < len(c.mu.Eras) {
			end = c.mu.Eras[i+1].From
		}
		if i > 0 && e.From < e.Sure { // both clocks were used
			before := &c.mu.Eras[i-1]
			add(before.correction(e.From, e.Sure, e.Begin-e.Shift+before.Shift))
			add(e.correction(e.From, e.Sure, e.Begin))
			add(e.correction(e.Sure, end, e.Begin))
			continue
		}
		add(e.correction(e.From, end, e.Begin))
	}
	if !wrong {
		return nil
	}
	data, err := cbor.Marshal(all)
	if err != nil {
		panic("BUG: corrections do not encode: " + err.Error())
	}
	return data
}

// Correct returns the time and the record as they are sent. It depends on nothing but its arguments. A record's time is corrected when it is the arrival's: a time that
// came in the payload stays.
func (c *Clock) Correct(corrections []byte, offset, timestampMs int64, r record.Record) (int64, record.Record) {
	d := c.last.Load()
	if d == nil || !bytes.Equal(d.from, corrections) {
		d = &decoded{from: bytes.Clone(corrections)}
		if err := cbor.Unmarshal(corrections, &d.all); err != nil {
			panic(fmt.Sprintf("BUG: cannot decode the clock corrections: %v", err))
		}
		c.last.Store(d)
	}
	return correct(d.all, offset, timestampMs, r)
}

// decoded spares decoding for each record of a round.
type decoded struct {
	from []byte
	all  []correction
}

func correct(all []correction, offset, timestampMs int64, r record.Record) (int64, record.Record) {
	at := -1 // of the header with the arrival
	arrival := timestampMs
	for i, h := range r.Headers {
		if h.Key == headerTime {
			if ms, err := strconv.ParseInt(string(h.Value), 10, 64); err == nil {
				at, arrival = i, ms
			}
			break
		}
	}
	one := find(all, offset, arrival)
	if one == nil || one.Add == 0 && !one.Unknown {
		return timestampMs, r
	}
	if at < 0 { // without the header only a time before all times of readings is known to be the gateway's
		if timestampMs >= Set.UnixMilli() {
			return timestampMs, r
		}
		return one.apply(timestampMs), r
	}
	if timestampMs == arrival {
		timestampMs = one.apply(arrival)
	}
	headers := append(make([]record.Header, 0, len(r.Headers)+1), r.Headers...)
	what := strconv.FormatInt(one.Add, 10)
	switch {
	case one.Unknown:
		what = "not set"
	case one.Guessed:
		what += " guessed"
	}
	if !one.Unknown {
		headers[at].Value = strconv.AppendInt(nil, arrival+one.Add, 10)
	}
	r.Headers = append(headers, record.Header{Key: HeaderClock, Value: []byte(what)})
	return timestampMs, r
}

func (c *correction) apply(ms int64) int64 {
	if c.Unknown {
		return noTimestamp
	}
	return ms + c.Add
}

func find(all []correction, offset, arrival int64) (best *correction) {
	for i := range all {
		c := &all[i]
		if offset >= c.From && offset < c.To && (best == nil || abs(arrival-c.Showed) < abs(arrival-best.Showed)) {
			best = c
		}
	}
	return best
}
