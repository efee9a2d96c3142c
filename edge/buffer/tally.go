package buffer

import (
	"cmp"
	"slices"
	"sync"

	"sluice/core/record"
)

// The log also holds the gateway's own records, and dropping leaves holes in it, so a difference of offsets is not a
// number of messages. The tally counts the records for the core in memory, by lane and by range of offsets.
const (
	// rangeBytes is the unpacked size that closes a range. A count from an offset inside a range reads the rest of it.
	rangeBytes = 1 << 20
	// recordOverheadBytes approximates a record's topic, standard headers and framing.
	recordOverheadBytes = 128
)

// laneUsage is how much one lane has in a part of the log.
type laneUsage struct {
	lane           string
	records, bytes int64
}

// usage has one element per lane.
type usage []laneUsage

func (u *usage) add(more laneUsage) {
	for i := range *u {
		if l := &(*u)[i]; l.lane == more.lane {
			l.records, l.bytes = l.records+more.records, l.bytes+more.bytes
			return
		}
	}
	*u = append(*u, more)
}

func (u *usage) addAll(more usage) {
	for _, l := range more {
		u.add(l)
	}
}

// addRecord counts one record. It runs for every message, and allocates only for a lane's first.
func (u *usage) addRecord(lane, key, value []byte) {
	bytes := int64(len(key) + len(value) + recordOverheadBytes)
	for i := range *u {
		if l := &(*u)[i]; l.lane == string(lane) {
			l.records, l.bytes = l.records+1, l.bytes+bytes
			return
		}
	}
	*u = append(*u, laneUsage{string(lane), 1, bytes})
}

// addStored counts a record of the log if it is for the core. It is a callback for scan.
func (u *usage) addStored(_, _ int64, r record.Record) error {
	if len(r.Headers) > 0 && r.Headers[0].Key == HeaderTo {
		u.addRecord(laneIn(r.Headers[1:]), r.Key, r.Value)
	}
	return nil
}

// laneIn returns the lane that the headers of a Message name; nil for the default lane.
func laneIn(headers []record.Header) []byte {
	if len(headers) > 0 && headers[0].Key == HeaderLane {
		return headers[0].Value
	}
	return nil
}

type countedRange struct {
	span
	usage usage
}

type tally struct {
	sync.Mutex
	recovered []countedRange // of the log that Open found; counted in the background
	uncounted span           // the rest of that log
	written   []countedRange // since Open
	openBytes int64          // of the last written range; rangeBytes or more closes it
}

// add counts the batches of a commit, which has the given offsets and size.
func (t *tally) add(offsets span, bytes int, batches []*batch) {
	t.Lock()
	defer t.Unlock()
	if len(t.written) == 0 || t.openBytes >= rangeBytes {
		t.written, t.openBytes = append(t.written, countedRange{span: offsets}), 0
	}
	last := &t.written[len(t.written)-1]
	last.to, t.openBytes = offsets.to, t.openBytes+int64(bytes)
	for _, p := range batches {
		last.usage.addAll(p.usage)
	}
}

// forget removes the ranges that lie below an offset.
func (t *tally) forget(below int64) {
	t.Lock()
	defer t.Unlock()
	t.recovered, t.written = rangesAfter(t.recovered, below), rangesAfter(t.written, below)
	t.uncounted.from = min(max(t.uncounted.from, below), t.uncounted.to)
}

// rangesAfter returns the ranges that end after an offset.
func rangesAfter(all []countedRange, offset int64) []countedRange {
	i, _ := slices.BinarySearchFunc(all, offset+1, func(r countedRange, to int64) int { return cmp.Compare(r.to, to) })
	return all[i:]
}

// countRecovered counts the next part of the log that Open found, and reports whether more is left. Only the keeper
// calls it.
func (b *Buffer) countRecovered() (more bool) {
	t := &b.tally
	t.Lock()
	todo := t.uncounted
	t.Unlock()
	if todo.from >= todo.to {
		return false
	}
	var u usage
	next, err := b.scanChunk(todo.from, todo.to, u.addStored)
	if err != nil || next <= todo.from { // the uplink reports a log that cannot be read
		return false
	}
	next = min(next, todo.to)
	t.Lock()
	defer t.Unlock()
	t.recovered, t.uncounted.from = append(t.recovered, countedRange{span{todo.from, next}, u}), next
	return next < todo.to
}

// recount updates the ranges that overlap a segment from which messages were dropped. Only the keeper calls it.
func (b *Buffer) recount(segment span) error {
	t := &b.tally
	for _, ranges := range []*[]countedRange{&t.recovered, &t.written} {
		for from := segment.from; ; {
			t.Lock()
			rest := rangesAfter(*ranges, from)
			if len(rest) == 0 || rest[0].from >= segment.to {
				t.Unlock()
				break
			}
			if len(rest) == 1 {
				t.openBytes = rangeBytes // the committer must not extend it meanwhile
			}
			offsets := rest[0].span
			t.Unlock()
			var u usage
			if err := b.scan(max(offsets.from, b.log.Start()), offsets.to, u.addStored); err != nil {
				return err
			}
			t.Lock()
			rangesAfter(*ranges, from)[0].usage = u
			t.Unlock()
			from = offsets.to
		}
	}
	return nil
}

// usageFrom returns what the lanes have from an offset on. Each offset that has not been counted yet is assumed to be
// a record of the default lane.
func (b *Buffer) usageFrom(from int64) (total usage) {
	from = max(from, b.log.Start())
	var partial countedRange
	t := &b.tally
	t.Lock()
	for _, ranges := range [][]countedRange{t.recovered, t.written} {
		for _, r := range rangesAfter(ranges, from) {
			if r.from < from {
				partial = countedRange{r.span, slices.Clone(r.usage)}
			} else {
				total.addAll(r.usage)
			}
		}
	}
	if n := t.uncounted.to - max(t.uncounted.from, from); n > 0 {
		total.add(laneUsage{records: n})
	}
	t.Unlock()
	var exact usage
	if err := b.scan(from, partial.to, exact.addStored); err != nil { // its segment has just been removed
		exact = partial.usage
	}
	total.addAll(exact)
	return total
}

// Unsent returns the number of records for the core from an offset on, by lane; "" is the default lane. After a start
// it is too high until the existing log has been read.
func (b *Buffer) Unsent(from int64) map[string]int64 {
	records := map[string]int64{}
	for _, l := range b.usageFrom(from) {
		records[l.lane] = l.records
	}
	return records
}
