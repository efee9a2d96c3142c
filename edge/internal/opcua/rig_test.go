package opcua

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/gopcua/opcua/ua"

	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/record"
	"sluice/core/vfs"
	"sluice/edge/buffer"
	"sluice/edge/command"
	"sluice/edge/ingest"
	"sluice/edge/internal/opcua/opcuatest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	tick, late := time.Tick(10*time.Millisecond), time.After(time.Minute)
	for !ok() {
		select {
		case <-tick:
		case <-late:
			t.Fatal("timed out waiting until", what)
		}
	}
}

// rig is a client with a buffer and a journal, and a server whose variable "a" begins at 0.
type rig struct {
	t       *testing.T
	server  *opcuatest.Server
	config  Server
	linger  time.Duration
	disk    *vfs.Mem
	client  *Client
	buffer  *buffer.Buffer
	journal *ingest.Journal
	handler command.Handler
	stop    func()
	present atomic.Bool
}

func newRig(t *testing.T, list string) *rig {
	t.Parallel()
	r := &rig{t: t, server: opcuatest.Start(t)}
	r.config = Server{Name: "plc", URL: "opc.tcp://" + r.server.Address(), Security: securityNone, Timeout: time.Minute}
	r.prepare(list)
	r.set(0)
	return r
}

// prepare writes the point list, and creates the disk.
func (r *rig) prepare(list string) {
	r.config.Points, r.disk = filepath.Join(r.t.TempDir(), "points.csv"), vfs.NewMem()
	must(r.t, os.WriteFile(r.config.Points, []byte(list), 0o600))
	must(r.t, r.disk.MkdirAll("/buffer"))
	must(r.t, r.disk.SyncDir("/"))
}

const onePoint = "name,node\na,nsu=urn:test;s=a"

func (r *rig) start() {
	r.open()
	r.run()
}

func (r *rig) open() {
	t, logger := r.t, slog.New(slog.NewTextHandler(r.t.Output(), nil))
	must(t, Validate([]Server{r.config}))
	router, err := ingest.NewRouter(nil)
	must(t, err)
	r.buffer, err = buffer.Open(buffer.Options{FS: r.disk, Dir: "/buffer", Linger: r.linger})
	must(t, err)
	r.journal, err = ingest.OpenJournal(r.disk, "/position", r.buffer, logger)
	must(t, err)
	r.client, err = Open([]Server{r.config}, Options{
		FS: r.disk, Door: ingest.NewDoor(router, r.buffer), Journal: r.journal, Logger: logger,
		Handle:   func(_ string, h command.Handler) { r.handler = h },
		Presence: func(_ string, online bool, _ string) { r.present.Store(online) },
	})
	must(t, err)
	must(t, r.journal.Replay())
}

func (r *rig) run() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	b, c := r.buffer, r.client
	running.Go(func() { _ = b.Run(ctx) })
	running.Go(func() { c.Run(ctx) })
	r.stop = func() { cancel(); running.Wait() }
	r.t.Cleanup(r.stop)
}

// running starts the client, and waits for the first value.
func (r *rig) running() {
	r.start()
	r.awaitValues("a", "0")
}

// crash stops the client, and keeps only what is synced.
func (r *rig) crash() {
	r.stop()
	r.disk = r.disk.CrashClone(func() bool { return false })
}

func (r *rig) set(numbers ...int32) {
	var values []any
	for _, n := range numbers {
		values = append(values, n)
	}
	r.server.Set("a", values...)
}

func (r *rig) status() Status { return r.client.Status().([]Status)[0] }

// loseResponse sets values, and closes the connection instead of sending their message. meanwhile runs before that.
func (r *rig) loseResponse(meanwhile func(), values ...int32) {
	lost := make(chan struct{})
	r.server.SetFaults(opcuatest.Faults{Intercept: func(_ ua.Request, response ua.Response) ua.Response {
		if p, ok := response.(*ua.PublishResponse); !ok || len(p.NotificationMessage.NotificationData) == 0 {
			return response
		}
		r.server.SetFaults(opcuatest.Faults{})
		meanwhile()
		close(lost)
		return nil
	}})
	r.set(values...)
	<-lost
}

// stored returns the synced readings as the bridge decodes them, and the gap records.
func (r *rig) stored() (readings []payload.Reading, gaps []buffer.Gap) {
	b := r.buffer
	for offset, end := int64(0), b.Synced(); offset < end; {
		chunk, err := b.Log().Read(offset, 1<<20, end)
		must(r.t, err)
		data, err := chunk.Bytes()
		must(r.t, err)
		for len(data) > 0 {
			var batch record.Batch
			batch, data, err = record.Next(data)
			must(r.t, err)
			must(r.t, batch.Each(func(one record.Record) error {
				m := payload.Message{Key: one.Key, Value: one.Value, Headers: one.Headers}
				if m.Header(buffer.HeaderGap) != nil {
					var v struct{ Gap buffer.Gap }
					err := json.Unmarshal(one.Value, &v)
					gaps = append(gaps, v.Gap)
					return err
				}
				if m.Header(buffer.HeaderTo) != nil {
					var result decode.Result
					decode.Default().Decode(&m, &result)
					readings = append(append(readings, result.Readings...), result.Faults...)
				}
				return nil
			}))
		}
		offset = chunk.Next()
		chunk.Release()
	}
	return readings, gaps
}

func (r *rig) readings(measure string) []payload.Reading {
	all, _ := r.stored()
	return slices.DeleteFunc(all, func(one payload.Reading) bool { return one.Measure != measure })
}

func (r *rig) values(measure string) (values []string) {
	for _, one := range r.readings(measure) {
		values = append(values, strings.TrimSpace(one.Value.String()+" "+one.Quality))
	}
	return values
}

// awaitValues waits for the last value, and then compares all.
func (r *rig) awaitValues(measure string, want ...string) {
	r.t.Helper()
	await(r.t, measure+" is "+want[len(want)-1], func() bool {
		return slices.Contains(r.values(measure), want[len(want)-1])
	})
	equal(r.t, r.values(measure), want)
}

// expectGap requires one gap record, which covers a time. Without a cause, it requires none.
func (r *rig) expectGap(cause string, covered time.Time) {
	r.t.Helper()
	var gaps []buffer.Gap
	await(r.t, "there is a gap record", func() bool { _, gaps = r.stored(); return cause == "" || len(gaps) > 0 })
	ms := covered.UnixMilli()
	if cause == "" && len(gaps) == 0 ||
		len(gaps) == 1 && gaps[0].Cause == cause && gaps[0].FirstTimeMs <= ms && ms <= gaps[0].LastTimeMs {
		return
	}
	r.t.Errorf("gap records: %+v; want the cause %q at %d", gaps, cause, ms)
}
