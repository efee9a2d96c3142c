package shard

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/raftlog"
)

// logOptions bound what the log of a shard keeps in memory and prepares on disk.
var logOptions = raftlog.Options{}

func (n *Node) logOptions() raftlog.Options {
	o := logOptions
	if size := n.o.LogFileBytes; size > 0 {
		o.FirstSegmentBytes, o.SegmentBytes = size, size
	}
	return o
}

// guardedStore is the log as Raft sees it. The library panics when it cannot read a committed entry
// or store a term, which would end the process with all its shards. Here the replica fails instead,
// and only the goroutine that asked ends: its deferred calls run, nothing wrong is ever returned.
type guardedStore struct {
	*raftlog.Store
	running atomic.Bool // before, errors are returned: they end NewRaft
	fail    func(error)
	stored  func() // called when there are new entries; it must not block
	// early sends followers what is about to be written, and returns it; it must not block.
	early   func([]*raft.Log) []*raft.Log
	writing atomic.Pointer[[]*raft.Log] // what early has returned, until it is stored
	gate    termGate
	// termStored is called with the duration of each write of the current term; it must not block.
	termStored func(time.Duration)
}

// StoreLogs implements raft.LogStore.
func (s *guardedStore) StoreLogs(logs []*raft.Log) error {
	if s.running.Load() {
		if sent := s.early(logs); sent != nil {
			s.writing.Store(&sent)
			defer s.writing.Store(nil)
		}
	}
	err := s.Store.StoreLogs(logs)
	if err == nil {
		s.stored()
	}
	return err
}

// unloaded marks an entry whose data was not read. The library reads entries long before it needs them: 128 for a request to a follower that is behind,
// of which 8 MiB are sent (guard 11), and after a start all since the checkpoint, of every group at once. So commands that are no longer in memory are
// read when they are sent (transport.load) or applied (fsm.load); nothing else looks at their data. The mark never leaves this package.
var unloaded = []byte("unloaded")

func isUnloaded(l *raft.Log) bool {
	return len(l.Data) == 0 && len(l.Extensions) == len(unloaded) && &l.Extensions[0] == &unloaded[0]
}

func (s *guardedStore) die(err error) {
	s.fail(err)
	runtime.Goexit()
}

// GetLog implements raft.LogStore.
func (s *guardedStore) GetLog(index uint64, l *raft.Log) error {
	err := s.get(index, l)
	if err != nil && err != raft.ErrLogNotFound && s.running.Load() {
		s.die(err)
	}
	return err
}

func (s *guardedStore) get(index uint64, l *raft.Log) error {
	if !s.running.Load() {
		return s.Store.GetLog(index, l)
	}
	if s.isWritten(index, l) {
		return nil
	}
	whole, err := s.Store.GetHead(index, l)
	switch {
	case err != nil || whole:
		return err
	case l.Type != raft.LogCommand:
		return s.Store.GetLog(index, l)
	}
	l.Extensions = unloaded
	return nil
}

// isWritten finds an entry that is being written. A follower may have confirmed it already, and the library asks for the last one that a follower has when it
// connects to it again. It would send a checkpoint if the log did not know that entry.
func (s *guardedStore) isWritten(index uint64, l *raft.Log) bool {
	w := s.writing.Load()
	if w == nil || index < (*w)[0].Index || index-(*w)[0].Index >= uint64(len(*w)) {
		return false
	}
	*l = *(*w)[index-(*w)[0].Index]
	return true
}

// SetUint64 implements raft.StableStore.
func (s *guardedStore) SetUint64(key []byte, val uint64) error {
	if string(key) == "CurrentTerm" {
		s.gate.raise(val)
	}
	began := time.Now()
	err := s.Store.SetUint64(key, val)
	if s.running.Load() && string(key) == "CurrentTerm" {
		if err != nil {
			s.die(err)
		}
		s.termStored(time.Since(began))
	}
	return err
}
