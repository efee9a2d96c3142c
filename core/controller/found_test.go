package controller

import (
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/core/meta"
	"sluice/core/porttest"
	"sluice/core/vfs"
)

// ends waits until a node has ended by itself, and returns why.
func (m *member) ends() error {
	m.t.Helper()
	select {
	case <-m.done:
	case <-time.After(patience):
		m.t.Fatalf("node %d goes on", m.Self())
	}
	return m.err
}

// emptied is how a node is started whose disk is not mounted: as it was started first.
func emptied(m *member) Options {
	o := m.o
	o.FS = vfs.NewMem()
	return o
}

func TestEmptyDirectoryOfAMemberBeginsNoCluster(t *testing.T) {
	all := trio(t)
	all[0].stop()
	o := emptied(all[0])
	o.FoundAfter = patience
	if err := launch(t, o).ends(); !errors.Is(err, ErrClaimed) || !strings.Contains(err.Error(), all[1].ClusterID()) {
		t.Fatal(err)
	}
}

func TestClusterBegunByMistakeGivesWay(t *testing.T) {
	all := trio(t)
	all[0].stop()
	o := emptied(all[0])
	for range 2 { // a supervisor starts it again
		if err := launch(t, o).ends(); !errors.Is(err, ErrClaimed) {
			t.Fatal(err)
		}
	}
	all[0].o.Join = nil
	start(t, all[0].o) // with the right directory
}

// A directory that was called once begins no cluster when the callers are down, whether or not it had begun one by then.
func TestCalledDirectoryStaysBarred(t *testing.T) {
	for _, listens := range []time.Duration{0, patience} {
		o := options(1)
		o.FoundAfter = listens
		m := launch(t, o)
		if listens == 0 {
			m.awaitReady()
		}
		m.claimed("older", meta.Server{Node: 2, Incarnation: "b"})
		m.ends()
		m.stop()
		o.FoundAfter = 0
		again := launch(t, o)
		if err := again.ends(); !errors.Is(err, ErrClaimed) || !strings.Contains(err.Error(), "cluster older") || !strings.Contains(err.Error(), barredFile) {
			t.Fatal(err)
		}
		again.stop()
		if listens > 0 {
			o.Listen, o.Join = "127.0.0.1:0", []string{start(t, options(2)).Addr()}
			start(t, o).stop()
		} else if err := o.FS.Remove(again.barredPath()); err != nil {
			t.Fatal(err)
		}
		start(t, o)
	}
}

func TestCopyOfARunningNodeIsRefused(t *testing.T) {
	all := trio(t)
	for _, m := range all {
		o := m.o
		o.FS, o.Listen, o.Join = m.o.FS.(*vfs.Mem).CrashClone(func() bool { return true }), "127.0.0.1:0", []string{all[0].Addr(), all[1].Addr()}
		if err := launch(t, o).ends(); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), m.Addr()) {
			t.Fatalf("a copy of node %d: %v", m.Self(), err)
		}
		for _, other := range all {
			if n, _ := other.Image().Node(m.Self()); n.Addr != m.Addr() {
				t.Errorf("node %d has %s for node %d, which runs at %s", other.Self(), n.Addr, m.Self(), m.Addr())
			}
		}
	}
}

// A cluster that another node has joined is somebody's: calls for one of its nodes change nothing.
func TestGrownClusterStays(t *testing.T) {
	old := trio(t)
	old[0].stop()
	o := emptied(old[0])
	o.Listen = "127.0.0.1:0"
	first := start(t, o)
	start(t, options(4, first.Addr()))
	first.eventually("the cluster to stay", func() bool { return !first.id.read().Young })
	first.claimed(old[1].ClusterID(), old[1].Server())
	first.eventually("the call to be looked at", func() bool { return len(first.claims) == 0 })
	first.stop()
	if first.err != nil {
		t.Fatal(first.err)
	}
}

// freeAddresses returns addresses that nobody listens at.
func freeAddresses(t *testing.T, n int) []string {
	t.Helper()
	out := make([]string, n)
	for i := range out {
		out[i] = porttest.Address(t)
	}
	return out
}

