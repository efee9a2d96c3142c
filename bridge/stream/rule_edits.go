package stream

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"sync"
	"time"

	"sluice/core/vfs"
)

const (
	editsFile = "rule-edits.json"
	// editsRetryInterval separates the attempts to write the file.
	editsRetryInterval = 5 * time.Second
)

// ruleEdit records when the bridge first loaded a version of a rule.
type ruleEdit struct {
	Topic   string      `json:"topic"`
	Version ruleVersion `json:"version"`
	Time    int64       `json:"time"` // ms
}

// ruleEdits is the equivalent of Stored.Edited for the rules from files. It is kept on the bridge's disk, so that a
// restart before a rule's first evaluation does not hide the breaches since its edit.
type ruleEdits struct {
	fs     vfs.FS
	dir    string // if empty, nothing is saved
	logger *slog.Logger

	saved   map[string]ruleEdit
	failing bool

	mu     sync.Mutex
	byName map[string]ruleEdit // never modified, only replaced
}

// openRuleEdits only logs a disk error, which must not prevent alerts.
func openRuleEdits(o *Options) *ruleEdits {
	e := &ruleEdits{fs: cmp.Or(o.FS, vfs.OS), dir: o.Dir, logger: o.Logger}
	if err := e.load(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		e.logger.Warn("cannot read when the alert rules were edited; new rules apply from now",
			"file", editsFile, "error", err)
		e.saved = nil
	}
	e.byName = e.saved
	e.update(o.Rules)
	e.save()
	return e
}

func (e *ruleEdits) load() error {
	if e.dir == "" {
		return nil
	}
	text, err := vfs.ReadFile(e.fs, filepath.Join(e.dir, editsFile))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, &e.saved)
}

// update dates the new and edited rules, and forgets the removed ones.
func (e *ruleEdits) update(rules []Rule) {
	e.mu.Lock()
	defer e.mu.Unlock()
	byName := map[string]ruleEdit{}
	for _, r := range rules {
		edit := e.byName[r.Name]
		version := compile(r, 0, nil).version()
		if edit.Topic != r.Topic || edit.Version != version {
			edit = ruleEdit{Topic: r.Topic, Version: version, Time: time.Now().UnixMilli()}
		}
		byName[r.Name] = edit
	}
	e.byName = byName
}

func (e *ruleEdits) current() map[string]ruleEdit {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.byName
}

// run saves the edits until ctx ends, so that a reload of the rules does not wait for the disk.
func (e *ruleEdits) run(ctx context.Context, rules *ruleSet) {
	for {
		_, changed := rules.current()
		e.save()
		var retry <-chan time.Time
		if e.failing {
			retry = time.After(editsRetryInterval)
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
			e.save()
			return
		}
	}
}

func (e *ruleEdits) save() {
	edits := e.current()
	if e.dir == "" || (!e.failing && maps.Equal(edits, e.saved)) {
		return
	}
	err := e.write(edits)
	if err != nil && !e.failing {
		e.logger.Warn("cannot save when the alert rules were edited; retrying", "error", err)
	}
	e.saved = edits
	e.failing = err != nil
}

func (e *ruleEdits) write(edits map[string]ruleEdit) error {
	text, err := json.Marshal(edits)
	if err != nil {
		return err
	}
	if err := e.fs.MkdirAll(e.dir); err != nil {
		return err
	}
	return vfs.WriteFile(e.fs, filepath.Join(e.dir, editsFile), text)
}
