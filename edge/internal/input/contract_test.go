package input_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/record"
	"sluice/core/vfs"
	"sluice/edge"
	"sluice/edge/buffer"
)

// peer is what an input connects to. It has the points "a" and "b".
type peer interface {
	address() string
	// set gives both points a value.
	set(n int)
}

// member describes an input to the contract test.
type member struct {
	start     func(t *testing.T) peer
	configure func(c *edge.Config, address, list string)
	list      func(points ...string) string // the point list; nil if the input has none
	online    string                        // the metric that is 1 while the peer responds
	polls     bool                          // it stores a value repeatedly, and misses those between two polls
}

func TestContract(t *testing.T) {
	cases := map[string]func(*rig){
		"full buffer": fullBuffer, "dead peer": deadPeer, "restart": restart, "reload": reload,
	}
	for name, m := range members {
		for what, run := range cases {
			t.Run(name+"/"+what, func(t *testing.T) {
				t.Parallel()
				r := newRig(t, m)
				r.deliver("a", 1)
				run(r)
			})
		}
	}
}

// Nothing is stored in a full buffer. Afterwards the values arrive, or a gap record stands for them.
func fullBuffer(r *rig) {
	r.fs.SetFree(1000)
	r.await("the buffer is full", r.gateway.Buffer().Full)
	r.peer.set(2)
	if r.polls {
		r.await("a poll is skipped", func() bool { return !strings.HasSuffix(r.metric("_skipped_polls_total"), " 0") })
	}
	r.fs.SetFree(1 << 30)
	r.awaitValue("a", 2)
	r.deliver("a", 3)
	r.expect(1, 2, 3)
	if _, gaps := r.stored("a"); r.polls != (gaps > 0) {
		r.t.Errorf("%d gap records", gaps)
	}
}

func deadPeer(r *rig) {
	r.await("the peer is online", func() bool { return strings.HasSuffix(r.metric(r.online), " 1") })
	r.link.cut(true)
	r.await("the peer is offline", func() bool { return strings.HasSuffix(r.metric(r.online), " 0") })
	r.peer.set(2)
	r.link.cut(false)
	r.awaitValue("a", 2)
	r.await("the peer is online", func() bool { return strings.HasSuffix(r.metric(r.online), " 1") })
	r.expect(1, 2)
	if alarms := r.gateway.InputAlarms(); len(alarms) > 0 {
		r.t.Errorf("alarms remain: %q", alarms)
	}
}

// The power fails, so the peer gets no goodbye.
func restart(r *rig) {
	r.link.cut(true)
	disk := r.disk.CrashClone(func() bool { return false })
	r.stop()
	r.peer.set(2)
	r.link.cut(false)
	r.open(disk)
	r.awaitValue("a", 2)
	r.deliver("a", 3)
	r.expect(1, 2, 3)
}

// An invalid list changes nothing and prevents no start, and a valid one adds a point without disturbing the other.
func reload(r *rig) {
	if r.list != nil {
		r.writeList("no such column\n\"")
		if err := r.gateway.ReloadPointLists(); err == nil || !strings.Contains(err.Error(), r.file) {
			r.t.Errorf("an invalid list gives the error %v", err)
		}
	}
	r.deliver("a", 2)
	if r.list != nil {
		r.stop()
		r.open(r.disk.CrashClone(func() bool { return true }))
		if alarms := r.gateway.InputAlarms(); len(alarms) != 1 || !strings.Contains(alarms[0], r.file) {
			r.t.Errorf("a start with an invalid list gives the alarms %q", alarms)
		}
		r.writeList(r.list("a", "b"))
	}
	must(r.t, r.gateway.ReloadPointLists())
	r.deliver("b", 3)
	r.awaitValue("a", 3)
	r.expect(1, 2, 3)
}

