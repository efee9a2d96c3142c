package tier

import (
	"context"
	"errors"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/commitlog"
	"sluice/core/objstore"
	"sluice/core/record"
	"sluice/core/vfs"
)

const (
	interval = 5 * time.Minute
	delay    = deleteDelay * interval
)

// bucket is a directory in memory, whose calls can fail.
type bucket struct {
	t   testing.TB
	mem vfs.FS
	*vfs.Fault
}

func newBucket(t testing.TB) *bucket {
	mem := vfs.NewMem()
	return &bucket{t, mem, vfs.NewFault(mem)}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// store returns the running store of a node of the cluster "c".
func (b *bucket) store(cacheBytes int64) *Store {
	return openStore(b.t, b.Fault, "/bucket", cacheBytes)
}

func openStore(t testing.TB, fsys vfs.FS, dir string, cacheBytes int64) *Store {
	s := New(Options{Objects: must(objstore.Open(fsys, dir, nil)), Cluster: func() string { return "c" },
		Interval: interval, CacheBytes: cacheBytes})
	var running sync.WaitGroup
	running.Go(func() { s.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return s
}

// names returns the paths of the files that end in suffix.
func (b *bucket) names(suffix string) (names []string) {
	for o, err := range must(objstore.Open(b.mem, "/bucket", nil)).Files(context.Background(), "") {
		if strings.HasSuffix(must(o, err).Name, suffix) {
			names = append(names, "/bucket/"+o.Name)
		}
	}
	return names
}

func (b *bucket) remove(name string) { must(0, b.mem.Remove(name)) }

// flip inverts a bit of a file.
func (b *bucket) flip(name string, at int) {
	data := must(vfs.ReadFile(b.mem, name))
	data[at] ^= 1
	must(0, vfs.WriteFile(b.mem, name, data))
}

// fake is a partition without Raft. Each record has the timestamp 1000 + its offset.
type fake struct {
	log        *Log
	localStart int64
	end        int64
	local      []commitlog.SegmentInfo
	data       map[int64][]byte
	arrived    map[int64]int64
	aborted    []Aborted
	corrupt    []int64

	keep                int // local segments
	ms, bytes           int64
	added               int // partitions of the topic
	deleting, moved     bool
	lagging             bool // deleting is from outdated metadata
	deposed             bool // and has not heard of it
	paused, unfinalized bool
	commitErr, nodesErr error
	store               *Store
	keeper              *Keeper
}

var topicID = [16]byte{1}

func newFake(s *Store) *fake {
	f := &fake{data: map[int64][]byte{}, arrived: map[int64]int64{}, ms: -1, bytes: -1, store: s}
	return f.elect()
}

// elect begins a term.
func (f *fake) elect() *fake {
	f.keeper = f.store.NewKeeper(topicID, 0, f)
	return f
}

// clone returns a copy of the partition's disks, in a cluster of its own.
func (f *fake) clone() *fake {
	c := *f
	c.local, c.data, c.arrived = slices.Clone(f.local), maps.Clone(f.data), maps.Clone(f.arrived)
	return c.elect()
}

func batchAt(offset int64, valueBytes int, o record.BuilderOptions) record.Batch {
	b := record.NewBuilder(o)
	b.Add(1000+offset, nil, make([]byte, valueBytes), nil)
	batch := b.Build(nil)
	batch.SetBaseOffset(offset)
	return batch
}

// write adds segments of batches of one record each.
func (f *fake) write(segments, batches, valueBytes int) {
	for range segments {
		var data []byte
		for i := range int64(batches) {
			data = append(data, batchAt(f.end+i, valueBytes, record.BuilderOptions{})...)
		}
		f.add(data, int64(batches))
	}
}

func (f *fake) add(data []byte, records int64) {
	next := f.end + records
	f.local = append(f.local, commitlog.SegmentInfo{Base: f.end, Next: next, Bytes: int64(len(data)),
		CRC: crc32.Checksum(data, castagnoli), MaxTimestamp: 1000 + next - 1, MaxTimestampOffset: next - 1})
	f.data[f.end], f.arrived[f.end], f.end = data, time.Now().UnixMilli(), next
}

func (f *fake) View() (View, bool) {
	v := View{Log: f.log, LocalStart: f.localStart, Segments: f, Delete: f.deleting,
		Paused: f.paused, CanReplace: !f.unfinalized,
		Topic:     Topic{Name: "readings", Partitions: 1 + f.added, Replicas: 3},
		Retention: Retention{NowMs: time.Now().UnixMilli(), Ms: f.ms, Bytes: f.bytes}}
	for i, s := range f.local {
		if s.Next > f.log.End() && !f.deleting {
			v.Uploads = append(v.Uploads, ExtentOf(s, f.arrived[s.Base]))
			v.Retention.Pending += s.Bytes
		}
		if i < len(f.local)-f.keep {
			v.TrimTo = s.Next
		}
	}
	return v, !f.moved
}

func (f *fake) Commit(_ context.Context, c Change) (err error) {
	if f.commitErr != nil {
		return f.commitErr
	}
	if f.log, err = f.log.Apply(c, Local{Start: f.localStart, Stable: f.local}); err == nil && c.Op == OpTrim {
		f.drop(c.Offset)
	}
	return err
}

func (f *fake) drop(offset int64) {
	f.localStart = max(f.localStart, offset)
	for len(f.local) > 0 && f.local[0].Next <= offset {
		delete(f.data, f.local[0].Base)
		delete(f.arrived, f.local[0].Base)
		f.local = f.local[1:]
	}
}

func (f *fake) Expire(_ context.Context, offset int64) error {
	f.log = f.log.StartingAt(offset)
	f.drop(offset)
	return nil
}

func (f *fake) CatchUp(context.Context) error {
	f.deleting = f.deleting && !f.lagging
	f.moved = f.moved || f.deposed
	return nil
}

func (f *fake) CheckNodes(context.Context) error { return f.nodesErr }
func (f *fake) Corrupt(base int64, _ error)      { f.corrupt = append(f.corrupt, base) }

func (f *fake) Read(base, position, length int64) ([]byte, error) {
	return f.data[base][position : position+length], nil
}

func (f *fake) Aborted(from, to int64) []Aborted {
	return (&trailer{Aborted: f.aborted}).abortedIn(from, to)
}

// round runs the keeper until it has nothing more to do at once.
func (f *fake) round() error {
	for {
		if more, err := f.keeper.Round(context.Background()); !more {
			return err
		}
	}
}

// pass lets time pass, in which each partition has a successful round in every minute.
func pass(t *testing.T, d time.Duration, partitions ...*fake) {
	t.Helper()
	for end := time.Now().Add(d); ; time.Sleep(time.Minute) {
		for _, f := range partitions {
			if err := f.round(); err != nil {
				t.Fatal(err)
			}
		}
		if !time.Now().Before(end) {
			return
		}
	}
}

type signal chan struct{}

func (s signal) Wake() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// await repeats a call of a reader while its download is pending.
func (f *fake) await(call func(Reader) error) error {
	woken := make(signal, 1)
	for r := f.store.Reader(topicID, 0, f.log, woken); ; <-woken {
		if err := call(r); !errors.Is(err, ErrPending) {
			return err
		}
	}
}

// read returns the base offsets of the batches of one read.
func (f *fake) read(offset, maxBytes int64) (offsets []int64, aborted []Aborted, err error) {
	var chunk *commitlog.Chunk
	err = f.await(func(r Reader) (err error) {
		chunk, aborted, err = r.Read(offset, maxBytes, f.localStart)
		return err
	})
	defer chunk.Release()
	for b := range batches(must(chunk.Bytes())) {
		offsets = append(offsets, b.BaseOffset())
	}
	return offsets, aborted, err
}

// requireAll reads every record that is only in the store.
func (f *fake) requireAll(t *testing.T) {
	t.Helper()
	for next := f.log.Start; next < f.localStart; {
		offsets, _, err := f.read(next, 1<<20)
		if err != nil || len(offsets) == 0 || offsets[0] != next {
			t.Fatalf("read from %d: %v, %v", next, offsets, err)
		}
		next += int64(len(offsets))
	}
}

// simulated runs a test with a bucket and a partition on simulated time.
func simulated(t *testing.T, test func(t *testing.T, b *bucket, f *fake)) {
	synctest.Test(t, func(t *testing.T) {
		b := newBucket(t)
		test(t, b, newFake(b.store(0)))
	})
}
