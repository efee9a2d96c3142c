package update

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttputil"

	"sluice/core/artifact"
	"sluice/core/devicemsg"
	"sluice/core/vfs"
	"sluice/edge/command"
)

var (
	key     = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	discard = slog.New(slog.DiscardHandler)
)

const imageBytes = 2*artifact.ChunkBytes + 100

// world is what outlives a gateway: the core, its link, and how each program behaves.
type world struct {
	mu        sync.Mutex
	manifests map[string]artifact.Manifest
	contents  map[string][]byte
	faults    map[string]string // by version
	records   []devicemsg.Record
	statuses  []devicemsg.Status
	requests  int
	chunks    int
	flaky     bool // the link fails after each chunk
	pause     string
	rate      int64
	oldFormat bool
	senders   []sender // each sends every second, unless it is the running version's fault
}

func newWorld() *world {
	return &world{manifests: map[string]artifact.Manifest{}, contents: map[string][]byte{}, faults: map[string]string{}}
}

func (w *world) with(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func (w *world) clone() *world {
	w.mu.Lock()
	defer w.mu.Unlock()
	return &world{
		manifests: w.manifests, contents: w.contents, faults: w.faults, chunks: w.chunks, senders: w.senders,
		records: slices.Clone(w.records), statuses: slices.Clone(w.statuses),
	}
}

// upload stores name@version, which is a program if the name is "edge". change may be nil.
func (w *world) upload(name, version string, change func(*artifact.Manifest)) []byte {
	content := make([]byte, imageBytes)
	_, _ = rand.NewChaCha8(sha256.Sum256([]byte(name + version))).Read(content)
	m := artifact.Manifest{
		Name: name, Version: version, Kind: artifact.Firmware, File: "image.bin", Size: imageBytes,
		SHA256: fmt.Sprintf("%x", sha256.Sum256(content)),
	}
	if name == "edge" {
		m.Kind, m.Hardware = artifact.Program, platform
	}
	if m = m.Signed(key); change != nil {
		change(&m)
	}
	w.with(func() { w.manifests[m.Ref()], w.contents[m.Ref()] = m, content })
	return content
}

func (w *world) FindArtifact(_ context.Context, ref string) (artifact.Manifest, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.requests++
	m, ok := w.manifests[ref]
	if !ok {
		return m, artifact.ErrNotFound
	}
	return m, nil
}

func (w *world) ReadArtifact(_ context.Context, m artifact.Manifest, first int64, take func([]byte) error) error {
	var rest []byte
	var flaky bool
	w.with(func() { rest, flaky = w.contents[m.Ref()][first*artifact.ChunkBytes:], w.flaky })
	for chunk := range slices.Chunk(rest, artifact.ChunkBytes) {
		w.with(func() { w.chunks++ })
		if err := take(chunk); err != nil {
			return err
		}
		if flaky {
			return errors.New("connection reset")
		}
	}
	return nil
}

// send writes an install whose id is also the name of its device.
func (w *world) send(id, ref, profile, target string) {
	install := devicemsg.Install{Artifact: ref, Profile: profile, Target: target}
	install.Check = strings.HasPrefix(id, "check")
	c := devicemsg.Command{ID: id, Device: id, Install: &install}
	if profile == devicemsg.ProfileGateway {
		c.Device = devicemsg.GatewayDevice
	}
	value, err := c.Encode()
	if err != nil {
		panic(err)
	}
	w.with(func() {
		w.records = append(w.records, devicemsg.Record{Offset: int64(len(w.records)), Appended: time.Now(), Value: value})
	})
}

func (w *world) status(id string) devicemsg.Status {
	var p devicemsg.Progress
	for _, s := range w.clone().statuses {
		if s.ID == id {
			p.Add(s)
		}
	}
	return p.Status
}

// gateway is a launcher whose programs are goroutines.
type gateway struct {
	*world
	t    *testing.T
	fs   vfs.FS
	stop func()

	// Of the running program; guarded by world.mu.
	version string
	queue   *command.Queue
	updater *Updater
}

func testConfig() Config {
	der, _ := x509.MarshalPKIXPublicKey(key.Public())
	c, keys := Default(), []string{base64.StdEncoding.EncodeToString(der)}
	c.FirmwareKeys, c.ProgramKeys, c.Listen, c.CacheBytes = keys, keys, "gateway:8081", 2*imageBytes
	c.MinUptime, c.ConfirmWithin = 10*time.Second, 30*time.Second
	return c
}

func (w *world) boot(t *testing.T, fs vfs.FS, packaged string) *gateway {
	g := &gateway{world: w, t: t, fs: fs}
	l := Launcher{FS: fs, DataDir: "data", Config: testConfig(), Version: packaged, Logger: discard}
	l.Start = func(ctx context.Context, file string) error {
		for _, m := range w.manifests {
			if m.SHA256 == filepath.Base(file) {
				return g.run(ctx, m.Version, m.SHA256)
			}
		}
		return g.run(ctx, packaged, "")
	}
	g.must(fs.MkdirAll("data"))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- l.Run(ctx) }()
	g.stop = sync.OnceFunc(func() { cancel(); g.must(<-done) })
	t.Cleanup(g.stop)
	synctest.Wait()
	return g
}

