package ingest

import (
	"encoding/json"
	"math"
	"slices"

	"sluice/core/payload"
	"sluice/core/record"
	"sluice/edge/buffer"
)

// PutReadings queues readings that the gateway has obtained itself, all or none. in describes their origin and selects
// the route; it has no payload. PutReadings does not wait, and returns buffer.ErrFull if the buffer is full.
func (d *Door) PutReadings(in *Input, readings []payload.Reading) error {
	if err := d.admit(in); err != nil {
		return err
	}
	var s Scratch
	in.gateway = d.name
	c := d.router.Load().find(in.Topic)
	records, _, err := c.readingRecords(in, c.record(in, &s), readings, math.MaxInt64)
	if err != nil {
		return err
	}
	s.Entry.Messages, s.Entry.Optional = records, slices.Clip(in.Notes)
	d.publishReadings(c, in, readings, &s)
	d.reduce(&c.rule, readings, in.Time, &s)
	if err := d.queue(&s.Entry, &s); err != nil {
		return err
	}
	if slices.ContainsFunc(readings, func(r payload.Reading) bool { return !r.IsBad() }) {
		d.accepted(in.Topic, "")
	}
	return nil
}

// PutGap queues a gap record on the route of in, even if the buffer is full.
func (d *Door) PutGap(in *Input, gap buffer.Gap) error {
	var s Scratch
	in.gateway = d.name
	c := d.router.Load().find(in.Topic)
	value, err := json.Marshal(map[string]buffer.Gap{"gap": gap})
	if err != nil {
		return err
	}
	m := buffer.Message{Topic: c.coreTopic(in, &s), Key: []byte(gap.Device), Value: value}
	m.TimestampMs = in.Time.UnixMilli()
	if c.lane != nil {
		m.Headers = append(m.Headers, record.Header{Key: buffer.HeaderLane, Value: c.lane})
	}
	m.Headers = append(m.Headers, record.Header{Key: buffer.HeaderGap, Value: []byte(gap.Cause)})
	if d.name != "" {
		m.Headers = with(m.Headers, payload.HeaderGateway, d.name)
	}
	return d.buffer.PutAdmitted(&buffer.Entry{Messages: []buffer.Message{m}, Optional: in.Notes})
}
