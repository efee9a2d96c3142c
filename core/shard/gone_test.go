package shard

import (
	"context"
	"errors"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"sluice/core/internal/memnet"
	"sluice/core/meta"
	"sluice/core/porttest"
)

// TestHasEnded asks about nodes that live, that have ended, that are just ending, and of which nothing is known.
func TestHasEnded(t *testing.T) {
	alive, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer alive.Close()
	ended := porttest.Address(t)
	ending, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { // its system takes two more connections
		for range 2 {
			if c, err := ending.Accept(); err == nil {
				c.Close()
			}
		}
		ending.Close()
	}()
	for _, c := range []struct {
		name  string
		addrs []string
		want  bool
	}{
		{"alive", []string{alive.Addr().String()}, false},
		{"ended", []string{ended}, true},
		{"moved to another address", []string{ended, alive.Addr().String()}, false},
		{"ending", []string{ending.Addr().String()}, true},
		{"no address", nil, false},
		{"no such host", []string{"no such host:1"}, false},
	} {
		var asked atomic.Int32
		n := &Node{ctx: context.Background(), o: Options{Dial: new(net.Dialer).DialContext}}
		n.o.Resolve = func(meta.NodeID) []string { asked.Add(1); return c.addrs }
		if got := n.hasEnded(2); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
		if times := asked.Load(); times > 5 {
			t.Errorf("%s: looked %d times", c.name, times)
		}
	}
}

// A listener that ends while it is dialled resets the connection, now and then before the dial has returned.
func TestHasEndedDuringTheDial(t *testing.T) {
	for round := range 200 {
		ending, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		var asked atomic.Bool
		ready := make(chan struct{})
		go func() {
			close(ready)
			for !asked.Load() {
				runtime.Gosched()
			}
			for began := time.Now(); time.Since(began) < time.Duration(round)*time.Microsecond; { // a sleep is too coarse
			}
			ending.Close()
		}()
		<-ready
		n := &Node{ctx: context.Background(), o: Options{Dial: new(net.Dialer).DialContext}}
		n.o.Resolve = func(meta.NodeID) []string { asked.Store(true); return []string{ending.Addr().String()} }
		// A machine that stands still makes a listener look alive for that long.
		if began := time.Now(); !n.hasEnded(2) && time.Since(began) < silentFor {
			t.Fatalf("round %d: the node is taken for alive", round)
		}
	}
}

// A process that ends while it is asked about breaks its last connections then. No later one tells of its end.
func TestConnectionThatBreaksDuringTheQuestionCounts(t *testing.T) {
	alive, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer alive.Close()
	ended := porttest.Address(t)
	n := &Node{ctx: context.Background(), o: Options{Dial: new(net.Dialer).DialContext}}
	n.gone.since, n.gone.asking = map[meta.NodeID]time.Time{}, map[meta.NodeID]*question{}
	var asked atomic.Int32
	n.o.Resolve = func(id meta.NodeID) []string {
		if asked.Add(1) > 1 {
			return []string{ended}
		}
		n.broke(id)
		return []string{alive.Addr().String()}
	}
	n.broke(2)
	n.wg.Wait()
	if !n.Gone(2) || asked.Load() != 2 {
		t.Errorf("gone: %v, after %d questions", n.Gone(2), asked.Load())
	}
}

// Who asks just after a connection broke learns that the process has ended.
func TestAwaitGone(t *testing.T) {
	simulated(t, func(t *testing.T) error {
		n := &Node{ctx: context.Background(), o: Options{Dial: new(memnet.Network).Dial}}
		n.gone.since, n.gone.asking = map[meta.NodeID]time.Time{}, map[meta.NodeID]*question{}
		n.o.Resolve = func(meta.NodeID) []string { time.Sleep(goneWithin / 6); return []string{"127.0.0.1:1"} }
		defer n.wg.Wait()
		n.broke(2)
		if n.AwaitGone(t.Context()); !n.Gone(2) {
			return errors.New("the node is taken for alive")
		}
		return nil
	})
}
