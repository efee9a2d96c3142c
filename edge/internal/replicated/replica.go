package replicated

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/topiclog"
	"sluice/core/vfs"
)

// recordOverheadBytes is what a record costs apart from its value: its batch header, and the time to apply it.
const recordOverheadBytes = 256

// replica applies the topic to a local directory. It is a [topiclog.Handler]. Which records count depends only on their
// order, so all replicas agree, wherever they began to read.
type replica struct {
	fs  vfs.FS
	dir string
	// onStandby is called with the name of each standby that reports.
	onStandby func(name string)
	progress
}

// progress is what a reset discards.
type progress struct {
	begun    bool   // the start of the log or of a snapshot was read
	complete bool   // the directory has all files
	last     header // the last record that counted
	owner    string // the server that claimed last.term, if that was read
	written  int64  // bytes of the log since the last snapshot
	orphans  int64  // records whose predecessors are missing
	err      error  // nothing is applied after it

	file vfs.File // the file of the last write, which is likely that of the next
}

// Reset implements [topiclog.Handler].
func (r *replica) Reset(topiclog.Reason) {
	r.closeFile()
	r.progress = progress{}
	r.err = errors.Join(r.fs.RemoveAll(r.dir), r.fs.MkdirAll(r.dir))
}

// CaughtUp implements [topiclog.Handler].
func (r *replica) CaughtUp() {}

// Apply implements [topiclog.Handler].
func (r *replica) Apply(record *kgo.Record) {
	if r.err != nil {
		return
	}
	if record.Offset == 0 {
		r.begun, r.complete = true, true
	}
	r.written += int64(len(record.Value)) + recordOverheadBytes
	h, body, err := decodeRecord(record.Value)
	if err == nil {
		err = r.apply(h, body)
	}
	if err != nil && !errors.Is(err, errForeign) {
		r.err = fmt.Errorf("apply offset %d: %w", record.Offset, err)
	}
}

func (r *replica) apply(h header, body []byte) error {
	if h.kind == kindStandby {
		r.onStandby(string(body))
		return nil
	}
	if !r.counts(h) {
		return nil
	}
	r.begun, r.last = true, h
	switch h.kind {
	case kindClaim:
		r.owner = string(body)
		return nil
	case kindSnapshotEnd:
		r.complete, r.written = true, 0
	}
	for len(body) > 0 {
		c, rest, err := nextChange(body)
		if err != nil {
			return err
		}
		if err := r.modify(c); err != nil {
			return err
		}
		body = rest
	}
	return nil
}

// counts reports whether a record takes effect. The first claim of a term wins, and ends the previous term. The other
// records count once each, in their writer's order, while its term lasts.
func (r *replica) counts(h header) bool {
	switch {
	case !r.begun:
		return h.kind == kindSnapshot // the log is cut only at one that counted
	case h.kind == kindClaim:
		return h.term == r.last.term+1
	case h.term > r.last.term, h.writer == r.last.writer && h.sequence > r.last.sequence+1:
		r.orphans++
		return false
	}
	return h.writer == r.last.writer && h.sequence == r.last.sequence+1
}

// vacant reports whether no server holds a term.
func (r *replica) vacant() bool { return r.last.term == 0 || r.last.kind == kindRelease }

// modify does not sync: a server rebuilds the directory at every start.
func (r *replica) modify(c change) error {
	name := filepath.Join(r.dir, c.name)
	switch c.op {
	case opMkdir:
		return r.fs.MkdirAll(name)
	case opRename:
		r.closeFile()
		return r.fs.Rename(name, filepath.Join(r.dir, string(c.data)))
	case opRemove:
		r.closeFile()
		return r.fs.RemoveAll(name)
	}
	if err := r.openFile(name); err != nil {
		return err
	}
	if c.op == opResize {
		return r.file.Truncate(c.at)
	}
	_, err := r.file.WriteAt(c.data, c.at)
	return err
}

func (r *replica) openFile(name string) error {
	if r.file != nil && r.file.Name() == name {
		return nil
	}
	r.closeFile()
	file, err := r.fs.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		file, err = r.fs.Create(name)
	}
	if err == nil {
		r.file = file
	}
	return err
}

func (r *replica) closeFile() {
	if r.file != nil {
		_ = r.file.Close() // its writes have reported their errors
		r.file = nil
	}
}
