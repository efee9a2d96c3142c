package shard

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/hashicorp/raft"
)

// A connection of the kind `entries` carries AppendEntries in frames: requests one way, and an answer to each, in the same order, the other way. The
// library's own encoding of them costs a follower a fifth of its processor time. Integers are big endian.
//
//	request:  0 entries u16 | 2 id length u16 | 4 address length u16 | 6 protocol u8 | 7 zero
//	          8 term | 16 previous index | 24 previous term | 32 leader's commit index: each u64
//	          40 id, address | for each entry: its head | for each entry: extensions, data
//	head:     0 index u64 | 8 term u64 | 16 time of append i64, nanoseconds of Unix time, 0 for none
//	          24 type u8, 3 zero | 28 length of extensions u32 | 32 length of data u32
//	answer:   0 term u64 | 8 last index u64 | 16 flags u8 | 17 protocol u8 | 18 error length u16 | 20 error
const (
	kindEntries = "entries"

	requestBytes   = 40
	entryHeadBytes = 36
	answerBytes    = 20

	// maxFrameEntries is what a follower accepts in one request, several times what a leader sends (maxAppendEntries).
	maxFrameEntries = 512
	// maxFrameNames bounds the leader's id and address together, which also fit in a preface.
	maxFrameNames = maxPrefaceBytes
	// maxFrameBytes bounds the extensions and data of a request: what a leader sends is at most the larger one of maxAppendBytes and one entry.
	maxFrameBytes = MaxEntryBytes + maxAppendBytes
	// sharedBufferBytes is how much of a request is read into one buffer. The log's cache keeps a buffer for as long as one of its entries, so that a larger
	// one would keep much more in memory than the cache counts. A larger entry has a buffer of its own.
	sharedBufferBytes = 64 << 10
	// frameReaderBytes holds everything of a request before its data, and all of a small one.
	frameReaderBytes = 32 << 10
)

const (
	flagSuccess byte = 1 << iota
	flagNoBackoff
)

var errBadFrame = errors.New("invalid AppendEntries frame")

// appendRequest appends what a request has before the data of its entries.
func appendRequest(b []byte, a *raft.AppendEntriesRequest) ([]byte, error) {
	if len(a.Entries) > maxFrameEntries || len(a.ID)+len(a.Addr) > maxFrameNames {
		return nil, fmt.Errorf("%w: the request has too many raft entries (%d), "+
			"or the leader's id and address are too long (%d bytes)",
			errBadFrame, len(a.Entries), len(a.ID)+len(a.Addr))
	}
	b = binary.BigEndian.AppendUint16(b, uint16(len(a.Entries)))
	b = binary.BigEndian.AppendUint16(b, uint16(len(a.ID)))
	b = binary.BigEndian.AppendUint16(b, uint16(len(a.Addr)))
	b = append(b, byte(a.ProtocolVersion), 0)
	for _, n := range [...]uint64{a.Term, a.PrevLogEntry, a.PrevLogTerm, a.LeaderCommitIndex} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	b = append(append(b, a.ID...), a.Addr...)
	for _, e := range a.Entries {
		b = appendEntryHead(b, e)
	}
	return b, nil
}

func appendEntryHead(b []byte, e *raft.Log) []byte {
	at := int64(0)
	if !e.AppendedAt.IsZero() {
		at = e.AppendedAt.UnixNano()
	}
	b = binary.BigEndian.AppendUint64(b, e.Index)
	b = binary.BigEndian.AppendUint64(b, e.Term)
	b = binary.BigEndian.AppendUint64(b, uint64(at))
	b = append(b, byte(e.Type), 0, 0, 0)
	b = binary.BigEndian.AppendUint32(b, uint32(len(e.Extensions)))
	return binary.BigEndian.AppendUint32(b, uint32(len(e.Data)))
}

// readRequest reads one request. Its entries lie in buffers of their own, which belong to the caller. The reader must have frameReaderBytes.
func readRequest(r *bufio.Reader) (*raft.AppendEntriesRequest, error) {
	b, err := r.Peek(requestBytes)
	if err != nil {
		if len(b) > 0 {
			err = noEnd(err)
		}
		return nil, err
	}
	count, id := int(binary.BigEndian.Uint16(b)), int(binary.BigEndian.Uint16(b[2:]))
	names := id + int(binary.BigEndian.Uint16(b[4:]))
	if count > maxFrameEntries || names > maxFrameNames || b[7] != 0 {
		return nil, fmt.Errorf("%w: invalid frame header (%d raft entries, %d bytes for the leader's id and address)",
			errBadFrame, count, names)
	}
	size := requestBytes + names + count*entryHeadBytes
	if b, err = r.Peek(size); err != nil {
		return nil, fmt.Errorf("read the headers of %d entries: %w", count, noEnd(err))
	}
	a := parseRequest(b, id, names)
	var buffers [][]byte
	if a.Entries, buffers, err = parseEntries(b[requestBytes+names:]); err != nil {
		return nil, err
	}
	if _, err := r.Discard(size); err != nil {
		return nil, fmt.Errorf("read a request: %w", err)
	}
	for _, buf := range buffers {
		if _, err := io.ReadFull(r, buf); err != nil {
			return nil, fmt.Errorf("read entries: %w", noEnd(err))
		}
	}
	return a, nil
}

