// Package replicated keeps a gateway's data directory in a core topic, and elects the server that may write to it.
//
// A sync on the active server returns after a majority of the topic's replicas has stored all earlier changes. A
// successor finds every change whose sync has returned, and a replaced server completes no sync of new changes. Nothing
// is promised about how many servers believe that they are active. DESIGN.md has the reasons, and FORMAT.md the bytes.
package replicated

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/topiclog"
	"sluice/core/vfs"
	"sluice/core/wait"
)

const (
	// Dir is the replica's directory within the data directory. It is deleted at every start.
	Dir = "replica"
	// pollInterval is how often a standby reads the topic. Long polls would cost the core a fetch for every commit.
	pollInterval = 200 * time.Millisecond
	// takeoverTimeout is four missed heartbeats.
	// Limit: Time without a record from the active server of a replicated gateway after which a standby takes over.
	takeoverTimeout = 4 * time.Second
	// reportInterval is how often a standby writes that it is ready.
	reportInterval = 2 * time.Second
	// rebuildDelay is the pause before a replica that has failed is built again.
	rebuildDelay = 5 * time.Second
)

// ErrDeposed is why a term has ended that its server did not release. The server can become a standby again.
var ErrDeposed = errors.New("this server is no longer active")

// Options of [Open].
type Options struct {
	FS      vfs.FS
	DataDir string
	// IsLocal reports whether a name in DataDir belongs to this server, and must stay out of the topic.
	IsLocal func(name string) bool
	Client  *kgo.Client
	Topic   string
	Server  string // the name of this server, for people
	// SnapshotBytes is the least that is written between two snapshots.
	SnapshotBytes int64
	Logger        *slog.Logger
}

// Server is one server of a replicated gateway. One goroutine calls Await and Lead in turns.
type Server struct {
	o       Options
	lock    io.Closer
	topic   topic
	replica replica
	at      topiclog.Position
	writer  uint64 // identifies the next claim

	terms, commits, snapshots atomic.Int64

	mu struct {
		sync.Mutex
		state
	}
}

// Open locks the data directory.
func Open(o Options) (*Server, error) {
	if err := o.FS.MkdirAll(o.DataDir); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	lock, err := o.FS.Lock(filepath.Join(o.DataDir, Dir+".lock"))
	if err != nil {
		return nil, fmt.Errorf("lock data directory %s (is another gateway running on it?): %w", o.DataDir, err)
	}
	s := &Server{o: o, lock: lock, topic: topic{client: o.Client, name: o.Topic}}
	s.mu.standbys = map[string]time.Time{}
	s.replica = replica{fs: o.FS, dir: filepath.Join(o.DataDir, Dir)}
	s.replica.onStandby = func(name string) {
		if s.at.Loaded { // otherwise the report may be days old
			s.sawStandby(name)
		}
	}
	return s, nil
}

// Close unlocks the data directory.
func (s *Server) Close() error {
	s.replica.closeFile()
	return s.lock.Close()
}

