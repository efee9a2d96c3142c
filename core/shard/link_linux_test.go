package shard

import (
	"errors"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sluice/core/meta"
)

// dropPackets has the kernel throw away whatever arrives for a connection, as a link does that carries nothing.
func dropPackets(c *net.TCPConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var attached error
	err = raw.Control(func(fd uintptr) {
		program := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
		attached = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &program)
	})
	return errors.Join(err, attached)
}

// TestLinkIsToldFromAProcessThatDoesNotRead: only bytes that have not reached the other machine count against the link.
func TestLinkIsToldFromAProcessThatDoesNotRead(t *testing.T) {
	for _, test := range []struct {
		name    string
		bytes   int
		dropped bool
	}{{"unread", 1000, false}, {"unread and no room for more", 64 << 20, false}, {"not arrived", 1000, true}} {
		t.Run(test.name, func(t *testing.T) {
			l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			out, err := net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
			if err != nil {
				t.Fatal(err)
			}
			defer out.Close()
			in, err := l.AcceptTCP()
			if err == nil && test.dropped {
				err = dropPackets(in)
			}
			if err != nil {
				t.Fatal(err)
			}
			defer in.Close()
			out.SetWriteDeadline(time.Now().Add(linkHoldsFor))
			out.Write(make([]byte, test.bytes))
			var probe linkProbe
			held := false
			looks := time.NewTicker(linkInterval)
			defer looks.Stop()
			for range 2 * linkHoldsFor / linkInterval {
				d, ok := deliveryOf(out)
				if !ok {
					t.Fatal("the kernel tells nothing")
				}
				held = probe.holds(d, <-looks.C) || held
			}
			if held != test.dropped {
				t.Errorf("the link holds the bytes back: %t", held)
			}
		})
	}
}

// TestBusyLeaderBehindANarrowLinkGivesWay: a node that has far too much to do waits longer for its writes, and one that gave way a moment ago stays. Neither holds where the
// link is seen to keep the entries back.
func TestBusyLeaderBehindANarrowLinkGivesWay(t *testing.T) {
	c := newCluster(t, 3, func(_ meta.NodeID, o *Options) { o.Heartbeat = calm })
	old := c.leader()
	old.mustPut("before=1")
	for !old.group.rest.isLongest() { // longer than the test waits, so only the kernel's evidence can end the leadership
		old.group.rest.begin(time.Now())
	}
	c.until("the leader gives way", func() bool {
		old.node.syncs.felt(strainMax)
		for _, conn := range old.group.cur.Load().trans.stream.withEntries() {
			_ = dropPackets(socketOf(conn.Conn)) // drops its acknowledgements; fails if it has just been closed
		}
		if old.group.waiting() == 0 {
			old.group.Propose([]byte("stuck=1"))
		}
		return old.group.metrics.gaveWay.Get() > 0
	})
	c.leader(c.others(old.id)...).mustPut("after=1")
}

// A leader without a waiting write goes when another leader of its node has found the link narrow.
func TestLeadersOfANodeLeaveItsLinkTogether(t *testing.T) {
	simulated(t, func(t *testing.T) error {
		c := newCluster(t, 3, nil)
		defer c.close()
		old := c.leader()
		old.mustPut("before=1")
		c.until("the leader gives way, or has lost the lead", func() bool {
			old.node.leaveLink()
			_, leads := old.group.leads()
			return !leads
		})
		if old.group.metrics.gaveWay.Get() == 0 {
			return errors.New("the leader lost its lease before it gave way")
		}
		c.leader(c.others(old.id)...).mustPut("after=1")
		return nil
	})
}
