package uplink

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// excerptBytesMax: a Fetch that asks for no more than that wants an excerpt, and gets no more. Kafka sends the first batch whole, which can be a megabyte.
	excerptBytesMax = 64 << 10
	// answerHeadBytes are what stands before the records in an answer to a Fetch.
	answerHeadBytes = 1 << 10
	// describedBytesMax bounds what a cluster may tell of a partition's producers: Kafka tells all of them, 35 bytes each.
	describedBytesMax = 64 << 10
)

// errAnswerTooLong is returned when an answer would cost more than it is worth.
var errAnswerTooLong = errors.New("the cluster's response exceeds the size limit that the gateway sets to save " +
	"uplink bandwidth")

// connect opens a connection for the client library.
func (l *link) connect(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := l.Dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &answers{Conn: c}, nil
}

// answers cuts off what is not needed of an answer. The connection is closed then, since the rest would have to be read first.
type answers struct {
	net.Conn
	awaited struct {
		sync.Mutex
		limits []limit // of the requests that were written and not answered, in their order
	}
	// One goroutine reads at a time.
	ready []byte // to be handed out
	left  int64  // of the answer that is being read
	ended bool
}

// limit is what the answer to a request may take.
type limit struct {
	key, version int16
	bytes        int64 // 0 = as much as there is
}

// Write gets whole requests from the client library.
func (a *answers) Write(request []byte) (int, error) {
	a.awaited.Lock()
	a.awaited.limits = append(a.awaited.limits, limitOf(request))
	a.awaited.Unlock()
	return a.Conn.Write(request)
}

func limitOf(request []byte) limit {
	r := kbin.Reader{Src: request}
	size, l := r.Int32(), limit{key: r.Int16(), version: r.Int16()}
	if !r.Ok() || int(size) != len(request)-4 {
		return limit{} // one of SASL's messages in the days before Kafka 1.0
	}
	switch l.key {
	case int16(kmsg.DescribeProducers):
		l.bytes = describedBytesMax
	case int16(kmsg.Fetch):
		fetch := kmsg.NewPtrFetchRequest()
		fetch.Version = l.version
		r.Int32()
		r.NullableString()
		if fetch.IsFlexible() {
			kmsg.SkipTags(&r)
		}
		if fetch.ReadFrom(r.Src) == nil && fetch.MaxBytes <= excerptBytesMax {
			l.bytes = int64(fetch.MaxBytes) + answerHeadBytes
		}
	}
	return l
}

func (a *answers) Read(b []byte) (int, error) {
	if len(a.ready) == 0 && a.left == 0 {
		if err := a.next(); err != nil {
			return 0, err
		}
	}
	if len(a.ready) > 0 {
		n := copy(b, a.ready)
		a.ready = a.ready[n:]
		return n, nil
	}
	n, err := a.Conn.Read(b[:min(int64(len(b)), a.left)])
	a.left -= int64(n)
	return n, err
}

// next begins the next answer.
func (a *answers) next() error {
	if a.ended {
		return io.EOF
	}
	size := make([]byte, 4)
	if _, err := io.ReadFull(a.Conn, size); err != nil {
		return err
	}
	var l limit
	a.awaited.Lock()
	if len(a.awaited.limits) > 0 {
		l, a.awaited.limits = a.awaited.limits[0], a.awaited.limits[1:]
	}
	a.awaited.Unlock()
	n := int64(binary.BigEndian.Uint32(size))
	if l.bytes == 0 || n <= l.bytes {
		a.ready, a.left = size, n
		return nil
	}
	if l.key != int16(kmsg.Fetch) {
		return fmt.Errorf("%w: %d bytes", errAnswerTooLong, n)
	}
	begin := make([]byte, l.bytes)
	if _, err := io.ReadFull(a.Conn, begin); err != nil {
		return err
	}
	cut, err := cutFetched(begin, l.version)
	if err != nil {
		return err
	}
	a.ready, a.ended = append(binary.BigEndian.AppendUint32(nil, uint32(len(cut))), cut...), true
	return a.Conn.Close()
}

// cutFetched makes a whole answer to a Fetch of one partition out of the beginning of a longer one: its records end earlier.
func cutFetched(begin []byte, version int16) ([]byte, error) {
	flexible := version >= 12
	r := kbin.Reader{Src: begin}
	array := func() int32 {
		if flexible {
			return r.CompactArrayLen()
		}
		return r.ArrayLen()
	}
	tagged := false
	tags := func() { // none are known here
		tagged = tagged || flexible && r.Uvarint() != 0
	}
	r.Int32() // correlation id
	tags()
	r.Int32() // throttled
	if version >= 7 {
		r.Span(2 + 4) // error, session
	}
	topics := array()
	switch {
	case version >= 13:
		r.Uuid()
	case flexible:
		r.CompactString()
	default:
		_ = r.String()
	}
	partitions := array()
	r.Span(4 + 2 + 8 + 8) // partition, error, high watermark, last stable offset
	if version >= 5 {
		r.Int64() // start of the log
	}
	for range max(array(), 0) { // aborted transactions
		r.Span(8 + 8)
		tags()
	}
	if version >= 11 {
		r.Int32() // preferred replica
	}
	head := begin[:len(begin)-len(r.Src)]
	if flexible {
		r.Uvarint()
	} else {
		r.Int32()
	}
	if !r.Ok() || tagged || topics != 1 || partitions != 1 {
		return nil, fmt.Errorf("%w; the truncated response is unusable, "+
			"because it cannot be parsed as a single-partition Fetch response", errAnswerTooLong)
	}
	out := append([]byte(nil), head...)
	if !flexible {
		return append(binary.BigEndian.AppendUint32(out, uint32(len(r.Src))), r.Src...), nil
	}
	out = append(kbin.AppendUvarint(out, uint32(len(r.Src))+1), r.Src...)
	return append(out, 0, 0, 0), nil // no tagged fields of partition, topic and answer
}
