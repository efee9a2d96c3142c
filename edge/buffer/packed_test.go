package buffer

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/commitlog"
	"sluice/core/record"
	"sluice/core/vfs"
)

// readings returns the messages [from, to) of 10,000 devices, with 72-byte payloads and the headers and notes of the
// MQTT listener.
func readings(from, to int) *Entry {
	e, random := &Entry{}, rand.New(rand.NewPCG(uint64(from), 1))
	for i := from; i < to; i++ {
		at := time.Unix(1790000000, int64(i)*500_000+random.Int64N(100_000)).UTC()
		topic := fmt.Appendf(nil, "city/zone%d/temperature/sensor%d", i%80, i%10_000)
		client := fmt.Appendf(nil, "c%d", i%3)
		e.Messages = append(e.Messages, Message{
			Topic: []byte("readings"), Key: topic, TimestampMs: at.UnixMilli(),
			Value: fmt.Appendf(nil, `{"timestamp":"%s","value":%.1f,"unit":"Cel"}`,
				at.Format("2006-01-02T15:04:05.000000000Z"), 10+20*random.Float64()),
			Headers: []record.Header{
				{Key: "mqtt.client", Value: client}, {Key: "mqtt.topic", Value: topic}, {Key: "mqtt.qos", Value: []byte("1")},
				{Key: "gateway.time", Value: strconv.AppendInt(nil, at.UnixMilli(), 10)},
				{Key: "gateway.name", Value: []byte("depot/816c501b")},
			},
		})
		e.Note = append(append(e.Note, 'm', byte(12+len(client)), 'c', byte(len(client))), client...)
		for range 10 {
			e.Note = append(e.Note, byte(random.Uint32()))
		}
	}
	return e
}

// contents returns all records of the log as text, by offset.
func contents(b *Buffer) (map[int64]string, error) {
	all := map[int64]string{}
	return all, b.scan(b.log.Start(), b.Synced(), func(offset, timestampMs int64, r record.Record) error {
		all[offset] = fmt.Sprintf("%d %q %q %q", timestampMs, r.Key, r.Value, r.Headers)
		return nil
	})
}

func TestBytesPerMessage(t *testing.T) {
	for perCommit, most := range map[int]int64{1: 215, 2: 132, 3: 105, 100: 50} {
		synctest.Test(t, func(t *testing.T) {
			const messages = 600
			b := start(t, Options{FS: vfs.NewMem(), Dir: "buffer"})
			for i := 0; i < messages; i += perCommit {
				put(t, b, readings(5000+i, 5000+i+perCommit))
			}
			if got := b.log.Bytes() / messages; got > most || b.UnpackedBytes()/messages < 250 {
				t.Errorf("%d in a commit: %d bytes each, %d unpacked; want at most %d",
					perCommit, got, b.UnpackedBytes()/messages, most)
			}
		})
	}
}

// Until the format is final, the log has only batches that earlier releases read. Then both kinds share a segment.
func TestPackingWaitsForTheFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		format := 3
		b := start(t, Options{FS: vfs.NewMem(), Dir: "buffer", FormatAllows: func(v int) bool { return v <= format }})
		old := start(t, Options{FS: vfs.NewMem(), Dir: "buffer", FormatAllows: func(v int) bool { return v <= 3 }})
		for _, e := range []*Entry{readings(0, 3), readings(3, 6), {Note: []byte("checkpoint")}} {
			put(t, b, e)
			put(t, old, e)
			format = 4
		}
		var codecs []record.Codec
		for at, err := range commitlog.Batches(b.o.FS, firstSegment) {
			if err != nil {
				t.Fatal(err)
			}
			codecs = append(codecs, at.Batch.Codec())
		}
		if want := []record.Codec{record.None, record.Packed, record.None}; !slices.Equal(codecs, want) {
			t.Errorf("the codecs are %v, want %v", codecs, want)
		}
		got, err := contents(b.Buffer)
		want, oldErr := contents(old.Buffer)
		if err = errors.Join(err, oldErr); err != nil || len(got) != 9 || !maps.Equal(got, want) {
			t.Errorf("got %v, error %v, want %v", got, err, want)
		}
	})
}

const firstSegment = "buffer/00000000000000000000.log"

