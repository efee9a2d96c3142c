package shard

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// On a node that is short of CPU time, TLS handshakes can outlast an election. Each further election would start more
// of them, until all time out. Such a node therefore gives a handshake more time, and does not start a second one.

// handshakeSteps counts the messages before a connection is usable: three of TLS, and the response to the preface.
const handshakeSteps = 4

var errPreVotePending = errors.New("the previous pre-vote has no response yet, and this node is short of CPU time")

// handshakeSlack is the additional time for setting up a connection. It is 0 without TLS, and on a quiet machine.
func (n *Node) handshakeSlack() time.Duration {
	if n.o.TLSClient == nil {
		return 0
	}
	return handshakeSteps * n.strain.now()
}

// beginPreVote rejects a request that would need another connection beside that of an unfinished one. Unless it fails,
// the caller must call end.
func (t *transport) beginPreVote(id raft.ServerID) (end func(), err error) {
	if _, pending := t.preVotes.LoadOrStore(id, true); !pending {
		return func() { t.preVotes.Delete(id) }, nil
	}
	if t.g.strained() && t.g.node.handshakeSlack() > 0 {
		return nil, errPreVotePending
	}
	return func() {}, nil
}
