package uplink

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/core/commitlog"
	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/record"
)

// What happens when the log of a partition that takes nothing is full.
const (
	Refuse     = "refuse"      // it grows on, until the disk is at its reserve and the gateway refuses what comes
	DropOldest = "drop-oldest" // the oldest records go, and gap records tell of them
	Thin       = "thin"        // of each device every n-th record stays; drop-oldest when that is of no use any more
)

const (
	// headerGap marks a gap record, as the buffer writes them: see edge/buffer/FORMAT.md.
	headerGap = "sluice.gap"
	// headerClient names the device.
	headerClient = "mqtt.client"
	// gapDevicesMax bounds by how many devices one segment's losses are told apart; the rest share one gap record.
	gapDevicesMax = 1024
)

// gap is the value of a gap record. Its offsets are those of the log for this partition.
type gap struct {
	Device      string `json:"device"`
	Cause       string `json:"cause"`
	Count       int64  `json:"count"`
	KeptEvery   int    `json:"kept_every,omitempty"`
	FirstOffset int64  `json:"first_offset"`
	LastOffset  int64  `json:"last_offset"`
	FirstTimeMs int64  `json:"first_time_ms"`
	LastTimeMs  int64  `json:"last_time_ms"`
}

func (g *gap) add(o gap) {
	if g.Count == 0 {
		g.Device, g.FirstOffset, g.FirstTimeMs = o.Device, o.FirstOffset, o.FirstTimeMs
	}
	g.Count += o.Count
	g.FirstOffset, g.LastOffset = min(g.FirstOffset, o.FirstOffset), max(g.LastOffset, o.LastOffset)
	g.FirstTimeMs, g.LastTimeMs = min(g.FirstTimeMs, o.FirstTimeMs), max(g.LastTimeMs, o.LastTimeMs)
}

// shrink makes room when the log is full. What is planned stays.
func (a *aside) shrink() error {
	o := &a.u.o
	if o.WhenFull == Refuse {
		return nil
	}
	for every := o.ThinEvery; a.log.Bytes() > a.u.asideBytes(); {
		if o.WhenFull == DropOldest {
			every = 0
		}
		gave, err := a.give(every)
		switch {
		case err != nil:
			return fmt.Errorf("partition %s is not accepting writes, "+
				"and dropping records from its on-disk queue to free space failed: %w", a.target, err)
		case !gave && every == 0:
			return nil
		case !gave:
			every = 0 // thinned out all over, and still too much
		}
	}
	return nil
}

// give takes records out of the first closed segment that has any to give: all, or all but every n-th of each device.
func (a *aside) give(every int) (bool, error) {
	segments := a.log.Segments()
	for _, s := range segments[:max(len(segments)-1, 0)] {
		if s.Next <= a.cutAt || slices.Contains(a.given[every], s.Base) {
			continue
		}
		a.given[every] = append(a.given[every], s.Base)
		if gave, err := a.giveSegment(s, every); gave || err != nil {
			return gave, err
		}
	}
	return false, nil
}

func (a *aside) giveSegment(s commitlog.SegmentInfo, every int) (bool, error) {
	gaps, seen, records := map[string]*gap{}, map[string]int{}, int64(0)
	thinned, err := a.log.Thin(s.Base, func(offset, timestampMs int64, r record.Record) bool {
		one, isRecord := lost(offset, timestampMs, r)
		if offset < a.cutAt {
			return true
		}
		series := string(canonical.AppendSeries([]byte(one.Device+"\x00"), r))
		if seen[series]++; every > 0 && (seen[series]-1)%every == 0 {
			return true
		}
		if gaps[one.Device] == nil && len(gaps) >= gapDevicesMax {
			one.Device = ""
		}
		if gaps[one.Device] == nil {
			gaps[one.Device] = &gap{}
		}
		gaps[one.Device].add(one)
		if isRecord {
			records++
		}
		return false
	})
	if err != nil || len(gaps) == 0 {
		if err == nil {
			err = thinned.Discard()
		}
		return false, err
	}
	told, err := a.gapRecords(gaps, every)
	if err != nil || thinned.New.Bytes+int64(len(told)) >= s.Bytes { // it would take more than it gives
		return false, errors.Join(err, thinned.Discard())
	}
	if err := a.append(told, a.last); err != nil { // first: a crash in between tells of records that are still there
		return false, errors.Join(err, thinned.Discard())
	}
	a.dropped += records
	a.u.m.dropped.Add(int(records))
	return true, thinned.Commit()
}

// lost is what is missing when r is: one record, or those that it tells of.
func lost(offset, timestampMs int64, r record.Record) (one gap, isRecord bool) {
	one = gap{Device: string(r.Key), Count: 1, FirstOffset: offset, LastOffset: offset, FirstTimeMs: timestampMs, LastTimeMs: timestampMs}
	for _, h := range r.Headers {
		switch h.Key {
		case headerClient:
			one.Device = string(h.Value)
		case headerGap:
			var v struct{ Gap gap }
			if json.Unmarshal(r.Value, &v) == nil {
				return v.Gap, false
			}
		}
	}
	return one, true
}

// gapRecords tell of what is taken away, as a batch of this log.
func (a *aside) gapRecords(gaps map[string]*gap, every int) (record.Batch, error) {
	builder := record.NewBuilder(record.BuilderOptions{})
	builder.SetProducer(int64(a.last), 0, 0)
	for device, g := range gaps {
		g.Cause, g.KeptEvery = "the partition takes nothing and its log is full", every
		value, err := json.Marshal(map[string]*gap{"gap": g})
		if err != nil {
			return nil, fmt.Errorf("encode gap: %w", err)
		}
		headers := []record.Header{
			{Key: HeaderTo, Value: []byte(a.target.Topic)}, {Key: headerGap, Value: []byte(g.Cause)},
		}
		if name := a.u.o.Gateway; name != "" {
			headers = append(headers, record.Header{Key: payload.HeaderGateway, Value: []byte(name)})
		}
		builder.Add(time.Now().UnixMilli(), []byte(device), value, headers)
	}
	return builder.Build(nil), nil
}
