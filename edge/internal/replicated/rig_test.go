package replicated

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/systopic"
	"sluice/core/topiclog"
	"sluice/core/vfs"
	"sluice/internal/testkit"
)

const dataDir = "data"

var testTopic = systopic.StateOf("test")

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// rig is a cluster in a synctest bubble.
type rig struct {
	t       *testing.T
	network *kfake.VirtualNetwork
	cluster *testkit.Cluster
	client  *kgo.Client
}

func newRig(t *testing.T, nodes int) *rig {
	r := &rig{t: t, network: new(kfake.VirtualNetwork)}
	r.cluster = testkit.NewVirtualCluster(t, r.network, kfake.Ports([]int{9092, 9093, 9094}[:nodes]...))
	r.client = r.newClient(new(atomic.Bool))
	return r
}

// newClient returns a client whose writes fail while cut is set.
func (r *rig) newClient(cut *atomic.Bool) *kgo.Client {
	return r.cluster.Client(kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := r.network.DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return cuttable{conn, cut}, nil
	}))
}

type cuttable struct {
	net.Conn
	cut *atomic.Bool
}

func (c cuttable) Write(p []byte) (int, error) {
	if c.cut.Load() {
		return 0, errors.New("the link is cut")
	}
	return c.Conn.Write(p)
}

// bounds returns the first offset of the topic and the one after its last.
func (r *rig) bounds() (start, end int64) {
	log := must(topiclog.Describe(r.t.Context(), r.client, testTopic))[0]
	start, _, err := log.Offset(r.t.Context(), -2)
	check(err)
	end, _, err = log.Offset(r.t.Context(), -1)
	check(err)
	return start, end
}

// host is a server with an empty disk, which becomes active once.
type host struct {
	*Server
	disk    *vfs.Mem
	cut     atomic.Bool
	elected chan Term
	stop    context.CancelFunc // makes it hand over
	done    chan struct{}
	err     error           // valid after done
	log     strings.Builder // likewise
}

func (r *rig) start(name string) *host {
	ctx, stop := context.WithCancel(context.Background())
	h := &host{disk: vfs.NewMem(), elected: make(chan Term, 1), stop: stop, done: make(chan struct{})}
	h.Server = must(Open(Options{
		FS: h.disk, DataDir: dataDir, Client: r.newClient(&h.cut), Topic: testTopic, Server: name,
		IsLocal:       func(name string) bool { return strings.HasPrefix(name, "secret") },
		SnapshotBytes: 64 << 10, Logger: slog.New(slog.NewTextHandler(&h.log, nil)),
	}))
	go func() {
		defer close(h.done)
		h.err = h.Await(ctx)
		if h.err != nil {
			return
		}
		h.err = h.Lead(func(term Term) error {
			h.elected <- term
			select {
			case <-ctx.Done():
			case <-term.Lost.Done():
			}
			return nil
		})
	}()
	r.t.Cleanup(h.end)
	return h
}

// await returns the server's term.
func (h *host) await() Term {
	select {
	case term := <-h.elected:
		return term
	case <-time.After(time.Minute):
		panic(fmt.Sprintf("not elected: %+v", h.Status()))
	}
}

func (h *host) end() {
	h.stop()
	<-h.done
}

// contents returns the files below a directory by name. A directory has an entry that ends in a slash.
func contents(fs vfs.FS, dir string) map[string]string {
	all := map[string]string{}
	for _, base := range must(fs.List(dir)) {
		name := filepath.Join(dir, base)
		if !must(fs.Stat(name)).IsDir() {
			all[base] = string(must(vfs.ReadFile(fs, name)))
			continue
		}
		all[base+"/"] = ""
		for below, data := range contents(fs, name) {
			all[base+"/"+below] = data
		}
	}
	return all
}
