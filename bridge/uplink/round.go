package uplink

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"time"

	"sluice/core/commitlog"
	"sluice/core/record"
)

// HeaderTo is the first header of every record in the buffer that is to be forwarded; its value names the core topic. It is not sent.
// Records without it are the gateway's own and are skipped.
const HeaderTo = "sluice.to"

// HeaderLane is the second header of a record that belongs to a lane; its value names the lane. It is not sent.
const HeaderLane = "sluice.lane"

// oldDeadLetterValueMax is where an earlier release cut the values of dead letters.
const oldDeadLetterValueMax = 256 << 10

// noTimestamp is what a record has that has no time (Kafka's NO_TIMESTAMP): no rule of a topic about timestamps refuses it.
const noTimestamp = -1

// partition is the loop's view of one partition of the cluster, in one lane.
type partition struct {
	target
	lane       *lane
	id         [16]byte // of the topic
	leader     int32    // -1 = not known
	producerID int64    // of the last number given out
	epoch      int16
	next       int32  // sequence for the next record that is cut
	end        int64  // open batches lie from here on in the core's log, if they are there
	length     int64  // the log was at least so long when it was heard of last
	done       uint64 // the order of the last batch that is in the core
	loose      int    // so many batches are in the core without that being on disk
	queue      []*batch
	inFlight   bool
	tries      int
	notBefore  time.Time
	answered   time.Time
	ask        bool      // the cluster has to be asked how far the log is before anything is sent
	unknown    bool      // the cluster does not know the producer's last sequence: after asking, the queue gets new numbers
	renumber   bool      // the queue gets new numbers as soon as there is a producer id
	gone       time.Time // since when the cluster shows fewer partitions
	failing    failure   // why it takes nothing, although the cluster answers
}

// failure is why a partition takes nothing, and since when. The zero value: it takes what it gets.
type failure struct {
	since time.Time
	why   string
}

// batch is one produce batch of an open round.
type batch struct {
	plan   batchPlan
	round  *round
	wire   record.Batch // nil when it is done
	done   bool
	from   int64 // done: the end of the log that was known before
	doubt  bool  // it was sent and may have arrived: the answer was lost, or the process ended
	again  bool  // under these numbers it may be there already, for this gateway or a copy of its disk may have sent it
	unsure bool  // nobody could tell whether it had arrived: when it is taken as new, it may be there twice
	told   bool  // that was counted
	placed int64 // where it ends, if the response to its first sending was below the log's known length
}

type round struct {
	plan    roundPlan
	batches []*batch
	left    int
}

// addSequence adds n to a sequence; after 2^31-1 comes 0.
func addSequence(s, n int32) int32 { return int32((int64(s) + int64(n)) & 0x7fffffff) }

// span is a range of the buffer in memory.
type span struct {
	from, to int64
	batches  []record.Batch

	takes       func(lane string, offset int64) bool // whether a record is one of this lane; nil: all are
	clock       Clock                                // corrects the gateway's own times; nil when there are no corrections
	corrections []byte
}

// readSteps divides the size of a read, because a packed batch counts several times its stored size.
const readSteps = 4

// readSpan reads and unpacks the batches that hold [from, end), until they have bytesMax. Its `to` is where it ended.
func readSpan(log *commitlog.Log, from, end, bytesMax int64) (span, error) {
	s := span{from: from, to: from}
	for step := max(bytesMax/readSteps, 1); s.to < end && bytesMax > 0; {
		data, err := readChunk(log, s.to, step, end)
		if err != nil {
			return span{}, fmt.Errorf("read the disk buffer at offset %d: %w", s.to, err)
		}
		for len(data) > 0 && bytesMax > 0 {
			b, rest, err := record.Next(data)
			if err == nil {
				b, err = b.Unpacked()
			}
			if err != nil {
				return span{}, fmt.Errorf("read the disk buffer at offset %d: %w", s.to, err)
			}
			s.batches, s.to = append(s.batches, b), min(b.NextOffset(), end)
			data, bytesMax = rest, bytesMax-int64(len(b))
		}
	}
	return s, nil
}

// readChunk reads the batches that end at end or before, and at least the one at from, which may reach beyond.
func readChunk(log *commitlog.Log, from, bytesMax, end int64) ([]byte, error) {
	chunk, err := log.Read(from, bytesMax, end)
	if err == nil && (chunk == nil || chunk.Len() == 0) {
		chunk, err = log.Read(from, 1, log.End())
	}
	if err != nil {
		return nil, err
	}
	if chunk == nil || chunk.Len() == 0 {
		return nil, errors.New("the disk buffer returned no records at an offset below its end offset")
	}
	defer chunk.Release()
	return chunk.Bytes()
}