// A bit flips in any byte of the first batch, which is the first to have each header. All later records stay the same.
func TestDamageCostsOneBatch(t *testing.T) {
	disk := vfs.NewMem()
	b := start(t, Options{FS: disk, Dir: "buffer"})
	put(t, b, readings(0, 2))
	size, next := b.log.Bytes(), b.Synced()
	put(t, b, readings(2, 4))
	put(t, b, readings(4, 5))
	want, err := contents(b.Buffer)
	if err = errors.Join(err, b.stop()); err != nil {
		t.Fatal(err)
	}
	maps.DeleteFunc(want, func(offset int64, _ string) bool { return offset < next })
	for at := range size {
		if at >= 12 && at < 16 { // the leader epoch, which a buffer does not use
			continue
		}
		fs := disk.CrashClone(func() bool { return true })
		data, err := vfs.ReadFile(fs, firstSegment)
		if err != nil {
			t.Fatal(err)
		}
		data[at] ^= 1 << (at % 8)
		if err := vfs.WriteFile(fs, firstSegment, data); err != nil {
			t.Fatal(err)
		}
		reopen := func() (map[int64]string, int64, error) {
			again, err := Open(Options{FS: fs, Dir: "buffer"})
			if err != nil {
				t.Fatal(err)
			}
			got, err := contents(again)
			return got, again.damaged, errors.Join(err, again.log.Close())
		}
		if _, _, err := reopen(); !errors.Is(err, commitlog.ErrCorrupt) {
			t.Fatalf("byte %d: the error is %v", at, err)
		}
		if got, lost, err := reopen(); err != nil || lost != next || !maps.Equal(got, want) {
			t.Fatalf("byte %d: %d lost, error %v, left %v, want %v", at, lost, err, got, want)
		}
	}
}

// A bit of a payload flips during an outage, and the gateway reads it without a restart in between.
func TestDamageWhileRunningIsFound(t *testing.T) {
	for _, format := range []int{packedFormat - 1, packedFormat} {
		o := Options{FS: vfs.NewMem(), Dir: "buffer", FormatAllows: func(v int) bool { return v <= format }}
		b := start(t, o)
		damaged := readings(0, 1)
		damaged.Messages[0].Value = bytes.Repeat([]byte("long value "), 20)
		put(t, b, damaged)
		next := b.Synced()
		put(t, b, readings(1, 3))
		want, err := contents(b.Buffer)
		data, readErr := vfs.ReadFile(o.FS, firstSegment)
		f, openErr := o.FS.Open(firstSegment)
		if err = errors.Join(err, readErr, openErr); err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteAt([]byte("m"), int64(bytes.Index(data, []byte("long"))))
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := contents(b.Buffer); !errors.Is(err, commitlog.ErrCorrupt) {
			t.Fatalf("format %d: the error is %v, want a corrupt segment", format, err)
		}
		if err := b.stop(); err != nil {
			t.Fatal(err)
		}
		again := start(t, o)
		maps.DeleteFunc(want, func(offset int64, _ string) bool { return offset < next })
		if got, err := contents(again.Buffer); err != nil || again.damaged != next || !maps.Equal(got, want) {
			t.Errorf("format %d: %d lost, error %v, left %v, want %v", format, again.damaged, err, got, want)
		}
	}
}

// Thinning and dropping rewrite packed batches. Each message stays as it was, or a gap record counts it.
func TestDroppingPackedMessages(t *testing.T) {
	for policy, cause := range map[Policy]string{DropOldest: causeFull, Thin: causeThinned} {
		synctest.Test(t, func(t *testing.T) {
			const total, budget = 3000, 128 << 10
			b := start(t, Options{FS: vfs.NewMem(), Dir: "buffer", BudgetBytes: budget, WhenFull: policy})
			want := map[string]bool{}
			for i := 0; i < total; i += 6 {
				e := readings(i, i+6)
				for j := range e.Messages {
					m := &e.Messages[j]
					m.Headers[1].Value = []byte("one/series")
					want[fmt.Sprintf("%d %q %q %q", m.TimestampMs, m.Key, m.Value, appendHeaders(nil, m.Topic, m.Headers))] = true
				}
				put(t, b, e)
				synctest.Wait()
			}
			err := b.scan(b.log.Start(), b.Synced(), func(offset, timestampMs int64, r record.Record) error {
				text := fmt.Sprintf("%d %q %q %q", timestampMs, r.Key, r.Value, r.Headers)
				if _, ok := coreTopic(r); ok && !isGap(r) && !want[text] {
					t.Errorf("%s: offset %d has %s", policy, offset, text)
				}
				return nil
			})
			if err != nil || b.log.Bytes() > budget {
				t.Errorf("%s: %d bytes, error %v", policy, b.log.Bytes(), err)
			}
			left := afterStop(t, b)
			left.account(t, total/3, cause)
			if thinned := left.kept["c0"][0] < total/10; thinned != (policy == Thin) {
				t.Errorf("%s: the oldest message is at offset %d", policy, left.kept["c0"][0])
			}
		})
	}
}

// A step of a scan is bounded by the unpacked size, however well the batches are packed.
func TestScanStepIsBounded(t *testing.T) {
	b := start(t, Options{FS: vfs.NewMem(), Dir: "buffer"})
	for range 10 {
		put(t, b, &Entry{Messages: []Message{{Topic: []byte("t"), Key: make([]byte, scanBytes/2)}}})
	}
	next, err := b.scanChunk(0, b.Synced(), func(int64, int64, record.Record) error { return nil })
	if err != nil || next != 2 || b.log.Bytes() > scanBytes {
		t.Errorf("the step ended at offset %d of %d bytes, error %v", next, b.log.Bytes(), err)
	}
}
