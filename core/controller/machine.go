package controller

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"sluice/core/meta"
	"sluice/core/shard"
)

// machine is the metadata group's state machine: it feeds meta.State and publishes each image.
// Its methods are called by the group's goroutine; image, changed, distrust and trust are for everybody.
type machine struct {
	state   *meta.State
	image   atomic.Pointer[meta.Image]
	changed *Notifier
	applied atomic.Uint64 // commands
	failed  atomic.Pointer[error]

	mu struct {
		sync.Mutex
		latest *meta.Image // of the state
		from   uint64      // the smallest index that is published; noIndex: none is
	}
}

// noIndex is above that of every image.
const noIndex = math.MaxUint64

var _ shard.StateMachine = (*machine)(nil)

func newMachine() *machine {
	m := &machine{state: meta.NewState(nil), changed: NewNotifier()}
	m.image.Store(m.state.Image())
	return m
}

// ApplyBatch applies commands and publishes one image for all of them. The results are
// meta.Result, or an error once an entry could not be read.
func (m *machine) ApplyBatch(logs []*raft.Log) []any {
	out := make([]any, len(logs))
	for i, l := range logs {
		switch err := m.Err(); {
		case err != nil:
			out[i] = err
		case l.Type != raft.LogCommand:
			m.state.Advance(l.Index)
		default:
			out[i] = m.apply(l)
		}
	}
	m.publish()
	return out
}

func (m *machine) apply(l *raft.Log) any {
	r, err := m.state.Apply(l.Index, l.Data)
	if err != nil {
		m.failed.Store(&err)
		return err
	}
	m.applied.Add(1)
	return r
}

// rewind lets a group that is opened anew begin at its beginning. The image that was published stays until the state is as
// new. It is called while no group uses the machine.
func (m *machine) rewind() {
	m.state = meta.NewState(nil)
	m.failed.Store(nil)
}

func (m *machine) publish() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.latest = m.state.Image()
	m.publishLocked()
}

func (m *machine) publishLocked() {
	if m.mu.latest == nil || m.mu.latest.Index() < m.mu.from {
		return
	}
	m.mu.from = m.mu.latest.Index()
	m.image.Store(m.mu.latest)
	m.changed.Notify()
}

// distrust is called when what was published turned out not to be what the other nodes have: a lower index may be newer. The image stays until trust.
func (m *machine) distrust() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.latest, m.mu.from = nil, noIndex
}

// trust says from which index on images are to be published after distrust.
func (m *machine) trust(index uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.from = index
	m.publishLocked()
}

func (m *machine) distrusted() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.from == noIndex
}

// Capture costs nothing: an image does not change.
func (m *machine) Capture() (shard.Checkpoint, error) { return captured{m.state.Image()}, nil }

// Restore replaces the state.
func (m *machine) Restore(index uint64, r io.Reader) error {
	image, err := meta.ReadSnapshot(r)
	if err != nil {
		err = fmt.Errorf("restore the metadata snapshot at index %d: %w", index, err)
		if errors.Is(err, meta.ErrNewer) { // another try would end no better
			m.failed.Store(&err)
		}
		return err
	}
	m.state = meta.NewState(image)
	m.state.Advance(index)
	m.publish()
	return nil
}

// Complete is always true: a snapshot holds all there is.
func (m *machine) Complete() bool { return true }

// Err is non-nil after an entry or a snapshot that this release cannot read.
func (m *machine) Err() error {
	if err := m.failed.Load(); err != nil {
		return *err
	}
	return nil
}

type captured struct{ image *meta.Image }

func (c captured) Persist(w io.Writer) error {
	b := bufio.NewWriterSize(w, 64<<10)
	if err := c.image.WriteSnapshot(b); err != nil {
		return err
	}
	if err := b.Flush(); err != nil {
		return fmt.Errorf("write metadata snapshot: %w", err)
	}
	return nil
}

func (c captured) Release() {}