// averageBytes is the average size of the span's records.
func (s span) averageBytes() int {
	bytes, count := 0, 0
	for _, b := range s.batches {
		bytes, count = bytes+len(b), count+int(b.Count())
	}
	return bytes / max(count, 1)
}

// errStop ends a walk over a span early.
var errStop = errors.New("stop")

// each calls fn for every record that is to be forwarded, in order. The record aliases memory that is valid during fn only.
func (s span) each(fn func(offset int64, topic string, timestamp int64, r record.Raw) error) error {
	var topic, lane string // converted only when they change
	for _, b := range s.batches {
		base, first := b.BaseOffset(), b.FirstTimestamp()
		err := b.EachRaw(func(r record.Raw) error {
			offset, timestamp := base+int64(r.OffsetDelta), first+r.TimestampDelta
			if offset < s.from || offset >= s.to {
				return nil
			}
			to, forwarded := r.Headers.Cut(HeaderTo)
			if !forwarded {
				return nil
			}
			if topic != string(to) {
				topic = string(to)
			}
			if name, _ := r.Headers.Cut(HeaderLane); lane != string(name) {
				lane = string(name)
			}
			if s.takes != nil && !s.takes(lane, offset) {
				return nil
			}
			if len(s.corrections) > 0 {
				decoded, err := r.Decode()
				if err != nil {
					return err
				}
				timestamp, decoded = s.clock.Correct(s.corrections, offset, timestamp, decoded)
				r = decoded.Raw()
			}
			return fn(offset, topic, timestamp, r)
		})
		if errors.Is(err, errStop) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("decode the batch at offset %d of the disk buffer: %w", b.BaseOffset(), err)
		}
	}
	return nil
}

// Numbers of partitions that a topic can have in a plan beside the real ones.
const (
	noSuchTopic = -1 // it cannot exist: all is dead letter
	waitsAside  = -2 // it is not there: all is put aside
)

// source is the partition a record is meant for. Of a topic that is not there it is partition -1.
func (p *roundPlan) source(topic string, key []byte) target {
	n := p.Partitions[topic]
	switch {
	case p.Partition != nil:
		return target{topic, *p.Partition}
	case n < 0:
		return target{topic, -1}
	}
	return target{topic, partitionOf(key, p.From, n)}
}

// routes tells plan where records go.
type routes interface {
	// partitionCount tells how many a topic has: 0 = not known yet, which ends the round before that record.
	partitionCount(topic string) int32
	// onlyDeadLetters reports whether a topic exists for dead letters alone, so that readings cannot be routed to it.
	onlyDeadLetters(topic string) bool
	// whyNot tells why there cannot be a topic.
	whyNot(topic string) string
	// isAside tells whether what comes for a partition is put aside.
	isAside(t target) bool
}

// plan decides where a round that begins at s.from ends, and which batches it has, of about batchBytes before compression at most. The sequences are not given out here. An empty plan has To == From.
func plan(s span, id uint64, deadLetter string, to routes, batchBytes int) (roundPlan, error) {
	p := roundPlan{ID: id, From: s.from, To: s.to, Partitions: map[string]int32{}, Clock: s.corrections}
	type share struct {
		target
		bytes int
		count int32
	}
	shares, order := map[target]*share{}, []*share(nil)
	err := s.each(func(offset int64, topic string, _ int64, r record.Raw) error {
		if _, ok := p.Partitions[topic]; !ok {
			n := to.partitionCount(topic)
			if to.onlyDeadLetters(topic) {
				n = noSuchTopic
			}
			if n == noSuchTopic && to.partitionCount(deadLetter) < 1 {
				n = 0
			}
			if n == 0 {
				p.To = offset
				return errStop
			}
			p.Partitions[topic] = n
		}
		t := p.source(topic, r.Key)
		size := len(r.Key) + len(r.Value) + 64*(1+r.Headers.Count)
		sh := shares[t]
		if sh == nil {
			sh = &share{target: t}
			shares[t], order = sh, append(order, sh)
		} else if sh.bytes+size > batchBytes {
			p.To = offset
			return errStop
		}
		sh.bytes += size
		sh.count++
		return nil
	})
	for _, sh := range order {
		t := sh.target
		b := batchPlan{Target: t, Count: sh.count, Aside: to.isAside(t)}
		if p.Partitions[t.Topic] == noSuchTopic {
			b = batchPlan{Source: &t, Count: sh.count, Reason: to.whyNot(t.Topic)}
			b.Target = deadLetterOf(deadLetter, to.partitionCount(deadLetter), t)
		}
		p.Batches = append(p.Batches, b)
	}
	return p, err
}

