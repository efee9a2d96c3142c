package shard

import (
	"bufio"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// answerReaderBytes holds several answers.
	answerReaderBytes = 1 << 10
	// tlsWriterBytes are gathered into records of TLS, which have up to 16 KiB.
	tlsWriterBytes = 64 << 10
)

// framePipeline sends AppendEntries in frames on a connection of its own, and takes the answers as they come. Like the library's it ends with the first
// answer that is not a success.
type framePipeline struct {
	peers *peers
	to    raft.ServerID

	conn *streamConn
	out  *frameWriter
	sent chan *sentFrame // in their order; their number is bounded by maxRPCsInFlight
	done chan raft.AppendFuture

	closing chan struct{}
	once    sync.Once

	mu      sync.Mutex
	waiting int // requests without an answer
}

// sentFrame is the raft.AppendFuture of a request. It is handed out when it has its answer.
type sentFrame struct {
	at   time.Time
	req  *raft.AppendEntriesRequest
	resp *raft.AppendEntriesResponse
	err  error
}

func (f *sentFrame) Error() error                          { return f.err }
func (f *sentFrame) Start() time.Time                      { return f.at }
func (f *sentFrame) Request() *raft.AppendEntriesRequest   { return f.req }
func (f *sentFrame) Response() *raft.AppendEntriesResponse { return f.resp }

// dialEntries begins a pipeline to a server. One of an earlier release refuses the connection.
func (t *transport) dialEntries(to raft.ServerAddress) (raft.AppendPipeline, error) {
	if t.g.node.o.withoutFrames {
		return nil, errors.ErrUnsupported
	}
	c, err := t.stream.dial(kindEntries, to, bulkTimeout, true)
	if err != nil {
		return nil, err
	}
	own := c.(*streamConn)
	p := &framePipeline{
		peers: t.g.peers, to: raft.ServerID(to), conn: own, out: newFrameWriter(own),
		sent: make(chan *sentFrame, maxRPCsInFlight), done: make(chan raft.AppendFuture, maxRPCsInFlight), closing: make(chan struct{}),
	}
	go p.receive()
	return p, nil
}

// AppendEntries implements raft.AppendPipeline. It blocks while maxRPCsInFlight requests have no answer. Its future is nil: the library takes those that
// Consumer has.
func (p *framePipeline) AppendEntries(a *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	f := &sentFrame{at: time.Now(), req: a, resp: resp}
	select {
	case p.sent <- f:
	case <-p.closing:
		return nil, net.ErrClosed
	}
	p.expect(1)
	if err := p.out.write(a); err != nil {
		p.Close()
		return nil, err
	}
	return nil, nil
}

// expect counts requests without an answer. The first of them is waited for until bulkTimeout.
func (p *framePipeline) expect(more int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting += more
	switch {
	case p.waiting == 0:
		_ = p.conn.SetReadDeadline(time.Time{}) // a connection that is closed says so when it is read
	case more < 0 || p.waiting == 1:
		_ = p.conn.SetReadDeadline(time.Now().Add(bulkTimeout))
	}
}

// receive gives each request its answer.
func (p *framePipeline) receive() {
	defer p.Close()
	r := bufio.NewReaderSize(p.conn, answerReaderBytes)
	for ok := true; ok; {
		var resp raft.AppendEntriesResponse
		said, err := readAnswer(r, &resp)
		if err != nil {
			p.fail(err)
			return
		}
		select {
		case f := <-p.sent:
			p.expect(-1)
			*f.resp, f.err = resp, said
			p.peers.confirms(p.to, f.req, f.at, f.resp)
			ok = p.deliver(f) && resp.Success
		default:
			return // an answer to nothing
		}
	}
}

func (p *framePipeline) deliver(f *sentFrame) bool {
	select {
	case p.done <- f:
		return true
	case <-p.closing:
		return false
	}
}

// fail tells the library that the oldest request has no answer: it gives up the pipeline and sends again what is missing. If there is no request the next
// one fails.
func (p *framePipeline) fail(err error) {
	select {
	case f := <-p.sent:
		f.err = err
		p.deliver(f)
	default:
	}
}

// Consumer implements raft.AppendPipeline.
func (p *framePipeline) Consumer() <-chan raft.AppendFuture { return p.done }

// Close implements raft.AppendPipeline.
func (p *framePipeline) Close() error {
	p.once.Do(func() {
		close(p.closing)
		p.conn.Close()
	})
	return nil
}

// frameWriter writes requests from where their entries are: with one system call, or, over TLS, by way of a buffer that gathers small parts.
type frameWriter struct {
	conn   *streamConn
	tcp    *net.TCPConn  // nil over TLS
	buffer *bufio.Writer // nil without
	head   []byte
	parts  [][]byte
	rest   net.Buffers
}

func newFrameWriter(c *streamConn) *frameWriter {
	w := &frameWriter{conn: c, tcp: c.plain()}
	if w.tcp == nil {
		w.buffer = bufio.NewWriterSize(c, tlsWriterBytes)
	}
	return w
}

func (w *frameWriter) write(a *raft.AppendEntriesRequest) (err error) {
	if w.head, err = appendRequest(w.head[:0], a); err != nil {
		return err
	}
	w.parts = append(w.parts[:0], w.head)
	for _, e := range a.Entries {
		for _, part := range [...][]byte{e.Extensions, e.Data} {
			if len(part) > 0 {
				w.parts = append(w.parts, part)
			}
		}
	}
	if err = w.conn.SetWriteDeadline(time.Now().Add(bulkTimeout)); err != nil {
		return err
	}
	if w.tcp != nil {
		w.conn.asks()
		w.rest = w.parts
		_, err = w.rest.WriteTo(w.tcp)
		return err
	}
	for _, part := range w.parts {
		if _, err = w.buffer.Write(part); err != nil {
			return err
		}
	}
	clear(w.parts)
	return w.buffer.Flush()
}
