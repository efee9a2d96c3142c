package sim

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/cmd/internal/sim/simnet"
	"sluice/core/wait"
	"sluice/loadtest/history"
)

const (
	probeTopic   = "probe"
	probeTimeout = time.Second
)

// probe is a plain producer that runs with every seed and measures availability. It needs no metadata: when a
// partition's leader is silent or refuses, it writes to all nodes. So it also writes to deposed leaders.
type probe struct {
	w          *world
	host       *simnet.Host
	every      time.Duration
	size       int
	partitions []*probePartition
	writes     []history.Write
	writers    int
	inFlight   int
	outage     time.Duration // the longest since takeOutage
}

type probePartition struct {
	index   int32
	leader  *machine // nil if unknown
	lastAck time.Time
	links   map[*machine]*probeLink
}

// probeLink is a connection with one request in flight. Each connection is a writer of its own, because a request
// that has timed out may arrive after later ones.
type probeLink struct {
	conn   net.Conn
	writer string
	busy   bool
}

func newProbe(w *world) *probe {
	p := &probe{w: w, host: w.host("probe"), every: pick(w, 100*time.Millisecond, 200*time.Millisecond)}
	p.size = pick(w, 20, 300, 2000)
	if w.scenario.Serial {
		p.every, p.size = 100*time.Millisecond, 4000
	}
	for i := range int32(3) {
		p.partitions = append(p.partitions, &probePartition{index: i, links: map[*machine]*probeLink{}})
	}
	return p
}

func (p *probe) setup(ctx context.Context) error {
	return p.w.createTopic(ctx, probeTopic, int32(len(p.partitions)), nil)
}

func (p *probe) run(ctx context.Context) {
	for _, part := range p.partitions {
		part.lastAck = time.Now()
		p.w.progress(part.activity())
	}
	for wait.Sleep(ctx, p.every) {
		for _, part := range p.partitions {
			for _, m := range p.w.nodes {
				if part.links[m] == nil {
					part.links[m] = &probeLink{}
				}
				if link := part.links[m]; !link.busy && (m == part.leader || time.Since(part.lastAck) > 2*p.every) {
					link.busy = true
					p.inFlight++
					go p.write(part, m, link)
				}
			}
		}
	}
	p.takeOutage()
}

func (part *probePartition) activity() string { return fmt.Sprint("writes to probe-", part.index) }

// takeOutage returns the longest time without an acknowledgement since its last call.
func (p *probe) takeOutage() time.Duration {
	for _, part := range p.partitions {
		p.noteOutage(part)
	}
	longest := p.outage
	p.outage = 0
	return longest
}

func (p *probe) noteOutage(part *probePartition) {
	p.outage = max(p.outage, time.Since(part.lastAck))
	p.w.result.LongestOutage = max(p.w.result.LongestOutage, p.outage)
}

func (p *probe) write(part *probePartition, m *machine, link *probeLink) {
	defer func() {
		link.busy = false
		p.inFlight--
	}()
	if link.conn == nil {
		conn, err := dialer(p.host, probeTimeout/2)(context.Background(), "tcp", address(m.host, kafkaPort))
		if err != nil {
			return
		}
		p.writers++
		link.conn, link.writer = conn, fmt.Sprint("probe", p.writers)
	}
	number := len(p.writes)
	p.writes = append(p.writes, history.Write{Writer: link.writer, Number: int64(number)})
	offset, err := produce(link.conn, probeTopic, part.index, p.w.numbered(link.writer, int64(number), p.size))
	if err != nil {
		if !errors.Is(err, kerr.NotLeaderForPartition) {
			_ = link.conn.Close()
			link.conn = nil
		}
		return
	}
	p.writes[number].Acked, p.writes[number].Place = true, &history.Place{Partition: part.index, Offset: offset}
	p.noteOutage(part)
	if gap := time.Since(part.lastAck); gap > 2*p.every {
		p.w.result.Unavailable += gap / time.Duration(len(p.partitions))
	}
	part.leader, part.lastAck = m, time.Now()
	p.w.progress(part.activity())
}

func (p *probe) verify(ctx context.Context) error {
	for p.inFlight > 0 {
		time.Sleep(p.every)
	}
	records, err := p.w.readAll(ctx, probeTopic)
	if err != nil {
		return err
	}
	var reads []history.Read
	for _, r := range records {
		reads = append(reads, parseNumbered(r))
	}
	p.w.accept(history.Check(p.writes, reads, history.Options{Contiguous: true}))
	return nil
}

// produce sends one record in one request, and returns its offset.
func produce(conn net.Conn, topic string, partition int32, value []byte) (int64, error) {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 8, -1, int32(probeTimeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batchOf(value)}},
	}}
	check(conn.SetDeadline(time.Now().Add(probeTimeout)))
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 0)); err != nil {
		return 0, err
	}
	var head [8]byte // size and correlation id
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return 0, err
	}
	body := make([]byte, binary.BigEndian.Uint32(head[:])-4)
	if _, err := io.ReadFull(conn, body); err != nil {
		return 0, err
	}
	resp := kmsg.ProduceResponse{Version: req.Version}
	check(resp.ReadFrom(body))
	result := resp.Topics[0].Partitions[0]
	return result.BaseOffset, kerr.ErrorForCode(result.ErrorCode)
}

func batchOf(value []byte) []byte {
	const lengthEnd, crcAt, crcEnd = 12, 17, 21
	r := kmsg.Record{Value: value}
	r.Length = int32(len(r.AppendTo(nil)) - 1) // without the length itself, which is 0 so far
	now := time.Now().UnixMilli()
	b := kmsg.RecordBatch{
		Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: 1, Records: r.AppendTo(nil),
	}
	data := b.AppendTo(nil)
	binary.BigEndian.PutUint32(data[lengthEnd-4:], uint32(len(data)-lengthEnd))
	binary.BigEndian.PutUint32(data[crcAt:], crc32.Checksum(data[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return data
}