// deadLetterOf is the partition of the dead-letter topic, which has count of them, for what was meant for source.
func deadLetterOf(topic string, count int32, source target) target {
	return target{topic, partitionOf([]byte(source.Topic), 0, count)}
}

// built is a batch as it is sent.
type built struct {
	wire record.Batch
	sum  uint32 // of its records
	raw  int    // its size without compression
}

// build makes the batches of a plan from its span: a pure function of both. The checksums in the plan are not looked at.
func build(s span, p *roundPlan, codec record.Codec) ([]built, error) {
	builders := make([]*record.Builder, len(p.Batches))
	batches := make([]built, len(p.Batches))
	type feed struct {
		batches []int // those that take records of one source
		seen    int32
	}
	bySource, average := map[target]*feed{}, s.averageBytes()
	for i, b := range p.Batches {
		builders[i] = record.NewBuilder(record.BuilderOptions{Codec: codec})
		builders[i].SetProducer(b.ProducerID, b.Epoch, b.Sequence)
		builders[i].Grow(min(int(b.Count)*average, batchBytesMax))
		source := b.Target
		if b.Source != nil {
			source = *b.Source
		}
		if bySource[source] == nil {
			bySource[source] = &feed{}
		}
		bySource[source].batches = append(bySource[source].batches, i)
	}
	var scratch []byte
	err := s.each(func(offset int64, topic string, timestamp int64, r record.Raw) error {
		if offset >= p.To {
			return errStop
		}
		f := bySource[p.source(topic, r.Key)]
		if f == nil {
			return nil
		}
		index := f.seen
		f.seen++
		for _, i := range f.batches {
			b := &p.Batches[i]
			if index < b.First || index >= b.First+b.Count {
				continue
			}
			out, at := r, timestamp
			if b.Source != nil || b.Latest != 0 && timestamp > b.Latest {
				decoded, err := r.Decode()
				if err != nil {
					return err
				}
				if b.Source != nil {
					decoded, at = asDeadLetter(decoded, timestamp, b)
				} else {
					decoded, at = withoutTime(decoded, timestamp)
				}
				out = decoded.Raw()
			}
			builders[i].AddRaw(at, out.Key, out.Value, out.Headers)
			batches[i].sum, scratch = checksum(batches[i].sum, scratch, at, out)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for i, b := range builders {
		if b.Len() != int(p.Batches[i].Count) {
			return nil, fmt.Errorf("cannot resend a batch: the disk buffer has %d of the batch's records "+
				"for partition %s, "+
				"but the uplink's journal of sent batches lists %d",
				b.Len(), p.Batches[i].Target,
				p.Batches[i].Count)
		}
		batches[i].raw, batches[i].wire = b.Bytes(), b.Build(nil)
	}
	return batches, nil
}

// asDeadLetter adds where r was meant to go and why it did not, and returns the timestamp it goes with.
func asDeadLetter(r record.Record, timestamp int64, b *batchPlan) (record.Record, int64) {
	headers := append([]record.Header(nil), r.Headers...)
	headers = append(headers,
		record.Header{Key: headerError, Value: []byte(b.Reason)},
		record.Header{Key: headerTopic, Value: []byte(b.Source.Topic)},
		record.Header{Key: headerPartition, Value: strconv.AppendInt(nil, int64(b.Source.Partition), 10)})
	if !b.Own && len(r.Value) > oldDeadLetterValueMax { // it was sent so, and is compared with that
		headers = append(headers, record.Header{Key: "sluice.value.bytes", Value: strconv.AppendInt(nil, int64(len(r.Value)), 10)})
		r.Value = r.Value[:oldDeadLetterValueMax]
	}
	r.Headers = headers
	if b.NoTime {
		return withoutTime(r, timestamp)
	}
	return r, timestamp
}

// withoutTime keeps a record's time in a header only.
func withoutTime(r record.Record, timestamp int64) (record.Record, int64) {
	r.Headers = append(r.Headers[:len(r.Headers):len(r.Headers)], record.Header{Key: headerTimestamp, Value: strconv.AppendInt(nil, timestamp, 10)})
	return r, noTimestamp
}

// checksum extends crc by one record: its timestamp, key, value and headers as in a batch. scratch is reused.
func checksum(crc uint32, scratch []byte, timestamp int64, r record.Raw) (uint32, []byte) {
	s := binary.AppendVarint(scratch[:0], timestamp)
	for _, field := range [][]byte{r.Key, r.Value} {
		if field == nil {
			s = binary.AppendVarint(s, -1)
		} else {
			s = append(binary.AppendVarint(s, int64(len(field))), field...)
		}
	}
	s = append(s, r.Headers.Bytes...)
	return crc32.Update(crc, castagnoli, s), s
}
