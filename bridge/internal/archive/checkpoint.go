package archive

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/bits"
	"slices"
	"strings"
	"syscall"

	"github.com/klauspost/compress/zstd"

	"sluice/bridge/internal/sorted"
	"sluice/bridge/reading"
	"sluice/core/objstore"
	"sluice/core/payload"
)

const (
	checkpointDir = "state"
	// checkpointWindow limits the memory of the compression. Similar series are neighbours.
	checkpointWindow = 1 << 18
	// checkpointTextMax limits an allocation. The longest text is the head.
	checkpointTextMax = 256 << 20
)

// checkpointHead is the start of a checkpoint. The series that follow may reflect later records too, which is harmless
// because reading a record again does not change them.
type checkpointHead struct {
	Counted map[partition]cursor `json:"counted"`
	Ledger  ledger               `json:"ledger"`
}

// storedNumbers are the times of a series. Each is stored only if it differs from that of the series before it.
type storedNumbers [10]int64

func numbersOf(s *Series) storedNumbers {
	p := &s.Pace
	return storedNumbers{
		p.Last, s.Time - p.Last, p.Every, s.From / minuteMs, s.To / minuteMs, s.Received - p.Last, p.Held, p.Gap, p.Woke,
		p.Sleep,
	}
}

func (n *storedNumbers) apply(s *Series) {
	s.Pace = reading.Pace{Last: n[0], Every: n[2], Held: n[6], Gap: n[7], Woke: n[8], Sleep: n[9]}
	s.Time, s.From, s.To, s.Received = n[0]+n[1], n[3]*minuteMs, n[4]*minuteMs, n[0]+n[5]
}

// The flags of a stored series, above its payload.Kind.
const (
	storedSeparate = 8 << iota
	storedRetired
	storedAsText
)

// checkpointWriter encodes devices. FORMAT.md has the layout.
type checkpointWriter struct {
	traits   map[trait]int
	previous storedNumbers
}

func appendText(dst []byte, s string) []byte {
	return append(binary.AppendVarint(dst, int64(len(s))), s...)
}

func (w *checkpointWriter) appendDevice(dst []byte, d device) []byte {
	former, all := d.former(), d.series()
	dst = binary.AppendVarint(appendText(dst, d.id()), int64(len(former)))
	for _, n := range append(former, d.name()) {
		dst = appendText(appendText(dst, n.Zone), n.Device)
	}
	dst = binary.AppendVarint(dst, int64(len(all)))
	for i := range all {
		s := d.describe(&all[i])
		dst = w.appendSeries(dst, &s)
	}
	return dst
}

func (w *checkpointWriter) appendSeries(dst []byte, s *Series) []byte {
	t := trait{s.Measure, s.Unit}
	if i, ok := w.traits[t]; ok {
		dst = binary.AppendVarint(dst, int64(i))
	} else {
		dst = appendText(appendText(binary.AppendVarint(dst, int64(len(w.traits))), t.measure), t.unit)
		w.traits[t] = len(w.traits)
	}
	flags := int64(s.Value.Kind())
	if s.Separate {
		flags |= storedSeparate
	}
	if s.Retired {
		flags |= storedRetired
	}
	if v, _ := s.Value.Float(); numberOf(s.Value.Kind(), v) == s.Value {
		dst = sorted.AppendDecimal(binary.AppendVarint(dst, flags), v)
	} else {
		dst = appendText(binary.AppendVarint(dst, flags|storedAsText), s.Value.String())
	}
	numbers, changed := numbersOf(s), int64(0)
	for i, n := range numbers {
		if n != w.previous[i] {
			changed |= 1 << i
		}
	}
	dst = binary.AppendVarint(dst, changed)
	for i, n := range numbers {
		if n != w.previous[i] {
			dst = binary.AppendVarint(dst, n-w.previous[i])
		}
	}
	w.previous = numbers
	return dst
}

func newCompressor(to io.Writer) (*zstd.Encoder, error) {
	return zstd.NewWriter(to, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(checkpointWindow), zstd.WithAllLitEntropyCompression(true), zstd.WithZeroFrames(true),
		zstd.WithLowerEncoderMem(true))
}

func encodeCheckpoint(head checkpointHead, t *seriesTable) ([]byte, error) {
	out := bytes.NewBuffer(make([]byte, 0, t.checkpointBytes.Load()/8*9))
	compressed, err := newCompressor(out)
	if err != nil {
		return nil, err
	}
	w := checkpointWriter{traits: map[trait]int{}}
	_, err = compressed.Write(appendText(nil, string(mustJSON(head))))
	for batch := range batches(t, w.appendDevice) {
		_, failure := compressed.Write(batch)
		err = cmp.Or(err, failure)
	}
	err = errors.Join(err, compressed.Close())
	t.checkpointBytes.Store(int64(out.Len()))
	return out.Bytes(), err
}

// checkpointReader decodes devices. After its first error, all results are zero.
type checkpointReader struct {
	in       *bufio.Reader
	err      error
	traits   []trait
	previous storedNumbers
}

func (r *checkpointReader) number() (n int64) {
	if r.err == nil {
		n, r.err = binary.ReadVarint(r.in)
	}
	return n
}

