package uplink

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/commitlog"
	"sluice/core/record"
	"sluice/core/vfs"
)

// Headers of a dead letter.
const (
	headerError     = "sluice.error"     // why it was refused
	headerTopic     = "sluice.topic"     // the topic that refused it
	headerPartition = "sluice.partition" // and its partition
	headerTimestamp = "sluice.timestamp" // the time it had, in ms, where that was refused
)

const (
	keptDir        = "dead-letters"
	keptResent     = "resent" // offsets of what was sent again, a line each
	keptLogSegment = 16 << 20
)

// DeadLetter is a reading that its topic refused.
type DeadLetter struct {
	Offset  int64  // in the log or partition that holds it
	Topic   string // that refused it
	Reason  string
	TimeMs  int64
	Key     []byte
	Value   []byte
	Headers []record.Header // as it was to be sent
}

// ParseDeadLetter takes a record of a dead-letter topic apart.
func ParseDeadLetter(offset, timestampMs int64, r record.Record) DeadLetter {
	d := DeadLetter{Offset: offset, TimeMs: timestampMs, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		switch h.Key {
		case headerTopic:
			d.Topic = string(h.Value)
		case headerError:
			d.Reason = string(h.Value)
		case headerTimestamp:
			if ms, err := strconv.ParseInt(string(h.Value), 10, 64); err == nil {
				d.TimeMs = ms
			}
		case headerPartition, HeaderTo:
		default:
			d.Headers = append(d.Headers, h)
		}
	}
	return d
}

// DeadLetterHeaders are what makes a dead letter of a record that topic refused.
func DeadLetterHeaders(topic, reason string, timeMs int64) []kgo.RecordHeader {
	return []kgo.RecordHeader{{Key: headerError, Value: []byte(reason)}, {Key: headerTopic, Value: []byte(topic)}, {Key: headerTimestamp, Value: strconv.AppendInt(nil, timeMs, 10)}}
}

// keep puts a dead letter that even the dead-letter topic refuses into a log on the box, whole.
func (u *Uplink) keep(b *batch) error {
	if u.kept == nil {
		dir := filepath.Join(u.o.Dir, keptDir)
		err := u.o.FS.MkdirAll(dir)
		if err == nil {
			u.kept, err = commitlog.Open(u.o.FS, dir, commitlog.Config{SegmentBytes: keptLogSegment})
		}
		if err != nil {
			return fmt.Errorf("open the dead-letter log: %w", err)
		}
	}
	builder := record.NewBuilder(record.BuilderOptions{Codec: b.wire.Codec()})
	builder.SetProducer(int64(b.plan.CRC), 0, 0) // tells it after a crash from the next one
	err := b.wire.Each(func(r record.Record) error {
		builder.Add(b.wire.FirstTimestamp()+r.TimestampDelta, r.Key, r.Value, r.Headers)
		return nil
	})
	if last, lastErr := lastBatch(u.kept); err == nil && lastErr == nil && last != nil && last.ProducerID() == int64(b.plan.CRC) && last.Count() == b.plan.Count {
		return nil
	}
	if err == nil {
		_, err = u.kept.Append(builder.Build(nil), 0)
	}
	if err == nil {
		_, err = u.kept.Sync()
	}
	if err != nil {
		return fmt.Errorf("write to the dead-letter log: %w", err)
	}
	return nil
}

// Kept calls each with the dead letters on the box that were not sent again, oldest first. dir is the uplink's; the gateway may run.
func Kept(fsys vfs.FS, dir string, each func(DeadLetter) error) error {
	dir = filepath.Join(dir, keptDir)
	names, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read dead letters: %w", err)
	}
	resent, err := resentOffsets(fsys, dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !strings.HasSuffix(name, ".log") {
			continue
		}
		for at, err := range commitlog.Batches(fsys, filepath.Join(dir, name)) {
			if errors.Is(err, commitlog.ErrCorrupt) {
				break // the gateway is writing it
			}
			if err == nil {
				err = at.Err
			}
			if err == nil {
				err = at.Batch.Each(func(r record.Record) error {
					offset := at.Batch.BaseOffset() + int64(r.OffsetDelta)
					if resent[offset] {
						return nil
					}
					return each(ParseDeadLetter(offset, at.Batch.FirstTimestamp()+r.TimestampDelta, r))
				})
			}
			if err != nil {
				return fmt.Errorf("read dead letters: %w", err)
			}
		}
	}
	return nil
}

// KeptDone notes that dead letters on the box were sent again.
func KeptDone(fsys vfs.FS, dir string, offsets ...int64) error {
	dir = filepath.Join(dir, keptDir)
	resent, err := resentOffsets(fsys, dir)
	if err != nil || len(offsets) == 0 {
		return err
	}
	var text []byte
	for offset := range resent {
		text = append(strconv.AppendInt(text, offset, 10), '\n')
	}
	for _, offset := range offsets {
		text = append(strconv.AppendInt(text, offset, 10), '\n')
	}
	if err := vfs.WriteFile(fsys, filepath.Join(dir, keptResent), text); err != nil {
		return fmt.Errorf("save the list of dead letters that were resent: %w", err)
	}
	return nil
}

func resentOffsets(fsys vfs.FS, dir string) (map[int64]bool, error) {
	resent := map[int64]bool{}
	text, err := vfs.ReadFile(fsys, filepath.Join(dir, keptResent))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read dead letters: %w", err)
	}
	for line := range strings.Lines(string(text)) {
		if offset, err := strconv.ParseInt(strings.TrimSpace(line), 10, 64); err == nil {
			resent[offset] = true
		}
	}
	return resent, nil
}
