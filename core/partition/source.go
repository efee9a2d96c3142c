package partition

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"sluice/core/commitlog"
	"sluice/core/meta"
)

// source is a connection to a node that has segments. All segments that come from another replica come over one: those that a replica lacks after a checkpoint
// or finds damaged by the segments protocol, those that are compacted or moved by the move protocol.
type source struct {
	conn  net.Conn
	stop  func() bool
	shard meta.ShardID
	// request makes the message of the protocol that asks for a piece.
	request func(q *moveRequest) any
}

func dial(ctx context.Context, peer Peer, shard meta.ShardID) (*source, error) {
	conn, err := peer.Dial(ctx)
	if err != nil {
		return nil, fmt.Errorf("dial peer: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	return &source{conn: conn, stop: stop, shard: shard, request: func(q *moveRequest) any { return q }}, nil
}

// dialMember connects to another member of a shard by the segments protocol.
func dialMember(ctx context.Context, peer Peer, shard meta.ShardID) (*source, error) {
	c, err := dial(ctx, peer, shard)
	if err != nil {
		return nil, err
	}
	c.request = func(q *moveRequest) any {
		return &pieceRequest{Topic: q.Topic, Index: q.Index, Base: q.Base, Bytes: q.Bytes, From: q.From, Max: q.Max}
	}
	if _, err := c.ask(&hello{Version: segmentsVersion, Shard: shard}); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *source) close() {
	c.stop()
	_ = c.conn.Close()
}

// ask sends a message and returns how many bytes follow the answer. A refusal wraps ErrPeer.
func (c *source) ask(message any) (bytes int64, err error) {
	if err := writeMessage(c.conn, message); err != nil {
		return 0, err
	}
	var a answerHead
	if err := readMessage(c.conn, &a); err != nil {
		return 0, err
	}
	if a.Error == errLacksToo.Error() {
		return 0, fmt.Errorf("%w: %w", ErrPeer, errLacksToo)
	}
	if why, ok := strings.CutPrefix(a.Error, errOutOfStep.Error()); ok {
		return 0, fmt.Errorf("%w: %w%s", ErrPeer, errOutOfStep, why)
	}
	if a.Error != "" {
		return 0, fmt.Errorf("%w: %s", ErrPeer, a.Error)
	}
	return a.Bytes, nil
}

// describe asks what a partition's log consists of. Only the move protocol can.
func (c *source) describe(k Key) (m commitlog.Manifest, err error) {
	n, err := c.ask(&moveRequest{Version: moveVersion, Op: moveDescribe, Shard: c.shard, Topic: k.Topic, Index: k.Index})
	if err != nil {
		return m, err
	}
	if n < 0 || n > describeBytesMax {
		return m, fmt.Errorf("%w: the source node announced a partition manifest with an invalid size of %d bytes",
			ErrProtocol, n)
	}
	body, err := readExactly(c.conn, n)
	if err != nil {
		return m, fmt.Errorf("read manifest: %w", err)
	}
	if err := sectionDecoding.Unmarshal(body, &m); err != nil {
		return m, fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	return m, nil
}

// piece asks for the bytes of a segment from a position on; buf has the size that is wanted.
func (c *source) piece(op uint8, k Key, seg commitlog.SegmentInfo, from int64, buf []byte) ([]byte, error) {
	q := &moveRequest{
		Version: moveVersion, Op: op, Shard: c.shard, Topic: k.Topic, Index: k.Index,
		Base: seg.Base, Bytes: seg.Bytes, From: from, Max: int64(len(buf)),
	}
	if op == moveStaged {
		q.Max = stagedMax(len(buf), seg.CRC)
	}
	n, err := c.ask(c.request(q))
	if err != nil {
		return nil, err
	}
	if n <= 0 || n > int64(len(buf)) {
		return nil, fmt.Errorf("%w: the source node announced a segment chunk with an invalid size of %d bytes",
			ErrProtocol, n)
	}
	if _, err := io.ReadFull(c.conn, buf[:n]); err != nil {
		return nil, fmt.Errorf("read piece: %w", err)
	}
	return buf[:n], nil
}

// transfer is one segment on its way from a source into a file.
type transfer struct {
	from *source
	key  Key
	seg  commitlog.SegmentInfo
	// pace waits until the next piece may be asked for. It returns the size of the piece, at most what it was given, and the request by which to ask.
	pace func(ctx context.Context, most int64) (n int64, op uint8, err error)
	// wrote is told of each piece when it is written; nil when nobody counts.
	wrote func(bytes int)
}

// segmentFile is what a transfer writes to: a commitlog.SegmentWriter, or the copy of a partition that moves.
type segmentFile interface {
	io.WriterAt
	Resume() int64
}

// storeError is an error of this node's own storage.
type storeError struct{ error }

func (e storeError) Unwrap() error { return e.error }

// run copies what the file lacks of the segment and returns how much that was. An error of the file is a storeError.
func (t *transfer) run(ctx context.Context, to segmentFile) (copied int64, err error) {
	var buf []byte
	for from := to.Resume(); from < t.seg.Bytes; from = to.Resume() {
		n, op, err := t.pace(ctx, min(pieceBytesMax, t.seg.Bytes-from))
		if err != nil {
			return copied, err
		}
		if int64(len(buf)) < n {
			buf = make([]byte, n)
		}
		piece, err := t.from.piece(op, t.key, t.seg, from, buf[:n])
		if err != nil {
			return copied, err
		}
		if _, err := to.WriteAt(piece, from); err != nil {
			return copied, storeError{err}
		}
		copied += int64(len(piece))
		if t.wrote != nil {
			t.wrote(len(piece))
		}
	}
	return copied, nil
}

// paced asks by one kind of request, as fast as a throttle lets it.
func paced(throttle *Throttle, op uint8) func(context.Context, int64) (int64, uint8, error) {
	return func(ctx context.Context, most int64) (int64, uint8, error) {
		n := throttle.Piece(most)
		return n, op, throttle.Wait(ctx, n)
	}
}