func (g *gateway) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

func (g *gateway) run(ctx context.Context, version, hash string) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	fault := g.faults[version]
	switch fault {
	case "does not start":
		return errors.New("exec format error")
	case "exits":
		return nil
	case "hangs":
		<-ctx.Done()
		return nil
	case "crashes":
		time.AfterFunc(5*time.Second, func() { end(errors.New("exit status 2")) })
	case "is mislabelled":
		version = "0.1"
	}
	clock := &devicemsg.Clock{}
	q, err := command.Open(command.Default(),
		command.Options{FS: g.fs, File: "data/commands", Clock: clock, Logger: discard})
	if err != nil {
		return err
	}
	u, err := Open(testConfig(), Options{
		FS: g.fs, DataDir: "data", Queue: q, Logger: discard, FreeBytesMin: 1 << 20,
		Listen: func(string) (net.Listener, error) { return fasthttputil.NewInmemoryListener(), nil },
		Login:  func(_ context.Context, name, _, _ string) (string, error) { return name, nil },
	})
	if err != nil {
		return err
	}
	u.Use(Host{
		Source: g.world, Version: version, Program: hash,
		Restart:    func() { time.AfterFunc(3*time.Second, func() { end(ErrRestart) }) }, // other parts stop first
		Forwarding: func() bool { return fault != "is offline" }, FormatFinal: func() bool { return !g.oldFormat },
		Uplink: func() (pause string, rate int64) { g.with(func() { pause, rate = g.pause, g.rate }); return },
	})
	g.with(func() { g.version, g.queue, g.updater = version, q, u })
	var parts sync.WaitGroup
	parts.Go(func() { q.Run(ctx) })
	parts.Go(func() { u.Run(ctx) })
	for tick := time.Tick(time.Second); ctx.Err() == nil; {
		if fault != "is offline" {
			clock.Observe(time.Now(), time.Now())
			g.exchange(ctx, q)
		}
		for _, s := range g.clone().senders {
			if fault != s.input && fault != s.topic {
				u.Accepted(s.input, s.topic)
			}
		}
		select {
		case <-tick:
		case <-ctx.Done():
		}
	}
	if parts.Wait(); errors.Is(context.Cause(ctx), context.Canceled) {
		return nil
	}
	return context.Cause(ctx)
}

// exchange does the downlink's work.
func (g *gateway) exchange(ctx context.Context, q *command.Queue) {
	records := g.clone().records
	if q.Accept(ctx, records[q.Position().Next:], int64(len(records)), false) == nil {
		if claim, err := q.Claim(ctx); err == nil {
			q.Claimed(claim)
		}
	}
	statuses, token, _ := q.Reports(1 << 30)
	g.with(func() { g.statuses = append(g.statuses, statuses...) })
	q.Reported(token)
}

// after lets simulated time pass.
func after(d time.Duration) { time.Sleep(d); synctest.Wait() }

func (g *gateway) request(method, url, byteRange, body string) *fasthttp.Response {
	var r fasthttp.RequestCtx
	var req fasthttp.Request
	req.Header.SetMethod(method)
	req.Header.Set("Range", byteRange)
	req.SetRequestURI(url)
	req.SetBodyString(body)
	r.Init(&req, nil, nil)
	g.updater.handle(g.t.Context(), &r)
	return &r.Response
}

// fakeDevice records the messages that it receives.
type fakeDevice struct {
	mu  sync.Mutex
	got []devicemsg.Command
}

func (g *gateway) connect(name string) *fakeDevice {
	d := &fakeDevice{}
	g.queue.Attach(name, name, d)
	return d
}

func (d *fakeDevice) Ready(*devicemsg.Command) command.Readiness { return command.Acknowledged }

func (d *fakeDevice) Send(_ context.Context, c *devicemsg.Command, _ command.Readiness, _ time.Duration) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.got = append(d.got, *c)
	return nil
}

func (d *fakeDevice) last() (c devicemsg.Command) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.got) > 0 {
		c = d.got[len(d.got)-1]
	}
	return c
}
