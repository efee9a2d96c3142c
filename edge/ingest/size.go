package ingest

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"sluice/core/record"
	"sluice/edge/buffer"
)

// ErrTooLarge is returned for a message that its core topic would refuse, however well it is compressed.
var ErrTooLarge = errors.New("the message is too large for its topic")

const (
	// batchBytesDefault is max.message.bytes of a topic of which nobody has said otherwise (Kafka's default): a batch with its header, as it is sent.
	batchBytesDefault = 1<<20 + 12
	// laterBytes may be added to a record when it is sent: headers about its time.
	laterBytes = 64
)

// Sizes knows how large the batches are that the core's topics take. The uplink tells it, many doors ask.
type Sizes struct {
	codec    atomic.Int32
	smallest atomic.Int64
	mu       sync.Mutex // of who changes topics
	topics   atomic.Pointer[map[string]int]
}

func newSizes() *Sizes {
	s := &Sizes{}
	s.topics.Store(&map[string]int{})
	s.smallest.Store(batchBytesDefault)
	return s
}

// Compress says with which codec batches are sent.
func (s *Sizes) Compress(c record.Codec) { s.codec.Store(int32(c)) }

// Set notes a topic's max.message.bytes.
func (s *Sizes) Set(topic string, maxMessageBytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := maps.Clone(*s.topics.Load())
	all[topic] = maxMessageBytes
	s.topics.Store(&all)
	smallest := batchBytesDefault
	for _, n := range all {
		smallest = min(smallest, n)
	}
	s.smallest.Store(int64(smallest))
}

// Smallest returns the lowest max.message.bytes of any topic.
func (s *Sizes) Smallest() int { return int(s.smallest.Load()) }

func (s *Sizes) of(topic []byte) int {
	if n, ok := (*s.topics.Load())[string(topic)]; ok {
		return n
	}
	return batchBytesDefault
}

// Sizes is what the door goes by.
func (d *Door) Sizes() *Sizes { return d.sizes }

// Check returns ErrTooLarge when the core's topic would refuse the message. It is cheap for all that is not nearly as large as any topic takes.
func (d *Door) Check(in *Input) error {
	size := len(in.Payload) + len(in.Properties) + len(in.Topic) + len(in.Client) + len(in.User) + len(d.name)
	size += max(len(in.Pool), len(d.pool))
	if size < d.sizes.Smallest()/2 {
		return nil
	}
	var s Scratch
	d.route(in, &s, true)
	return d.sizes.check(s.Entry.Messages)
}

// check returns ErrTooLarge if one of the messages is too large for its topic.
func (s *Sizes) check(messages []buffer.Message) error {
	for i := range messages {
		m := &messages[i]
		most := s.of(m.Topic)
		if m.Bytes() < int64(most/4) {
			continue
		}
		b := record.NewBuilder(record.BuilderOptions{Codec: record.Codec(s.codec.Load())})
		b.Add(m.TimestampMs, m.Key, m.Value, m.Headers)
		size := b.Bytes()
		if size+laterBytes > most {
			size = len(b.Build(nil))
		}
		if size+laterBytes > most {
			return fmt.Errorf("%w: it has %d bytes as a record batch, and topic %s accepts at most %d", ErrTooLarge, size,
				m.Topic, most-laterBytes)
		}
	}
	return nil
}
