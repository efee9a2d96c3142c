package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"sluice/core/internal/leaks"
	"sluice/core/internal/testlog"
	"sluice/core/meta"
	"sluice/core/placement"
	"sluice/core/porttest"
	"sluice/core/shard"
	"sluice/core/vfs"
)

func TestMain(m *testing.M) { leaks.Main(m, patience) }

// patience bounds every wait of these tests. It is generous: the machine may be busy, and only a failure waits that long.
const patience = 2 * time.Minute

// noReplicas is a node without shards. What a cluster does with shards is tested in package replica.
type noReplicas struct{}

func (noReplicas) Run(ctx context.Context) error              { <-ctx.Done(); return nil }
func (noReplicas) Serves(meta.ShardID, uint64) (uint64, bool) { return 0, false }
func (noReplicas) Progress() <-chan struct{}                  { return nil }
func (noReplicas) Disk() any                                  { return nil }
func (noReplicas) Room() placement.Room                       { return placement.Room{} }
func (noReplicas) HasSpace(error) bool                        { return true }
func (noReplicas) UseSpare()                                  {}

// member is one node of a test cluster, over real sockets and a file system in memory.
type member struct {
	*Controller
	t    *testing.T
	o    Options
	stop func()
	done chan struct{}
	err  error
}

func options(id meta.NodeID, join ...string) Options {
	return Options{
		FS: vfs.NewMem(), DataDir: "/data", Listen: "127.0.0.1:0", Join: join, Heartbeat: heartbeat, Logger: testlog.Logger("node", id),
		Self: meta.Node{ID: id, KafkaHost: "localhost", KafkaPort: 9000 + int32(id), Rack: fmt.Sprint("rack", id)},
	}
}

// start runs a node and waits until it is ready.
func start(t *testing.T, o Options) *member { t.Helper(); return launch(t, o).awaitReady() }

func launch(t *testing.T, o Options) *member {
	t.Helper()
	if o.Listen == "127.0.0.1:0" {
		o.Listen = porttest.Address(t)
	}
	c, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	o.Listen, o.Join = c.Addr(), nil // a restart finds it where it was
	ctx, cancel := context.WithCancel(context.Background())
	m := &member{Controller: c, t: t, o: o, done: make(chan struct{})}
	go func() {
		defer close(m.done)
		m.err = errors.Join(c.Run(ctx, noReplicas{}), c.Close())
	}()
	m.stop = func() { cancel(); <-m.done }
	t.Cleanup(m.stop)
	return m
}

func (m *member) awaitReady() *member {
	m.t.Helper()
	select {
	case <-m.Ready():
	case <-m.done:
		m.t.Fatalf("node %d stopped: %v", m.Self(), m.err)
	case <-time.After(patience):
		m.t.Fatalf("node %d is not ready", m.Self())
	}
	return m
}

// eventually waits until cond holds.
func (m *member) eventually(what string, cond func() bool) {
	m.t.Helper()
	deadline := time.After(patience)
	for {
		changed := m.Changed()
		if cond() {
			return
		}
		select {
		case <-changed:
		case <-time.After(20 * time.Millisecond):
		case <-deadline:
			m.t.Fatalf("node %d: %s did not happen", m.Self(), what)
		}
	}
}

func trio(t *testing.T) []*member {
	t.Helper()
	a := start(t, options(1))
	b := start(t, options(2, a.Addr()))
	c := start(t, options(3, b.Addr()))
	a.eventually("three voters", func() bool {
		n := 0
		for _, r := range a.Metadata().Replicas() {
			if r.Voter {
				n++
			}
		}
		return n == 3
	})
	return []*member{a, b, c}
}

func leaderOf(all []*member) (leader *member) {
	all[0].eventually("a metadata leader", func() bool {
		at := slices.IndexFunc(all, func(m *member) bool { return m.lead.serving() == nil })
		if at >= 0 {
			leader = all[at]
		}
		return at >= 0
	})
	return leader
}

// TestTopicIsPlannedAfterAStandstill: a leader that has heard from nobody for a moment does not say that brokers are missing.
func TestTopicIsPlannedAfterAStandstill(t *testing.T) {
	all := trio(t)
	leader := leaderOf(all)
	for _, m := range all {
		if m != leader {
			leader.lead.setDown(m.Server(), true) // until the next ping
		}
	}
	topic := meta.NewTopic{Name: "t", Partitions: 3, ReplicationFactor: 3}
	if r := leader.CreateTopics(t.Context(), []meta.NewTopic{topic}, true); r[0].Err != nil {
		t.Fatal(r[0].Err)
	}
}

// TestRegistrationOutlivesAnEarlierSilence: the leader has waited in vain for a node's answer, and was about to say that it is gone, when it registered.
func TestRegistrationOutlivesAnEarlierSilence(t *testing.T) {
	m := start(t, options(1))
	l, gone := m.lead, meta.Node{ID: 2, Incarnation: "x"}
	asked := time.Now()
	if err := l.planning.Acquire(t.Context(), 1); err != nil { // the registration is on its way
		t.Fatal(err)
	}
	fenced := make(chan bool)
	go func() { fenced <- l.fence(t.Context(), gone, asked) }()
	l.setDown(gone.Server(), false)
	l.planning.Release(1)
	if <-fenced {
		t.Error("a node that has registered is said to be gone, as it was silent before")
	}
	if !l.fence(t.Context(), gone, time.Now()) {
		t.Error("a node that was not heard of since is not said to be gone")
	}
}

// A node that cannot finish its start, as with a stalled disk, announces itself every second. Clients that have it as
// their coordinator wait for it until it is fenced.
func TestAnnouncementRegistersOnlyANewAddress(t *testing.T) {
	a := start(t, options(1))
	b := start(t, options(2, a.Addr()))
	b.stop()
	fenced := func() bool { n, _ := a.Image().Node(2); return n.Fenced }
	a.eventually("the fence", fenced)
	q := b.registration()
	if _, err := a.acceptMove(t.Context(), 2, q); err != nil || !fenced() {
		t.Fatalf("after an announcement from the known address: fenced %t, error %v", fenced(), err)
	}
	q.Node.Addr = porttest.Address(t)
	_, err := a.acceptMove(t.Context(), 2, q)
	if n, _ := a.Image().Node(2); err != nil || n.Addr != q.Node.Addr {
		t.Fatalf("after an announcement from %s: address %s, error %v", q.Node.Addr, n.Addr, err)
	}
}

// TestFencedNodeLeads: a node that the leader before has missed is there when it leads itself.
func TestFencedNodeLeads(t *testing.T) {
	m := start(t, options(1))
	if _, err := m.Submit(t.Context(), &meta.FenceNode{Server: m.Server(), Fenced: true}); err != nil {
		t.Fatal(err)
	}
	m.eventually("the leader to be there again", func() bool { n, ok := m.Image().Node(1); return ok && !n.Fenced })
}

func TestOtherClusterIsRefused(t *testing.T) {
	a, b := start(t, options(1)), start(t, options(2))
	if a.ClusterID() == b.ClusterID() {
		t.Fatal("two clusters have one id")
	}
	// Node 1 is told that node 2, of another cluster, is its peer.
	if err := a.id.change(func(f *identityJSON) { f.Peers = []address{{ID: 2, Addr: b.Addr()}} }); err != nil {
		t.Fatal(err)
	}
	err := a.peers.Call(context.Background(), 2, "ping", nil, nil)
	if !errors.Is(err, shard.ErrRefused) {
		t.Fatal(err)
	}
}
