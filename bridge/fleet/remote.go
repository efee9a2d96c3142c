package fleet

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"reflect"
	"sync"

	"sluice/core/topiclog"
	"sluice/core/vfs"
)

// Remote stores the remote configurations of one gateway in its data directory. It holds a file lock, so that no other
// process changes the same [State]. A nil Remote stands for a gateway with remote configuration disabled.
type Remote struct {
	fs     vfs.FS
	file   string
	config RemoteConfig
	check  func(text string) error
	key    ed25519.PublicKey
	logger *slog.Logger
	lock   io.Closer

	mu struct {
		sync.Mutex
		state    State
		unusable string // why the current configuration is ignored in favour of the local file
	}
}

// OpenRemote loads the state from the data directory, and counts this start if a configuration is on trial. check
// validates the text of a new configuration. OpenRemote returns nil if config has no public key.
func OpenRemote(
	fs vfs.FS, dir string, config RemoteConfig, logger *slog.Logger, check func(text string) error,
) (*Remote, error) {
	if config.PublicKey == "" {
		return nil, nil
	}
	key, err := ParsePublic(config.PublicKey)
	if err != nil {
		return nil, err
	}
	r := &Remote{
		fs: fs, file: filepath.Join(dir, "configuration.json"), config: config, check: check, key: key,
		logger: logger.With("component", "configuration"),
	}
	if err := fs.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	r.lock, err = fs.Lock(filepath.Join(dir, "configuration.lock"))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("lock data directory %s (is another gateway running on it?): %w", dir, err)
	}
	if err != nil { // a full disk must not keep the gateway from starting
		r.logger.Warn("cannot acquire the lock file of the remote configuration", "error", err)
	}
	if r.mu.state, err = LoadState(fs, r.file); err != nil {
		r.logger.Error("cannot load the remote configuration; using only the local configuration file", "error", err)
	}
	if r.mu.state.Trial != nil {
		r.update((*State).Start)
	}
	return r, nil
}

// Close releases the lock.
func (r *Remote) Close() {
	if r != nil && r.lock != nil {
		_ = r.lock.Close() // nothing was written to it
	}
}

// update changes the state and saves it. A state that cannot be saved applies until the process ends.
func (r *Remote) update(fn func(*State)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fn(&r.mu.state)
	if err := r.mu.state.Save(r.fs, r.file); err != nil {
		r.logger.Error("cannot save the remote configuration's state file; unsaved changes are lost at the next restart",
			"error", err)
	}
}

// OnTrial reports whether a configuration is applied but not confirmed yet.
func (r *Remote) OnTrial() bool { return r != nil && r.state().Trial != nil }

func (r *Remote) state() State {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.state
}

// Load passes the text of the current configuration to parse. It returns false if there is none, or if it is unusable,
// for example because the local file or the release has changed since it was accepted.
func (r *Remote) Load(parse func(text string) error) bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	signed := r.mu.state.InForce()
	if signed == nil || r.mu.unusable != "" {
		return false
	}
	if err := parse(signed.Config); err != nil {
		r.mu.unusable = err.Error()
		r.logger.Error("remote configuration is invalid; using only the local configuration file",
			"revision", signed.Revision, "error", err)
		return false
	}
	return true
}

// Failed records that the gateway could not start with the current configuration. A configuration on trial is rolled
// back; a confirmed one is ignored until the process ends or a new one arrives.
func (r *Remote) Failed(cause error) {
	if r.OnTrial() {
		r.rollBack("the gateway cannot start with the new configuration: " + cause.Error())
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.unusable = cause.Error()
	r.logger.Error("cannot start with the remote configuration; using only the local configuration file",
		"error", cause)
}

func (r *Remote) rollBack(reason string) {
	r.logger.Error("remote configuration rolled back", "revision", r.state().Trial.Revision, "reason", reason)
	r.update(func(s *State) { s.RollBack(reason) })
}

func (r *Remote) confirm() {
	r.logger.Info("remote configuration confirmed", "revision", r.state().Trial.Revision)
	r.update((*State).Confirm)
}

// receive processes new records of the topic, and reports whether there is a configuration to try. If the state cannot
// be saved, nothing changes and the records are read again.
func (r *Remote) receive(read []Entry, at topiclog.Position, name, id string) (trial bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.mu.state
	for _, e := range read {
		trial = r.offer(&s, e, name, id) || trial
	}
	if s.TopicID, s.Offsets, s.Marks = at.TopicID, at.Offsets, at.Marks; reflect.DeepEqual(s, r.mu.state) {
		return false, nil
	}
	if err := s.Save(r.fs, r.file); err != nil {
		return false, err
	}
	if r.mu.state = s; trial {
		r.mu.unusable = ""
	}
	return trial, nil
}

// offer verifies one record and offers it to the state.
func (r *Remote) offer(s *State, e Entry, name, id string) bool {
	signed, err := DecodeSigned(e.Value)
	if err != nil || !IsFor(signed.To, name, id) || signed.Revision <= s.Newest {
		return false // not a configuration, for another gateway, or outdated
	}
	if err := signed.Verify(r.key); err != nil { // its revision cannot be trusted either
		s.Refuse(signed.Revision, err)
	} else if s.Offer(signed, r.check) {
		r.logger.Info("trying a remote configuration; it is rolled back unless the gateway reaches the cluster in time",
			"revision", signed.Revision, "link_must_be_up_within", r.config.ConfirmWithin)
		return true
	}
	r.logger.Error("remote configuration rejected", "revision", signed.Revision, "reason", s.Reason)
	return false
}

// Configuration returns the state as it appears in a report.
func (r *Remote) Configuration() *Configuration {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.mu.state.Configuration()
	if r.mu.unusable != "" {
		c.Revision, c.Last, c.Outcome, c.Reason = 0, c.Revision, "not usable", r.mu.unusable
	}
	return c
}
