package delivery

import (
	"errors"
	"math"
	"slices"
	"time"

	"sluice/core/commitlog"
	"sluice/core/kafka/kcode"
	"sluice/core/partition"
	"sluice/core/record"
	"sluice/core/share"
)

const (
	// readsMax limits the reads of one acquire, which may have to skip many markers and aborted records.
	readsMax = 100
	// A member asks for a number of records, and their size is unknown. The first read of an acquire has readBytesMin,
	// and each further read twice as much, up to readBytesMax.
	readBytesMin = 128 << 10
	readBytesMax = 4 << 20
)

// acquisition is the result of acquire.
type acquisition struct {
	records  []byte        // whole batches
	acquired []share.Batch // the records in them that the member has acquired
	full     bool          // the next batch did not fit into the response
}

// acquire locks available records for a member and reads them. Only the first batch of an empty response may exceed
// bytes (KIP-74).
func (p *sharePartition) acquire(c share.Claim, bytes int64, empty bool, s Settings) (all acquisition, code int16) {
	p.reading.Lock()
	defer p.reading.Unlock()
	size, end := int64(readBytesMin), int64(0)
	for range readsMax {
		from, ok := p.nextOffset(s.Limits)
		// The records of a response are in order, so those that were released since the last read have to wait.
		if !ok || c.Records <= 0 || bytes <= 0 || len(all.acquired) > 0 && from < end {
			break
		}
		read, chunk, err := p.read(from, min(bytes, size), s.ReadCommitted)
		if errors.Is(err, commitlog.ErrOutOfRange) {
			continue // the log start offset has advanced
		}
		if err != nil && len(all.acquired) == 0 && !errors.Is(err, partition.ErrPending) {
			return acquisition{}, p.s.opts.Broker.ErrorCode(err)
		}
		if err != nil || read.To == from {
			break
		}
		if all.full = int64(len(chunk.bytes)) > bytes && (!empty || len(all.acquired) > 0); all.full {
			break
		}
		p.mu.Lock()
		got := p.mu.state.Acquire(c, read, s.Limits, time.Now())
		p.mu.Unlock()
		p.wake() // a lock has begun, or the position has moved past offsets without records
		if len(got) > 0 {
			records := chunk.containing(got)
			all.add(records, got)
			c.Records, bytes = c.Records-countRecords(got), bytes-int64(len(records))
			if c.Continues = true; s.Isolated(got[0]) {
				break
			}
		}
		size, end = min(2*size, readBytesMax), read.To
	}
	return all, kcode.None
}

func (a *acquisition) add(records []byte, acquired []share.Batch) {
	if a.acquired == nil {
		*a = acquisition{records: records, acquired: acquired} // most responses need one read, and no copy
		return
	}
	a.records, a.acquired = append(a.records, records...), append(a.acquired, acquired...)
}

func countRecords(batches []share.Batch) (n int) {
	for _, b := range batches {
		n += int(b.Last - b.First + 1)
	}
	return n
}

// availableBytes returns the size of the log from the first available record, or 0 if nothing can be delivered now.
func (p *sharePartition) availableBytes(s Settings) int64 {
	from, ok := p.nextOffset(s.Limits)
	if !ok || s.ReadCommitted && from >= p.log.Partition().LastStable() {
		return 0
	}
	bytes, err := p.log.Partition().BytesFrom(from)
	if err != nil {
		return math.MaxInt32 // acquire reports the error
	}
	return bytes
}

// nextOffset returns the offset of the next read, and false if nothing can be delivered now.
func (p *sharePartition) nextOffset(l share.Limits) (int64, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.state == nil || p.mu.closed {
		return 0, false
	}
	p.mu.used = time.Now()
	if start := p.log.Partition().Start(); start > p.mu.state.Start() {
		p.mu.state.Advance(start)
		p.wake()
	}
	from, ok := p.mu.state.Next(l)
	return from, ok && from < p.log.Partition().End()
}

// logChunk is a run of consecutive batches in one buffer.
type logChunk struct {
	bytes   []byte
	batches []record.Batch
}

// containing returns the batches from the first acquired record to the last.
func (c logChunk) containing(acquired []share.Batch) []byte {
	from, to := 0, 0
	for _, b := range c.batches {
		if b.LastOffset() < acquired[0].First {
			from += len(b)
		}
		if b.BaseOffset() <= acquired[len(acquired)-1].Last {
			to += len(b)
		}
	}
	return c.bytes[from:to:to]
}

// read reads the log from an offset, and lists the batches that have records to deliver.
func (p *sharePartition) read(from, bytes int64, committed bool) (r share.Read, c logChunk, err error) {
	r = share.Read{From: from, To: from}
	var chunk *commitlog.Chunk
	var aborted []partition.AbortedTxn
	if committed {
		chunk, aborted, err = p.log.Partition().ReadCommitted(from, max(bytes, 1))
	} else {
		chunk, err = p.log.Partition().Read(from, max(bytes, 1), false)
	}
	if err != nil || chunk == nil {
		return r, c, err
	}
	defer chunk.Release()
	if c.bytes, err = chunk.Bytes(); err != nil {
		return r, c, err
	}
	for buf := c.bytes; len(buf) > 0; {
		var b record.Batch
		if b, buf, err = record.Next(buf); err != nil {
			return r, c, err
		}
		c.batches = append(c.batches, b)
		if !b.IsControl() && b.Count() > 0 && !isAborted(b, aborted) {
			r.Records = append(r.Records, share.Range{First: b.BaseOffset(), Last: b.LastOffset()})
		}
	}
	r.To = chunk.Next()
	return r, c, nil
}

func isAborted(b record.Batch, aborted []partition.AbortedTxn) bool {
	return b.IsTransactional() && slices.ContainsFunc(aborted, func(a partition.AbortedTxn) bool {
		return a.Producer == b.ProducerID() && a.FirstOffset <= b.BaseOffset() && b.BaseOffset() <= a.LastOffset
	})
}
