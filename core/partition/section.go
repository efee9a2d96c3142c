package partition

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"sluice/core/commitlog"
	"sluice/core/coordinator"
	"sluice/core/internal/tier"
	"sluice/core/meta"
)

// section is one partition in a checkpoint's manifest.
type section struct {
	_         struct{} `cbor:",toarray"`
	Topic     meta.TopicID
	Index     int32
	Name      string
	EpochBase int32
	Config    LogConfig
	Log       commitlog.Manifest
	Epochs    []epochStart
	Producers []savedProducer // the oldest first
	Open      []openTxn
	Aborted   []AbortedTxn

	dirty           int64              // the 11th element, where it is above 0 or there is a 12th
	arrivals        arrivals           // the 12th element, where any are known or there is a 13th
	coordinators    []savedCoordinator // the 13th element, where transactions have ended
	tiered          *tier.Log          // the 14th element
	arrived, frozen uint64             // moves; they lie in the manifest's header

	captured []producer // becomes Producers when it is encoded
	encoded  []byte     // what it was decoded from, if it was
}

// savedProducer is producer as it lies in a manifest.
type savedProducer struct {
	_          struct{} `cbor:",toarray"`
	ID         int64
	Epoch      int16
	LastSeq    int32
	Run        int64
	LastOffset int64
	Timestamp  int64
	Batches    []savedBatch // the oldest first
}

// savedCoordinator is the coordinator of the last transaction of a producer.
type savedCoordinator struct {
	_        struct{} `cbor:",toarray"`
	Producer int64
	Stamp    coordinator.Stamp
}

type savedBatch struct {
	_        struct{} `cbor:",toarray"`
	Sequence int32
	Delta    int32
	Base     int64
}

// savedSection is an encoded section with the version of the partition that it
// shows, kept so that an unchanged partition costs the next checkpoint nothing.
type savedSection struct {
	version uint64
	bytes   []byte
}

// savedSectionMax is the largest encoded section that is kept in memory; larger
// ones are those of many producers or segments and are encoded again.
const savedSectionMax = 4 << 10

func (sec *section) key() Key { return Key{Topic: sec.Topic, Index: sec.Index} }

// capture copies a partition's state; it runs in apply's goroutine, so it
// allocates a few slices and no more. The records stay where they are.
func capture(p *Partition) *section {
	sec := &section{
		Topic: p.key.Topic, Index: p.key.Index, Name: p.name,
		EpochBase: p.epochBase.Load(), Config: p.state.config, Log: p.log.Manifest(),
		Epochs:  append([]epochStart(nil), p.state.epochs.rows...),
		Open:    append([]openTxn(nil), p.state.txns.open...),
		Aborted: slices.Clip(p.state.txns.aborted), // the array itself: there may be millions
		dirty:   p.dirty.Load(), arrivals: p.state.arrivals, arrived: p.arrived, frozen: p.frozen.Load(),
		tiered:   p.tiered.Load(),
		captured: make([]producer, 0, p.state.producers.len()),
	}
	for pr := p.state.producers.oldest; pr != nil; pr = pr.newer {
		sec.captured = append(sec.captured, *pr)
		if pr.coordinator > 0 {
			sec.coordinators = append(sec.coordinators, savedCoordinator{Producer: pr.id, Stamp: pr.coordinator})
		}
	}
	return sec
}

// into makes the section the state of p; the caller holds the state lock.
func (sec *section) into(p *Partition) {
	p.tiered.Store(sec.tiered)
	p.state.config = sec.Config
	p.state.epochs = epochs{rows: sec.Epochs}
	p.state.txns = restoreTxns(sec.Open, sec.Aborted)
	p.state.txns.coordinated = len(sec.coordinators) > 0
	p.state.arrivals = sec.arrivals
	p.state.producers = producers{}
	for i := range sec.Producers {
		p.state.producers.put(sec.Producers[i].load())
	}
	for _, o := range sec.Open {
		if pr := p.state.producers.byID[o.Producer]; pr != nil {
			pr.open = true
		}
	}
	for _, c := range sec.coordinators {
		if pr := p.state.producers.byID[c.Producer]; pr != nil {
			pr.coordinator = c.Stamp
		}
	}
}

func (p *producer) save() savedProducer {
	s := savedProducer{
		ID: p.id, Epoch: p.epoch, LastSeq: p.lastSeq, Run: p.run,
		LastOffset: p.lastOffset, Timestamp: p.timestamp,
		Batches: make([]savedBatch, p.count),
	}
	for i := range s.Batches {
		b := p.batches[i]
		s.Batches[i] = savedBatch{Sequence: b.sequence, Delta: b.delta, Base: b.base}
	}
	return s
}