// TestEmptyNodesBeginOneCluster: all nodes have the same --join, or each has that of the others.
func TestEmptyNodesBeginOneCluster(t *testing.T) {
	for _, withItself := range []bool{true, false} {
		addrs := freeAddresses(t, 3)
		at := func(id meta.NodeID) Options {
			o := options(id)
			o.Listen = addrs[id-1]
			for i, a := range addrs {
				if withItself || i != int(id-1) {
					o.Join = append(o.Join, a)
				}
			}
			return o
		}
		third, err := net.Listen("tcp", addrs[1]) // nobody who answers yet
		if err != nil {
			t.Fatal(err)
		}
		two := []*member{launch(t, at(1)), launch(t, at(3))}
		for range 8 {
			c, err := third.Accept()
			if err != nil {
				t.Fatal(err)
			}
			c.Close()
		}
		third.Close()
		if two[0].ClusterID() != "" || two[1].ClusterID() != "" {
			t.Fatal("two of three began a cluster")
		}
		all := append(two, launch(t, at(2)))
		for _, m := range all {
			m.awaitReady()
			if n := len(m.Image().Nodes()); n != 3 {
				t.Errorf("node %d serves in a cluster of %d nodes", m.Self(), n)
			}
		}
		for _, m := range all {
			if m.ClusterID() != all[0].ClusterID() || len(m.Image().Nodes()) != 3 {
				t.Errorf("node %d is in cluster %s with %d nodes, node 1 in %s", m.Self(), m.ClusterID(), len(m.Image().Nodes()), all[0].ClusterID())
			}
		}
	}
}

// TestTwoEmptyNodesWithOneID: whichever sees the other first ends and says why. The other one may wait for it then, and begins nothing either.
func TestTwoEmptyNodesWithOneID(t *testing.T) {
	addrs := freeAddresses(t, 2)
	var both []*member
	for _, a := range addrs {
		o := options(1, addrs...)
		o.Listen = a
		both = append(both, launch(t, o))
	}
	first := both[0]
	select {
	case <-both[0].done:
	case <-both[1].done:
		first = both[1]
	case <-time.After(patience):
		t.Fatal("both nodes go on")
	}
	if !errors.Is(first.err, ErrRefused) || !strings.Contains(first.err.Error(), "id 1") {
		t.Error(first.err)
	}
	for _, m := range both {
		if id := m.ClusterID(); id != "" {
			t.Errorf("the node at %s has begun cluster %s", m.o.Listen, id)
		}
	}
}

func TestDirectoryOfAnotherCluster(t *testing.T) {
	ours, other := start(t, options(1)), start(t, options(2))
	ours.stop()
	o := ours.o
	o.Join = []string{other.Addr()}
	if err := launch(t, o).ends(); !errors.Is(err, ErrOtherCluster) {
		t.Fatal(err)
	}
	o = options(3, ours.Addr(), other.Addr())
	start(t, ours.o)
	if err := launch(t, o).ends(); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "two clusters") {
		t.Fatal(err)
	}
}

// A disk is replaced twice in a row. The request of the first new directory still waits when the second is fenced.
func TestWaitingJoinDoesNotReplaceALaterDirectory(t *testing.T) {
	all := trio(t)
	later := all[1].Server()
	all[1].stop()
	all[0].eventually("node 2 to be gone", func() bool { n, _ := all[0].Image().Node(2); return n.Fenced })
	node, _ := all[0].Image().Node(2)
	node.Incarnation = "first-new"
	request := &registerRequest{Node: node, Level: all[0].level, Replace: true, Owner: "original"}
	if res, err := all[0].Submit(t.Context(), request); err != nil || res.Err == nil || res.Err.Code != notFreeYet {
		t.Errorf("got %v and %v, want a rejection that is retried", res.Err, err)
	}
	if n, _ := all[0].Image().Node(2); n.Server() != later {
		t.Errorf("node 2 is %v, want %v", n.Server(), later)
	}
}

// TestIDOfASilentNodeIsKept: a spare node that was started with the configuration of another one does not take its place while that one restarts.
func TestIDOfASilentNodeIsKept(t *testing.T) {
	all := trio(t)
	all[1].stop()
	all[0].eventually("node 2 to be gone", func() bool { n, _ := all[0].Image().Node(2); return n.Fenced })
	spare := launch(t, options(2, all[0].Addr()))
	all[0].eventually("the spare node to be turned away", func() bool {
		return slices.ContainsFunc(all, func(m *member) bool {
			m.lead.mu.Lock()
			defer m.lead.mu.Unlock()
			_, asked := m.lead.mu.wantsID[spare.Server().String()]
			return asked
		})
	})
	back := start(t, all[1].o)
	const inUse = "in use by a running node"
	if err := spare.ends(); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), inUse) {
		t.Fatal(err)
	}
	back.stop()
	o := options(2, all[0].Addr())
	o.Replace = true
	replacement := start(t, o)

	if err := launch(t, back.o).ends(); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), inUse) {
		t.Fatalf("the former directory, while the new one lives: %v", err)
	}
	replacement.stop()
	o = back.o
	o.Replace = true
	former := start(t, o)
	former.eventually("the former directory to be the node again", func() bool { n, _ := former.Image().Node(2); return n.Server() == former.Server() })
}
