package partition

import (
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/raft"

	"sluice/core/coordinator"
	"sluice/core/record"
)

const (
	// pendingBytesMax is gathered for one partition before it is written within
	// one ApplyBatch: beyond it another write costs nothing in comparison.
	pendingBytesMax = 4 << 20
)

// AppendResult is the outcome of one item of an append entry.
type AppendResult struct {
	Base     int64 // offset of the first record; -1 with an error
	LogStart int64 // start of the partition's log; -1 when there is none
	Err      error // nil also for a recognised duplicate, whose Base is the old one
}

// StartResult is the outcome of one item of a start entry.
type StartResult struct {
	Start int64 // where the log starts now; -1 when there is none
	Err   error
}

// pending gathers accepted batches of one partition until they are written.
type pending struct {
	parts [][]byte // they lie in the entries, or in unpacked
	bytes int
	epoch int32
	base  int64 // offset that its first record was promised
}

// ApplyBatch applies committed entries in order. Results, one per entry: for an
// append entry []AppendResult, for a start entry []StartResult, for the others
// nil or an error; nil for what is not a command. Entries are not modified and
// not kept.
//
// The batches that one call accepts for a partition are written by one write,
// then shown to readers.
func (s *Set) ApplyBatch(logs []*raft.Log) []any {
	results := make([]any, len(logs))
	for i, l := range logs {
		if l.Type == raft.LogCommand && s.Err() == nil {
			results[i] = s.applyEntry(l)
		}
	}
	s.flush()
	s.unpacked.release()
	if err := s.Err(); err != nil {
		stopped := fmt.Errorf("%w: %w", ErrStopped, err)
		for i := range results {
			results[i] = stopped
		}
	}
	return results
}

func (s *Set) applyEntry(l *raft.Log) any {
	s.metrics.entries.Inc()
	kind, body, err := splitEntry(l.Data)
	if err != nil {
		return s.refuseEntry(err)
	}
	switch kind {
	case kindAppend:
		return s.applyAppend(body, l.Term)
	case kindCompressed:
		plain, err := s.unpack(body)
		if err != nil {
			return s.refuseEntry(err)
		}
		return s.applyAppend(plain, l.Term)
	case kindCreate:
		return s.applyCreate(body, l.Term)
	case kindDelete:
		return s.applyDelete(body)
	case kindConfigure:
		return s.applyConfigure(body)
	case kindStart:
		return s.applyStart(body)
	case kindSwap:
		return s.applySwap(body)
	case kindArrived:
		return s.applyArrived(body)
	case kindTier:
		return s.applyTier(body)
	default:
		return s.applyMove(kind, body)
	}
}

func (s *Set) refuseEntry(err error) any {
	s.metrics.entriesRefused.Inc()
	return err
}

func (s *Set) applyAppend(body []byte, term uint64) any {
	items, err := decodeAppend(body)
	if err != nil {
		return s.refuseEntry(err)
	}
	results := make([]AppendResult, items.count)
	for i := range results {
		item, err := items.next()
		if err != nil {
			panic("BUG: a raft entry with record batches changed while it was being applied")
		}
		results[i] = s.appendItem(item, term)
	}
	return results
}

func (s *Set) appendItem(item Append, term uint64) AppendResult {
	p := s.partitions[item.Key]
	if p == nil {
		s.metrics.refused(ErrUnknownPartition)
		return AppendResult{Base: -1, LogStart: -1, Err: ErrUnknownPartition}
	}
	if p.frozen.Load() != 0 {
		s.metrics.refused(ErrFrozen)
		return AppendResult{Base: -1, LogStart: p.logStart(), Err: ErrFrozen}
	}
	base, err := s.admit(p, item, term)
	if err != nil {
		s.metrics.refused(err)
		base = -1
	}
	return AppendResult{Base: base, LogStart: p.logStart(), Err: err}
}

