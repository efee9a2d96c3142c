package http

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"

	"sluice/edge/ingest"
)

// journalKind is the kind of our notes in the journal: key (16 bytes), number of messages (uvarint), and when it was stored (uvarint, seconds since
// 1970), which notes of release 0.1 lack.
const journalKind = 'h'

// How long an Idempotency-Key counts.
const (
	// keysMax bounds the window: about an hour of repeats at three requests with a key a second.
	keysMax = 10_000
	// keyAge is longer than any client repeats a request, and short enough for counters that begin again.
	keyAge = 24 * time.Hour
)

// key is the digest of an Idempotency-Key with who sent it, where to, and the body.
type key [16]byte

func keyOf(name []byte, inputs []ingest.Input) key {
	parts := [][]byte{name, []byte(inputs[0].Client), []byte(inputs[0].Topic)}
	for i := range inputs {
		parts = append(parts, inputs[i].Payload)
	}
	return digest(parts)
}

// keyBefore is the key as release 0.1 made it, without the body. The journal may hold some.
func keyBefore(name []byte, inputs []ingest.Input) key {
	return digest([][]byte{name, []byte(inputs[0].Client), []byte(inputs[0].Topic)})
}

func digest(parts [][]byte) key {
	h := sha256.New()
	for _, part := range parts {
		var size [8]byte
		binary.BigEndian.PutUint64(size[:], uint64(len(part)))
		h.Write(size[:])
		h.Write(part)
	}
	return key(h.Sum(nil)[:16])
}

func noteOf(k key, n int, at time.Time) []byte {
	return ingest.AppendNote(nil, journalKind, bodyOf(k, n, at))
}

func bodyOf(k key, n int, at time.Time) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(k[:], uint64(n)), uint64(max(at.Unix(), 0)))
}

// request is one that has a key. done is closed when n and err are final.
type request struct {
	done chan struct{}
	at   time.Time
	n    int
	err  error
}

func (r *request) wait(ctx context.Context) (int, error) {
	select {
	case <-r.done:
		return r.n, r.err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// keys remembers the last requests with a key, also over a restart: it is a ledger of the journal.
type keys struct {
	mu    sync.Mutex
	known map[key]*request
	order []key // oldest first, of those that are settled
}

func newKeys() *keys { return &keys{known: map[key]*request{}} }

// claim returns the request that came first with the key, and whether that is the caller's.
func (k *keys) claim(id, before key) (r *request, mine bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	k.expireLocked(now)
	for _, id := range [2]key{id, before} {
		if r := k.known[id]; r != nil {
			return r, false
		}
	}
	r = &request{done: make(chan struct{}), at: now}
	k.known[id] = r
	return r, true
}

// settle ends a claim. One that failed is forgotten, so that it can be sent again; those who waited for it learn the error. A
// request whose fate is not known (the wait was given up) stays known as failed only until then, too: sent again it may be stored
// twice, which is said in its answer.
func (k *keys) settle(id key, r *request, n int, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	r.n, r.err = n, err
	close(r.done)
	if err != nil {
		delete(k.known, id)
		return
	}
	k.rememberLocked(id)
}

func (k *keys) rememberLocked(id key) {
	k.order = append(k.order, id)
	if len(k.order) > keysMax {
		k.forgetOldestLocked()
	}
}

func (k *keys) forgetOldestLocked() {
	delete(k.known, k.order[0])
	k.order = k.order[1:]
}

// expireLocked forgets what is older than keyAge. A clock that was set ahead or back only makes it a little more or less.
func (k *keys) expireLocked(now time.Time) {
	for len(k.order) > 0 && now.Sub(k.known[k.order[0]].at) > keyAge {
		k.forgetOldestLocked()
	}
}

// Apply implements ingest.Ledger.
func (k *keys) Apply(note []byte) error {
	if len(note) < 17 {
		return errors.New("the disk buffer has a truncated journal entry for an HTTP idempotency key")
	}
	n, size := binary.Uvarint(note[16:])
	if size <= 0 {
		return errors.New("the disk buffer has a truncated journal entry for an HTTP idempotency key")
	}
	at := time.Now()
	if seconds, ok := binary.Uvarint(note[16+size:]); ok > 0 {
		at = time.Unix(int64(seconds), 0)
	}
	id := key(note[:16])
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.known[id] != nil {
		return nil
	}
	r := &request{done: make(chan struct{}), at: at, n: int(n)}
	close(r.done)
	k.known[id] = r
	k.rememberLocked(id)
	return nil
}

// Dump implements ingest.Ledger.
func (k *keys) Dump(put func(note []byte) error) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.expireLocked(time.Now())
	for _, id := range k.order {
		if err := put(bodyOf(id, k.known[id].n, k.known[id].at)); err != nil {
			return err
		}
	}
	return nil
}

func newGzipReader(packed []byte) (*gzip.Reader, error) {
	return gzip.NewReader(bytes.NewReader(packed))
}