// rig is a gateway with one input, and the peer behind a link that can be cut.
type rig struct {
	member
	t       *testing.T
	peer    peer
	link    *link
	file    string
	config  edge.Config
	disk    *vfs.Mem
	fs      *vfs.Fault
	gateway *edge.Gateway
	stop    func()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newRig(t *testing.T, m member) *rig {
	r := &rig{member: m, t: t, peer: m.start(t), file: filepath.Join(t.TempDir(), "points.csv"), config: newConfig(t)}
	if r.link = newLink(t, r.peer.address()); m.list != nil {
		r.writeList(m.list("a"))
	}
	m.configure(&r.config, r.link.Addr().String(), r.file)
	r.open(vfs.NewMem())
	r.await("the input receives values", func() bool { // it may be online before it has subscribed
		r.peer.set(0)
		values, _ := r.stored("a")
		return len(values) > 0
	})
	return r
}

func (r *rig) writeList(content string) { must(r.t, os.WriteFile(r.file, []byte(content), 0o600)) }

func newConfig(t *testing.T) edge.Config {
	c := edge.Default()
	c.DataDir, c.Buffer.ReserveBytes = t.TempDir(), 1<<20
	c.MQTT.Listen, c.MQTT.WebSocket.Listen, c.HTTP.Listen = "127.0.0.1:0", "", "127.0.0.1:0"
	return c
}

func (r *rig) open(disk *vfs.Mem) {
	r.disk, r.fs = disk, vfs.NewFault(disk)
	r.fs.SetFree(1 << 30)
	r.gateway, r.stop = startGateway(r.t, r.fs, r.config)
}

func startGateway(t *testing.T, fs vfs.FS, c edge.Config) (g *edge.Gateway, stop func()) {
	g, err := edge.Open(c, edge.Options{FS: fs, Name: "test", Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
	must(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- g.Run(ctx) }()
	<-g.Ready()
	stop = sync.OnceFunc(func() {
		cancel()
		must(t, <-done)
	})
	t.Cleanup(stop)
	return g, stop
}

func (r *rig) await(what string, ok func() bool) {
	r.t.Helper()
	tick, late := time.Tick(20*time.Millisecond), time.After(time.Minute)
	for !ok() {
		select {
		case <-tick:
		case <-late:
			r.t.Fatal("timed out waiting until", what)
		}
	}
}

// metric returns the first sample whose name ends with suffix.
func (r *rig) metric(suffix string) string {
	response, err := http.Get("http://" + r.gateway.HTTPAddr() + "/metrics")
	must(r.t, err)
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	must(r.t, err)
	for line := range strings.Lines(string(body)) {
		if strings.Contains(line, suffix+"{") {
			return strings.TrimSpace(line)
		}
	}
	r.t.Fatalf("there is no metric %s", suffix)
	return ""
}

func (r *rig) deliver(point string, n int) {
	r.t.Helper()
	r.peer.set(n)
	r.awaitValue(point, n)
}

func (r *rig) awaitValue(point string, n int) {
	r.t.Helper()
	r.await(fmt.Sprintf("%s = %d is stored", point, n), func() bool {
		values, _ := r.stored(point)
		return slices.Contains(values, n)
	})
}

// expect checks the values of point "a" after its initial 0.
func (r *rig) expect(want ...int) {
	r.t.Helper()
	got, _ := r.stored("a")
	if got = slices.DeleteFunc(got, func(n int) bool { return n == 0 }); r.polls {
		got = slices.Compact(got)
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("stored %v, want %v", got, want)
	}
}

// stored returns the values of a point as the bridge decodes them, and the number of gap records.
func (r *rig) stored(point string) (values []int, gaps int) {
	b := r.gateway.Buffer()
	for offset, end := b.Log().Start(), b.Synced(); offset < end; {
		chunk, err := b.Log().Read(offset, 1<<20, end)
		must(r.t, err)
		data, err := chunk.Bytes()
		must(r.t, err)
		for len(data) > 0 {
			var batch record.Batch
			batch, data, err = record.Next(data)
			must(r.t, err)
			must(r.t, batch.Each(func(one record.Record) error {
				m := payload.Message{Key: one.Key, Value: one.Value, Headers: one.Headers, Time: time.Now().UnixMilli()}
				var result decode.Result
				if m.Header(buffer.HeaderGap) != nil {
					gaps++
				} else if m.Header(buffer.HeaderTo) != nil {
					decode.Default().Decode(&m, &result)
				}
				for _, reading := range result.Readings {
					if f, _ := reading.Value.Float(); reading.Measure == point {
						values = append(values, int(f))
					}
				}
				return nil
			}))
		}
		offset = chunk.Next()
		chunk.Release()
	}
	return values, gaps
}

// link forwards TCP connections unless it is cut.
type link struct {
	net.Listener
	mu    sync.Mutex
	down  bool
	conns []net.Conn
}

func newLink(t *testing.T, target string) *link {
	l := &link{}
	l.Listener = serve(t, func(near net.Conn) {
		far, err := net.Dial("tcp", target)
		if err != nil {
			return
		}
		defer func() { _ = far.Close() }()
		l.mu.Lock()
		down := l.down
		l.conns = append(l.conns, near, far)
		l.mu.Unlock()
		if !down {
			go func() { _, _ = io.Copy(near, far) }()
			_, _ = io.Copy(far, near)
		}
	})
	return l
}

func (l *link) cut(down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.conns {
		_ = c.Close()
	}
	l.down, l.conns = down, nil
}

func serve(t *testing.T, handle func(net.Conn)) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				handle(conn)
				_ = conn.Close()
			}()
		}
	}()
	return l
}