// admit decides on the batches of one item and gathers those that are to be
// written. It returns the offset of the first record, also where it was stored
// before. With an error nothing has changed.
func (s *Set) admit(p *Partition, item Append, term uint64) (base int64, err error) {
	p.state.Lock()
	defer p.state.Unlock()
	d := &s.decision
	d.begin(p)
	d.coordinator = item.Coordinator
	if err := d.decide(item.Batches); err != nil {
		d.undo()
		return -1, err
	}
	s.metrics.duplicates.Add(d.duplicates)
	epoch := leaderEpoch(p.epochBase.Load(), term)
	for _, run := range d.accepted {
		s.gather(p, run, epoch)
	}
	if len(d.accepted) > 0 {
		s.metrics.producersEvicted.Add(d.commit(epoch))
	}
	return d.base, nil
}

// gather adds a run of accepted batches to what will be written.
func (s *Set) gather(p *Partition, run acceptedRun, epoch int32) {
	w := &p.pending
	if w.bytes > 0 && (w.epoch != epoch || w.bytes+len(run.batches) > pendingBytesMax) {
		s.write(p)
	}
	if w.bytes == 0 {
		w.epoch, w.base = epoch, run.base
	}
	w.parts, w.bytes = append(w.parts, run.batches), w.bytes+len(run.batches)
	s.touch(p)
}

// write appends what was gathered for one partition to its log.
func (s *Set) write(p *Partition) {
	w := p.pending
	p.pending = pending{}
	if w.bytes == 0 || s.Err() != nil {
		return
	}
	if w.base == p.state.arrivals.closed {
		if err := p.log.Roll(); err != nil {
			s.fail(fmt.Errorf("close a segment of %s-%d: %w", p.name, p.key.Index, err))
			return
		}
	}
	base, err := p.log.AppendParts(w.parts, w.epoch)
	if err != nil {
		s.fail(fmt.Errorf("append to %s-%d: %w", p.name, p.key.Index, err))
		return
	}
	if base != w.base {
		panic(fmt.Sprintf("BUG: %s-%d: batches were assigned base offset %d, but the log appended them at offset %d",
			p.name, p.key.Index, w.base, base))
	}
	p.version++
	s.metrics.writes.Inc()
	s.metrics.bytes.Add(w.bytes)
}

func (s *Set) writeTouched() {
	for _, p := range s.touched {
		s.write(p)
	}
}

// flush writes what was gathered and shows it to readers.
func (s *Set) flush() {
	s.writeTouched()
	for _, p := range s.touched {
		p.touched = false
		if s.Err() == nil && !p.Removed() {
			p.publish()
		}
	}
	clear(s.touched)
	s.touched = s.touched[:0]
}

// readInfo takes from a batch what deciding on it needs.
func readInfo(b record.Batch, base int64) (batchInfo, error) {
	if b.Magic() != 2 || b.LastOffsetDelta() < 0 {
		return batchInfo{}, fmt.Errorf("%w: magic byte is %d (must be 2), "+
			"last offset delta is %d (must not be negative)",
			ErrInvalidBatch, b.Magic(), b.LastOffsetDelta())
	}
	info := batchInfo{
		producer: b.ProducerID(), epoch: b.ProducerEpoch(), sequence: b.BaseSequence(),
		delta: b.LastOffsetDelta(), base: base, timestamp: b.MaxTimestamp(),
		transactional: b.IsTransactional(), control: b.IsControl(),
	}
	if info.transactional && info.producer < 0 {
		return batchInfo{}, fmt.Errorf("%w: a transactional batch has no producer id", ErrInvalidBatch)
	}
	if info.control && info.producer >= 0 {
		var epoch int32
		info.marker, info.abort, epoch = readMarker(b)
		info.coordinator = coordinator.NewStamp(max(epoch, 0), 0)
	}
	return info, nil
}

// readMarker reads the type of a control record: version int16, type int16 with
// 0 for abort and 1 for commit (KIP-98). Its value: version int16, leader epoch
// of the coordinator int32.
func readMarker(b record.Batch) (marker, abort bool, coordinator int32) {
	_ = b.Each(func(r record.Record) error {
		if len(r.Key) >= 4 && !marker {
			kind := binary.BigEndian.Uint16(r.Key[2:])
			marker, abort = kind <= 1, kind == 0
			if marker && len(r.Value) >= 6 {
				coordinator = int32(binary.BigEndian.Uint32(r.Value[2:]))
			}
		}
		return nil
	})
	return marker, abort, coordinator
}
