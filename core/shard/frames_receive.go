package shard

import (
	"bufio"
	"errors"
	"net"

	"github.com/hashicorp/raft"
)

// serveEntries answers the requests that come on a connection in frames, one by one, until it ends.
func (t *transport) serveEntries(raw net.Conn) {
	c, err := t.stream.own(&streamConn{Conn: raw})
	if err != nil {
		return
	}
	defer c.Close()
	r := bufio.NewReaderSize(c, frameReaderBytes)
	answers := make(chan raft.RPCResponse, 1) // each request is answered once
	var out []byte
	for {
		a, err := readRequest(r)
		if errors.Is(err, errBadFrame) {
			t.g.slog.Warn("closed a replication connection after an invalid frame",
				"remote", raw.RemoteAddr().String(), "err", err)
		}
		if err != nil {
			return
		}
		select {
		case t.appends <- raft.RPC{Command: a, RespChan: answers}:
		case <-t.stream.done:
			return
		}
		select {
		case answer := <-answers:
			out = appendAnswer(out[:0], answer)
			if resp, ok := answer.Response.(*raft.AppendEntriesResponse); ok && resp.Success {
				t.replica.postponeAfterEntries()
			}
		case <-t.stream.done:
			return
		}
		if _, err := c.Write(out); err != nil {
			return
		}
	}
}