// noEnd is for what ends in the middle.
func noEnd(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func parseRequest(b []byte, id, names int) *raft.AppendEntriesRequest {
	own := append([]byte(nil), b[requestBytes:requestBytes+names]...)
	return &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersion(b[6]), ID: own[:id:id], Addr: own[id:]},
		Term:      binary.BigEndian.Uint64(b[8:]), PrevLogEntry: binary.BigEndian.Uint64(b[16:]),
		PrevLogTerm: binary.BigEndian.Uint64(b[24:]), LeaderCommitIndex: binary.BigEndian.Uint64(b[32:]),
	}
}

// parseEntries makes the entries of a request, and the buffers that their data is to be read into, one after the other.
func parseEntries(heads []byte) (entries []*raft.Log, buffers [][]byte, err error) {
	total := int64(0)
	for h := heads; len(h) > 0; h = h[entryHeadBytes:] {
		if h[25]|h[26]|h[27] != 0 {
			return nil, nil, fmt.Errorf("%w: a raft entry uses header fields that only a newer release supports", errBadFrame)
		}
		total += entrySize(h)
	}
	if total > maxFrameBytes {
		return nil, nil, fmt.Errorf("%w: the raft entries total %d bytes, more than the maximum frame size",
			errBadFrame, total)
	}
	logs := make([]raft.Log, len(heads)/entryHeadBytes)
	entries = make([]*raft.Log, len(logs))
	var free []byte
	for i := range logs {
		if n := int(entrySize(heads)); n > len(free) {
			free = make([]byte, nextBuffer(heads))
			buffers = append(buffers, free)
		}
		free = parseEntry(heads, &logs[i], free)
		entries[i], heads = &logs[i], heads[entryHeadBytes:]
	}
	return entries, buffers, nil
}

func entrySize(head []byte) int64 {
	return int64(binary.BigEndian.Uint32(head[28:])) + int64(binary.BigEndian.Uint32(head[32:]))
}

// nextBuffer is the size of the buffer for the first entries.
func nextBuffer(heads []byte) int64 {
	size := entrySize(heads)
	for heads = heads[entryHeadBytes:]; len(heads) > 0 && size+entrySize(heads) <= sharedBufferBytes; heads = heads[entryHeadBytes:] {
		size += entrySize(heads)
	}
	return size
}

// parseEntry makes an entry whose data will lie at the start of free, and returns the rest.
func parseEntry(head []byte, e *raft.Log, free []byte) []byte {
	*e = raft.Log{Index: binary.BigEndian.Uint64(head), Term: binary.BigEndian.Uint64(head[8:]), Type: raft.LogType(head[24])}
	if at := int64(binary.BigEndian.Uint64(head[16:])); at != 0 {
		e.AppendedAt = time.Unix(0, at)
	}
	if n := binary.BigEndian.Uint32(head[28:]); n > 0 {
		e.Extensions, free = free[:n:n], free[n:]
	}
	if n := binary.BigEndian.Uint32(head[32:]); n > 0 {
		e.Data, free = free[:n:n], free[n:]
	}
	return free
}

// appendAnswer appends the answer to a request.
func appendAnswer(b []byte, answer raft.RPCResponse) []byte {
	text, flags := "", byte(0)
	if answer.Error != nil {
		text = answer.Error.Error()
		text = text[:min(len(text), math.MaxUint16)]
	}
	a, _ := answer.Response.(*raft.AppendEntriesResponse)
	if a == nil {
		a = &raft.AppendEntriesResponse{}
	}
	if a.Success {
		flags |= flagSuccess
	}
	if a.NoRetryBackoff {
		flags |= flagNoBackoff
	}
	b = binary.BigEndian.AppendUint64(b, a.Term)
	b = binary.BigEndian.AppendUint64(b, a.LastLog)
	b = append(b, flags, byte(a.ProtocolVersion))
	b = binary.BigEndian.AppendUint16(b, uint16(len(text)))
	return append(b, text...)
}

// readAnswer reads one answer. An error of the other side is one of its own: said.
func readAnswer(r *bufio.Reader, a *raft.AppendEntriesResponse) (said, err error) {
	b, err := r.Peek(answerBytes)
	if err != nil {
		return nil, err
	}
	a.Term, a.LastLog = binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
	a.Success, a.NoRetryBackoff = b[16]&flagSuccess != 0, b[16]&flagNoBackoff != 0
	a.ProtocolVersion = raft.ProtocolVersion(b[17])
	text := make([]byte, binary.BigEndian.Uint16(b[18:]))
	if _, err := r.Discard(answerBytes); err != nil {
		return nil, err
	}
	if len(text) == 0 {
		return nil, nil
	}
	if _, err := io.ReadFull(r, text); err != nil {
		return nil, err
	}
	return errors.New(string(text)), nil
}
