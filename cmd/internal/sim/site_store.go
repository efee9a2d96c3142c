package sim

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"sluice/cmd/internal/sim/simnet"
	"sluice/core/objstore"
	"sluice/core/vfs"
)

const bucketName, bucketPort = "history", 9000

// bucket is an S3 store on the simulated network. Faults add to its counters, so that they can overlap.
type bucket struct {
	w       *world
	host    *simnet.Host
	objects *s3mem.Backend
	s3      http.Handler

	hung, failing, silent, late, lying int
	delayed                            map[string]bool // the objects whose writes were applied late
	// While split is above zero, the first node that starts gets a copy of the bucket, under the name duplicateUser.
	split, duplicates int
	duplicate         http.Handler
	duplicateUser     string
	// watch sees each request before it is served.
	watch func(*http.Request)
}

func (w *world) newBucket() *bucket {
	b := &bucket{w: w, host: w.host("bucket"), objects: s3mem.New(), delayed: map[string]bool{}}
	check(b.objects.CreateBucket(bucketName))
	b.s3 = gofakes3.New(b.objects).Server()
	listener := must(b.host.Listen(address(b.host, bucketPort)))
	go func() { check(http.Serve(listener, b)) }()
	return b
}

// open returns a client for the process of a machine, which must be the caller's.
func (b *bucket) open(m *machine) *objstore.Store {
	enter(nil) // so that no other process runs before objstore has copied the transport
	defer enter(&m.process.goroutines)
	if b.split == 0 || b.duplicate != nil || len(b.w.nodes) < 2 { // a single node cannot notice
		return b.client(m.host, m.name)
	}
	objects := s3mem.New()
	check(objects.CreateBucket(bucketName))
	for _, name := range b.list() {
		data := must(b.read(name))
		must(objects.PutObject(bucketName, name, map[string]string{}, bytes.NewReader(data), int64(len(data)), nil))
	}
	b.duplicates++
	b.duplicate, b.duplicateUser = gofakes3.New(objects).Server(), fmt.Sprint("duplicate", b.duplicates)
	b.w.count("nodes started with a copy of the store")
	b.w.logf("bucket: %s gets a copy", m.name)
	return b.client(m.host, b.duplicateUser)
}

// reader returns a client for a check.
func (b *bucket) reader() *objstore.Store {
	return b.client(b.w.host("reader of the bucket"), "reader")
}

func (b *bucket) client(from *simnet.Host, user string) *objstore.Store {
	http.DefaultTransport = &http.Transport{DialContext: dialer(from, 30*time.Second)}
	env := map[string]string{
		"AWS_ENDPOINT_URL": "http://" + address(b.host, bucketPort), "AWS_ACCESS_KEY_ID": user,
		"AWS_SECRET_ACCESS_KEY": "secret",
	}
	return must(objstore.Open(nil, "s3://"+bucketName, func(name string) string { return env[name] }))
}

func (b *bucket) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	if b.duplicate != nil && strings.Contains(r.Header.Get("Authorization"), "="+b.duplicateUser+"/") {
		b.duplicate.ServeHTTP(out, r)
		return
	}
	if b.watch != nil {
		b.watch(r)
	}
	for b.hung > 0 {
		time.Sleep(100 * time.Millisecond)
	}
	serve := func(out http.ResponseWriter) {
		b.s3.ServeHTTP(out, r)
		if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, "/pointer.json") {
			b.w.logf("bucket: %s swaps the pointer", r.RemoteAddr)
		}
	}
	name := strings.TrimPrefix(r.URL.Path, "/"+bucketName+"/")
	switch write := r.Method == http.MethodPut || r.Method == http.MethodDelete; {
	case b.failing > 0 && b.w.chance(0.5):
		http.Error(out, "", http.StatusServiceUnavailable)
	case b.silent > 0 && write && b.w.chance(0.5):
		b.w.count("store responses lost")
		serve(httptest.NewRecorder())
		panic(http.ErrAbortHandler)
	case b.late > 0 && write && b.w.chance(0.5):
		b.w.count("store writes applied late")
		b.delayed[name] = true
		time.AfterFunc(b.w.scaled(100*time.Millisecond, 20*time.Second), func() { serve(httptest.NewRecorder()) })
		panic(http.ErrAbortHandler)
	case b.lying > 0 && r.Method == http.MethodPut && strings.HasPrefix(name, "segments/") && b.w.chance(0.5):
		b.w.count("store confirmed a corrupt or lost upload")
		serve(out) // the response is sent after this function has returned
		if stored, err := b.read(name); err == nil {
			stored[b.w.rand.IntN(len(stored))] ^= 1
			b.replace(name, pick(b.w, stored, stored, nil))
		}
	default:
		serve(out)
	}
}

// files is direct access to the history's location. Names are relative to it.
type files interface {
	list() []string
	read(name string) ([]byte, error)
	// replace removes the file if data is nil.
	replace(name string, data []byte)
}

func (s *site) location() files {
	if s.bucket != nil {
		return s.bucket
	}
	return directory{s.bridges[0].disk, s.bridges[0].dir + "/history/"}
}

func (b *bucket) list() (names []string) {
	for _, o := range must(b.objects.ListBucket(bucketName, nil, gofakes3.ListBucketPage{})).Contents {
		names = append(names, o.Key)
	}
	return names
}

func (b *bucket) read(name string) ([]byte, error) {
	o, err := b.objects.GetObject(bucketName, name, nil)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(o.Contents)
}

func (b *bucket) replace(name string, data []byte) {
	if data == nil {
		must(b.objects.DeleteObject(bucketName, name))
		return
	}
	must(b.objects.PutObject(bucketName, name, map[string]string{}, bytes.NewReader(data), int64(len(data)), nil))
}

type directory struct {
	disk *disk
	root string
}

func (d directory) list() (names []string) {
	for _, name := range d.disk.files(d.root) {
		names = append(names, strings.TrimPrefix(name, d.root))
	}
	return names
}

func (d directory) read(name string) ([]byte, error) { return vfs.ReadFile(d.disk.mem, d.root+name) }

func (d directory) replace(name string, data []byte) {
	if data == nil {
		check(d.disk.mem.Remove(d.root + name))
		return
	}
	f := must(d.disk.mem.Open(d.root + name))
	check(f.Truncate(int64(len(data))))
	must(f.WriteAt(data, 0))
	check(errors.Join(f.Sync(), f.Close()))
}

// committed is a part of the state in the history's pointer; see bridge/internal/archive/FORMAT.md.
type committed struct {
	Positions map[string]struct{ Next int64 } // by TOPIC/PARTITION
	Missing   []struct {
		Table    string
		From, To int64
	}
}

func (s *site) committed(pointer string) (c committed, err error) {
	var file struct{ Pointer struct{ State []byte } }
	data, err := s.location().read(pointer)
	if err == nil {
		err = json.Unmarshal(data, &file)
	}
	if err == nil {
		err = json.Unmarshal(file.Pointer.State, &c)
	}
	return c, err
}