// Await builds the replica and keeps it current, until this server has become active or ctx ends.
func (s *Server) Await(ctx context.Context) error {
	s.rebuild()
	// Silence is counted in polls that succeeded, so that neither an outage of the core nor a pause of this process
	// counts against the active server.
	var silence time.Duration
	var reported time.Time
	for {
		before := s.replica.last
		err := s.catchUp(ctx)
		silence += pollInterval
		if s.replica.last != before {
			silence = 0
		}
		delay := pollInterval
		switch {
		case err != nil:
			silence = min(silence, takeoverTimeout/2)
		case s.replica.last.writer == s.writer:
			return nil
		case s.replica.vacant() || silence >= takeoverTimeout:
			claim := header{kind: kindClaim, term: s.replica.last.term + 1, writer: s.writer}
			err = s.announce(ctx, claim)
			if err == nil {
				delay = 0 // the log shows whether it has won
			}
		case time.Since(reported) >= reportInterval:
			err = s.announce(ctx, header{kind: kindStandby})
			if err == nil {
				reported = time.Now()
			}
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		s.followed(s.replica.owner, err)
		if s.replica.err != nil {
			s.rebuild()
			delay = rebuildDelay
		}
		wait.Sleep(ctx, delay)
	}
}

// announce appends a record with this server's name.
func (s *Server) announce(ctx context.Context, h header) error {
	_, err := s.topic.append(ctx, h.encode([]byte(s.o.Server)))
	return err
}

// rebuild discards the replica. That of an earlier term may have changes that were never committed.
func (s *Server) rebuild() {
	s.at, s.writer = topiclog.Position{}, rand.Uint64()|1
	s.replica.Reset("")
}

// catchUp returns nil if the replica is complete and current.
func (s *Server) catchUp(ctx context.Context) error {
	for {
		before := s.at.Offsets
		err := s.refresh(ctx)
		// A long log takes several timeouts.
		advanced := len(s.at.Offsets) > 0 && (len(before) == 0 || s.at.Offsets[0] > before[0])
		if err == nil || !advanced || s.replica.err != nil {
			return errors.Join(err, s.replica.err)
		}
	}
}

func (s *Server) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, orphans := &s.replica, s.replica.orphans
	if err := topiclog.Refresh(ctx, s.o.Client, s.o.Topic, &s.at, r); err != nil {
		return err
	}
	if len(s.at.Offsets) == 0 {
		if err := topiclog.Create(ctx, kadm.NewClient(s.o.Client), s.o.Topic); err != nil {
			return err
		}
		return errCreating
	}
	if r.orphans > orphans {
		s.o.Logger.Error("the core has lost records of the gateway's topic; continuing from the state before them",
			"topic", s.o.Topic, "skipped", r.orphans-orphans)
	}
	if r.err == nil && !r.complete && s.at.Offsets[0] > 0 {
		r.err = fmt.Errorf("the topic %s has no complete snapshot, because records were deleted from it. If no server "+
			"is active, delete the topic: the gateway then starts without its sessions and unsent messages", s.o.Topic)
	}
	if s.topic.id == s.at.TopicID {
		return nil
	}
	if err := s.topic.checkReplicas(ctx); err != nil {
		return err
	}
	if s.topic.id != [16]byte{} {
		s.o.Logger.Error("the gateway's topic was deleted, or the cluster was restored; "+
			"its earlier sessions, retained messages and unsent messages are lost", "topic", s.o.Topic)
	}
	s.topic.id = s.at.TopicID
	return nil
}

var errCreating = errors.New("the topic is being created")

// Term is the time in which a server is active.
type Term struct {
	// FS is the local file system, except that the data directory is replicated.
	FS vfs.FS
	// ID identifies the data directory. It is the same on all servers, and changes with the topic.
	ID string
	// Lost ends when the server is deposed. Nothing can be written after that.
	Lost context.Context
}

// Lead calls serve after a successful Await, and then hands over to a standby. It returns an error that is
// [ErrDeposed] if the term ended before serve returned, and otherwise the result of serve.
func (s *Server) Lead(serve func(Term) error) error {
	s.replica.closeFile()
	lost, stop := context.WithCancelCause(context.Background())
	f := &files{
		local: s.o.FS, dataDir: s.o.DataDir, dir: s.replica.dir, isLocal: s.o.IsLocal,
		boot: fmt.Sprintf("%016x", s.writer), wake: make(chan struct{}, 1), stop: stop,
	}
	f.mu.nodes, f.progress.L = map[string]*node{}, &f.mu
	w := &writer{server: s, files: f, topic: s.topic, claim: s.replica.last, last: s.at.Marks[0]}
	w.written.Store(s.replica.written)
	s.terms.Add(1)
	s.setActive(true)
	s.o.Logger.Info("this server is now active", "term", w.claim.term)

	var running sync.WaitGroup
	running.Go(func() { w.run(lost) })
	running.Go(func() { w.trim(lost) })
	id := sha256.Sum256(s.topic.id[:])
	err := serve(Term{FS: f, ID: hex.EncodeToString(id[:4]), Lost: lost})
	if lost.Err() != nil {
		err = errors.Join(context.Cause(lost), err)
	} else {
		f.release()
	}
	running.Wait()
	s.setActive(false)
	return err
}

// release ends the term. If its record is not committed, a standby takes over after the timeout.
func (f *files) release() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.beginFrameLocked(kindRelease)
	_ = f.awaitLocked(f.mu.sequence)
	_ = f.failLocked(errors.New("it has handed over"))
}