func (s *savedProducer) load() producer {
	p := producer{
		id: s.ID, epoch: s.Epoch, lastSeq: s.LastSeq, run: s.Run,
		lastOffset: s.LastOffset, timestamp: s.Timestamp, count: int8(len(s.Batches)),
	}
	for i, b := range s.Batches {
		p.batches[i] = batchRef{sequence: b.Sequence, delta: b.Delta, base: b.Base}
	}
	return p
}

func (sec *section) encode() []byte {
	sec.Producers = make([]savedProducer, len(sec.captured))
	for i := range sec.captured {
		sec.Producers[i] = sec.captured[i].save()
	}
	b, err := cbor.Marshal(sec)
	if err != nil {
		panic(fmt.Sprintf("BUG: encode the state of partition %s-%d: %v", sec.Name, sec.Index, err))
	}
	return sec.appendTail(b)
}

// A section is a CBOR array of 10 elements. The 11th is the first dirty offset of a partition that was compacted, the 12th tells when records arrived, the 13th which
// coordinators have ended transactions, and the 14th is the tiered log. Those that say nothing are left out from the
// end, so that older releases read the rest.
const (
	sectionArray      = 0x80 | 10
	compactedArray    = 0x80 | 11
	arrivalsArray     = 0x80 | 12
	coordinatorsArray = 0x80 | 13
	tieredArray       = 0x80 | 14
)

func (sec *section) appendTail(b []byte) []byte {
	if b[0] != sectionArray {
		panic("BUG: the encoded state of a partition is not a CBOR array of 10 elements")
	}
	var tail []any
	known := savedArrivals{Closed: sec.arrivals.closed, Rows: sec.arrivals.rows}
	switch {
	case sec.tiered != nil:
		b[0], tail = tieredArray, []any{sec.dirty, known, sec.coordinators, sec.tiered}
	case len(sec.coordinators) > 0:
		b[0], tail = coordinatorsArray, []any{sec.dirty, known, sec.coordinators}
	case len(sec.arrivals.rows) > 0:
		b[0], tail = arrivalsArray, []any{sec.dirty, known}
	case sec.dirty > 0:
		b[0], tail = compactedArray, []any{sec.dirty}
	}
	for _, element := range tail {
		e, err := cbor.Marshal(element)
		if err != nil {
			panic(fmt.Sprintf("BUG: encode the last part of a partition's state: %v", err))
		}
		b = append(b, e...)
	}
	return b
}

func (sec *section) decode(b []byte) error {
	if len(b) == 0 || b[0] < compactedArray || b[0] > tieredArray {
		return sectionDecoding.Unmarshal(b, sec)
	}
	var saved savedArrivals
	tail := []any{&sec.dirty, &saved, &sec.coordinators, &sec.tiered}[:b[0]-sectionArray]
	b = slices.Clone(b)
	b[0] = sectionArray
	rest, err := sectionDecoding.UnmarshalFirst(b, sec)
	for _, element := range tail {
		if err == nil {
			rest, err = sectionDecoding.UnmarshalFirst(rest, element)
		}
	}
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("the saved state of a partition ends with %d unexpected bytes", len(rest))
	}
	sec.arrivals = arrivals{rows: saved.Rows, closed: saved.Closed}
	return err
}

func decodeSection(b []byte) (*section, error) {
	sec := &section{encoded: b}
	if err := sec.decode(b); err != nil {
		return nil, fmt.Errorf("%w: decode partition: %w", ErrCorruptManifest, err)
	}
	if !ValidName(sec.Name) || sec.Index < 0 || sec.dirty < 0 {
		return nil, fmt.Errorf("%w: partition %q-%d", ErrCorruptManifest, sec.Name, sec.Index)
	}
	if !slices.IsSortedFunc(sec.arrivals.rows, func(a, b arrival) int { return cmp.Or(cmp.Compare(a.Offset, b.Offset), -1) }) {
		return nil, fmt.Errorf("%w: the saved arrival times of the records in partition %q-%d are not sorted by offset",
			ErrCorruptManifest, sec.Name, sec.Index)
	}
	for i := range sec.Producers {
		if n := len(sec.Producers[i].Batches); n > rememberedBatches {
			return nil, fmt.Errorf("%w: the saved state of a producer lists too many recent batches (%d)", ErrCorruptManifest, n)
		}
	}
	return sec, nil
}

// sectionDecoding allows for the segments and aborted transactions of years;
// the library's own bound is 131,072 elements.
var sectionDecoding = func() cbor.DecMode {
	mode, err := cbor.DecOptions{MaxArrayElements: frameBytesMax / 8}.DecMode()
	if err != nil {
		panic(fmt.Sprintf("BUG: cbor options: %v", err))
	}
	return mode
}()
