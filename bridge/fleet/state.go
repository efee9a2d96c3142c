package fleet

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"sluice/core/topiclog"
	"sluice/core/vfs"
)

// What can become of a configuration.
const (
	Applied    = "applied"
	Refused    = "refused"
	RolledBack = "rolled back"
)

// startsMax is how often a gateway is started with a configuration that it has not confirmed. Power cuts are common where gateways stand; a configuration that ends
// the process, or the box, must not keep it down.
const startsMax = 3

// State is what a gateway keeps of the configurations that were sent to it. A configuration is tried first, and the one before it is kept meanwhile:
//
//	Offer -> on trial -> Confirm -> applied
//	   |        |
//	refused     '-> RollBack, or too many Starts -> the one before is in force again
//
// Each step is on disk before the gateway acts on it, so a power cut finds either the old configuration in force, or the new one on trial.
type State struct {
	Version int     `json:"version"`
	Applied *Signed `json:"applied,omitempty"` // confirmed; nil: the local file alone
	Trial   *Signed `json:"trial,omitempty"`
	Starts  int     `json:"starts,omitempty"` // of the gateway with the trial
	Newest  int64   `json:"newest,omitempty"` // revision; only higher ones are taken

	// Of the last one that was decided on.
	Last    int64  `json:"last,omitempty"`
	Outcome string `json:"outcome,omitempty"`
	Reason  string `json:"reason,omitempty"`

	// What was read of the topic.
	TopicID [16]byte        `json:"topic_id"`
	Offsets []int64         `json:"offsets,omitempty"`
	Marks   []topiclog.Mark `json:"marks,omitempty"`
}

const stateVersion = 1

// InForce is the configuration to run with, nil for the local file alone.
func (s *State) InForce() *Signed {
	if s.Trial != nil {
		return s.Trial
	}
	return s.Applied
}

// Offer takes a configuration whose signature and addressee are right, unless it is old. check says what is wrong with its content. It returns whether there is
// something new to try.
func (s *State) Offer(c Signed, check func(config string) error) bool {
	if c.Revision <= s.Newest {
		return false
	}
	s.Newest = c.Revision
	if err := check(c.Config); err != nil {
		s.Refuse(c.Revision, err)
		return false
	}
	s.Trial, s.Starts = &c, 0
	return true
}

// Refuse notes why a configuration is not tried.
func (s *State) Refuse(revision int64, why error) {
	s.Last, s.Outcome, s.Reason = revision, Refused, why.Error()
}

// Start counts a start of the gateway with the configuration on trial, and ends the trial when there were too many.
func (s *State) Start() {
	if s.Trial == nil {
		return
	}
	if s.Starts++; s.Starts > startsMax {
		s.RollBack(fmt.Sprintf(
			"the gateway started %d times with the new configuration without reaching the cluster", startsMax))
	}
}

// Confirm ends a trial: the link has come up.
func (s *State) Confirm() {
	s.Applied, s.Last, s.Outcome, s.Reason = s.Trial, s.Trial.Revision, Applied, ""
	s.Trial, s.Starts = nil, 0
}

// RollBack ends a trial: what was in force before it is so again.
func (s *State) RollBack(reason string) {
	s.Last, s.Outcome, s.Reason = s.Trial.Revision, RolledBack, reason
	s.Trial, s.Starts = nil, 0
}

// Configuration is what the report says of it.
func (s *State) Configuration() *Configuration {
	c := &Configuration{Last: s.Last, Outcome: s.Outcome, Reason: s.Reason}
	if s.Applied != nil {
		c.Revision = s.Applied.Revision
	}
	if s.Trial != nil {
		c.Trial = s.Trial.Revision
	}
	return c
}

// LoadState reads the file; none is an empty state.
func LoadState(fsys vfs.FS, name string) (State, error) {
	s := State{Version: stateVersion}
	text, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err == nil && s.Version != stateVersion {
		err = fmt.Errorf("the file's format version %d is not supported by this release", s.Version)
	}
	if err != nil {
		return State{Version: stateVersion}, fmt.Errorf("read the remote configuration in %s: %w", name, err)
	}
	return s, nil
}

// Save writes the file: after a power cut it holds the old state or the new one.
func (s *State) Save(fsys vfs.FS, name string) error {
	text, err := json.Marshal(s)
	if err != nil {
		panic("BUG: encode the remote configuration's state file: " + err.Error())
	}
	if err := vfs.WriteFile(fsys, name, append(text, '\n')); err != nil {
		return fmt.Errorf("save the remote configuration: %w", err)
	}
	return nil
}
