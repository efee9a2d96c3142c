package ingest

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"sluice/core/vfs"
	"sluice/edge/buffer"
)

// checkpointBytes of log are replayed at a start at most, beside what one checkpoint itself holds: about a second's reading.
const checkpointBytes = 64 << 20

// checkpointEvery is how often the log's growth is looked at.
const checkpointEvery = time.Second

// A Ledger is state that lives in the journal: notes beside the messages they are about, in the same batch and so under the same
// sync. Apply takes one note of its kind at a start; Dump puts notes that tell its whole state.
type Ledger interface {
	Apply(note []byte) error
	Dump(put func(note []byte) error) error
}

// Journal replays the ledgers' notes at a start and writes a checkpoint of their state from time to time, so that the log
// before it may go. A file of one line remembers where the last checkpoint begins.
//
// A note is kind (1 byte), length (uvarint), body.
type Journal struct {
	fs       vfs.FS
	file     string
	buffer   *buffer.Buffer
	logger   *slog.Logger
	ledgers  map[byte]Ledger
	optional map[byte]bool
	start    int64
	floor    *buffer.Floor
}

// OpenJournal finds where the replay begins. Register the ledgers, then call Replay.
func OpenJournal(files vfs.FS, file string, b *buffer.Buffer, logger *slog.Logger) (*Journal, error) {
	j := &Journal{
		fs: files, file: file, buffer: b, logger: logger, ledgers: map[byte]Ledger{}, optional: map[byte]bool{},
	}
	text, err := vfs.ReadFile(files, file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		j.start = b.Log().Start()
	case err != nil:
		return nil, fmt.Errorf("read journal position: %w", err)
	default:
		if j.start, err = strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err != nil {
			logger.Warn("cannot read the file that stores the last checkpoint's offset; "+
				"scanning the whole disk buffer to recover the gateway's state",
				"file", file, "error", err)
			j.start = b.Log().Start()
		}
	}
	j.start = min(max(j.start, b.Log().Start()), b.Log().End())
	j.floor = b.NewFloor(j.start)
	return j, nil
}

// Register names the ledger that kind's notes belong to.
func (j *Journal) Register(kind byte, l Ledger) { j.ledgers[kind] = l }

// RegisterOptional is Register for state that a gateway can run without. Its notes go in buffer.Entry.Optional, so that
// an earlier release still opens the buffer.
func (j *Journal) RegisterOptional(kind byte, l Ledger) { j.ledgers[kind], j.optional[kind] = l, true }

// AppendNote frames a note.
func AppendNote(dst []byte, kind byte, body []byte) []byte {
	dst = append(dst, kind)
	dst = binary.AppendUvarint(dst, uint64(len(body)))
	return append(dst, body...)
}

// Replay hands all notes since the last checkpoint to their ledgers.
func (j *Journal) Replay() error {
	return j.buffer.Replay(j.start, func(offset int64, key string, value []byte) error {
		switch key {
		case buffer.KeyJournal:
			if err := j.apply(value, func(err error) error { return err }); err != nil {
				return fmt.Errorf("recover the gateway's state from the disk buffer: journal record at offset %d: %w", offset, err)
			}
		case buffer.KeyOptionalJournal:
			return j.apply(value, func(err error) error {
				j.logger.Warn("skipped an unreadable optional journal entry while recovering the gateway's state",
					"offset", offset, "error", err)
				return nil
			})
		}
		return nil
	})
}

// apply passes the error of each note to failed, and stops if that returns one.
func (j *Journal) apply(notes []byte, failed func(error) error) error {
	for len(notes) > 0 {
		size, n := binary.Uvarint(notes[1:])
		if n <= 0 || uint64(len(notes)-1-n) < size {
			return failed(errors.New("a journal entry in the disk buffer is truncated"))
		}
		var err error
		if l := j.ledgers[notes[0]]; l == nil {
			err = fmt.Errorf("a journal entry in the disk buffer has the unknown kind %q: "+
				"a newer release wrote the entry", notes[0])
		} else {
			err = l.Apply(notes[1+n : 1+n+int(size)])
		}
		if err != nil && failed(err) != nil {
			return err
		}
		notes = notes[1+n+int(size):]
	}
	return nil
}

// Run writes a checkpoint whenever the log has begun a segment, or has grown by checkpointBytes. Its size alone would not do: a log that is at its budget does not
// grow, and notes stay in it until they leave no room for messages.
func (j *Journal) Run(ctx context.Context) {
	tick := time.NewTicker(checkpointEvery)
	defer tick.Stop()
	told, until := j.buffer.UnpackedBytes(), j.start
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if j.buffer.UnpackedBytes()-told < checkpointBytes && !j.hasSegmentAfter(until) {
			continue
		}
		if err := j.Checkpoint(ctx); err != nil {
			j.logger.Warn("cannot write a checkpoint to the gateway's journal", "error", err)
			continue
		}
		told, until = j.buffer.UnpackedBytes(), j.buffer.Synced()
	}
}

// hasSegmentAfter tells whether the log has begun a segment behind an offset.
func (j *Journal) hasSegmentAfter(offset int64) bool {
	segments := j.buffer.Log().Segments()
	return len(segments) > 0 && segments[len(segments)-1].Base > offset
}

// Checkpoint writes the whole state and then moves the replay's begin to where that begins. Notes that other goroutines put
// meanwhile lie after that begin, too; a ledger's Dump orders its own against them.
func (j *Journal) Checkpoint(ctx context.Context) error {
	begin := j.buffer.Synced()
	for kind, l := range j.ledgers {
		err := l.Dump(func(body []byte) error {
			if j.optional[kind] {
				return j.buffer.Put(&buffer.Entry{Optional: AppendNote(nil, kind, body)})
			}
			return j.buffer.Put(&buffer.Entry{Note: AppendNote(nil, kind, body)})
		})
		if err != nil {
			return fmt.Errorf("write a checkpoint of the gateway's state (journal entry type %q): %w", kind, err)
		}
	}
	t, err := j.buffer.PutTicket(ctx, &buffer.Entry{})
	if err != nil {
		return err
	}
	if err := t.Wait(ctx); err != nil {
		return err
	}
	if err := vfs.WriteFile(j.fs, j.file, []byte(strconv.FormatInt(begin, 10)+"\n")); err != nil {
		return fmt.Errorf("write journal position: %w", err)
	}
	j.floor.Set(begin)
	return nil
}