// count reads a number from 0 to limit.
func (r *checkpointReader) count(limit int) int {
	n := r.number()
	if n < 0 || n > int64(limit) {
		r.err = objstore.ErrCorrupt
		return 0
	}
	return int(n)
}

func (r *checkpointReader) text() string {
	text := make([]byte, r.count(checkpointTextMax))
	_, err := io.ReadFull(r.in, text)
	r.err = cmp.Or(r.err, err)
	return string(text)
}

func (r *checkpointReader) value(flags int64) payload.Value {
	kind := payload.Kind(flags & (storedSeparate - 1))
	if flags&storedAsText == 0 {
		data, _ := r.in.Peek(2 * binary.MaxVarintLen64) // the last series has fewer bytes
		v, n := sorted.Decimal(data)
		if _, err := r.in.Discard(n); n <= 0 || err != nil {
			r.err = objstore.ErrCorrupt
		}
		return numberOf(kind, v)
	}
	text := r.text()
	if kind == payload.Text {
		return payload.String(text)
	}
	v, _ := payload.ParseNumber(text) // no number is no value
	return v
}

func (r *checkpointReader) readDevice(into *seriesTable) {
	s, former := Series{DeviceID: r.text()}, []name(nil)
	for range r.count(formerMax) {
		former = append(former, name{r.text(), r.text()})
	}
	s.Zone, s.Device = r.text(), r.text()
	for n := r.number(); n > 0 && r.err == nil; n-- {
		i := r.count(len(r.traits))
		if i == len(r.traits) {
			r.traits = append(r.traits, trait{r.text(), r.text()})
		}
		flags := r.number()
		s.Measure, s.Unit, s.Value = r.traits[i].measure, r.traits[i].unit, r.value(flags)
		s.Separate, s.Retired = flags&storedSeparate != 0, flags&storedRetired != 0
		for changed := uint(r.count(1<<len(r.previous) - 1)); changed != 0; changed &= changed - 1 {
			r.previous[bits.TrailingZeros(changed)] += r.number()
		}
		r.previous.apply(&s)
		into.restore(s, former...)
	}
}

func (in *intake) decodeCheckpoint(data []byte) error {
	plain, err := zstd.NewReader(bytes.NewReader(data), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer plain.Close()
	r, head := checkpointReader{in: bufio.NewReader(plain)}, checkpointHead{in.counted, in.ledger}
	if err := json.Unmarshal([]byte(r.text()), &head); err != nil {
		return err
	}
	in.series.checkpointBytes.Store(int64(len(data)))
	for in.ledger = head.Ledger; r.err == nil; r.readDevice(in.series) {
		if _, err := r.in.Peek(1); errors.Is(err, io.EOF) {
			return nil
		}
	}
	return errors.Join(objstore.ErrCorrupt, r.err)
}

// checkpointPrefix is the start of the names of the checkpoints that are written while the pointer has a sequence.
func checkpointPrefix(sequence int64) string {
	return fmt.Sprintf("%s/%012d-", checkpointDir, sequence)
}

// putCheckpoint stores a checkpoint during a commit, and lists it in the state. The previous one becomes the fallback,
// unless it lacks series: then the new one is stored twice.
func (a *Archive) putCheckpoint(ctx context.Context, sequence int64, s *state, data []byte, twice bool) error {
	names := s.Checkpoints[:min(len(s.Checkpoints), 1)]
	if twice {
		names = nil
	}
	for len(names) < 2 {
		name, err := a.store.Put(ctx, checkpointPrefix(sequence)+strings.ToLower(rand.Text()[:8]), data)
		if err != nil {
			return err
		}
		names = append([]string{name}, names...)
	}
	s.Checkpoints = names
	return nil
}

// removeCheckpoints deletes those that the state of a sequence does not list, and that no commit can list any more.
func (a *Archive) removeCheckpoints(ctx context.Context, sequence int64, s *state) error {
	for o, err := range a.store.AllFiles(ctx, checkpointDir) {
		// Without other writers, the caller's lock on flushing rules out a commit in progress.
		settled := !a.shared() || o.Name < checkpointPrefix(sequence)
		if err == nil && settled && !slices.Contains(s.Checkpoints, o.Name) {
			err = a.store.Remove(ctx, o.Name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readCheckpoint returns the first intact checkpoint of a state, or nil if there is none.
func (a *Archive) readCheckpoint(ctx context.Context, s *state) (*intake, error) {
	for i, name := range s.Checkpoints {
		data, err := a.store.Get(ctx, name)
		damaged := errors.Is(err, fs.ErrNotExist) || errors.Is(err, objstore.ErrCorrupt) || errors.Is(err, syscall.EIO)
		if err != nil && !damaged {
			return nil, err
		}
		if in := newIntake(a.o.Limits); err == nil && in.decodeCheckpoint(data) == nil {
			if in.rebuilds = s.Rebuilds; i == 0 {
				_, in.copied = in.series.size()
			} else {
				a.damage.noteRepaired(s.Checkpoints[0], objstore.ErrCorrupt)
			}
			return in, nil
		}
	}
	return nil, nil
}
