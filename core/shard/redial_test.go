package shard

import (
	"io"
	"net"
	"testing"

	"github.com/hashicorp/raft"
)

// TestGuard20VoteOutlivesARestartOfTheVoter: the connection of the last election is dead by the next one.
func TestGuard20VoteOutlivesARestartOfTheVoter(t *testing.T) {
	c := newCluster(t, 3, nil)
	defer c.close()
	leader := c.leader()
	leader.mustPut("one")
	followers := c.others(leader.id)
	asker, voter := c.nodes[followers[0]], c.nodes[followers[1]]
	ask := func() error {
		trans := asker.group.cur.Load().trans
		q := &raft.RequestVoteRequest{RPCHeader: trans.header(), LastLogIndex: 1 << 40, LastLogTerm: 1 << 40} // of term 0, so that it changes nothing
		return trans.RequestVote(serverID(voter.self), serverAddress(voter.self), q, &raft.RequestVoteResponse{})
	}
	c.until("a first answer", func() bool { return ask() == nil })
	for range 2 {
		voter.crash()
		voter.restart()
		c.until("the voter has a leader again", func() bool { _, _, ok := voter.group.Leader(); return ok })
		if err := ask(); isClosedByPeer(err) {
			t.Fatalf("the vote is lost: %v", err)
		}
	}
}

// The library's encoding wraps the error of a connection that is reset while it waits for the answer.
func TestResetIsSeenThroughTheLibrary(t *testing.T) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if c, err := l.AcceptTCP(); err == nil {
			c.Read(make([]byte, 1))
			dropUnsent(c)
			c.Close()
		}
	}()
	trans, err := raft.NewTCPTransport("127.0.0.1:0", nil, 1, patience, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	defer trans.Close()
	if err := trans.RequestVote("1", raft.ServerAddress(l.Addr().String()), &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{}); !isClosedByPeer(err) {
		t.Errorf("%T: %v", err, err)
	}
}
