package shard

import (
	"errors"
	"io"
	"syscall"
)

// redial asks a question again while it fails on a connection that the other node had closed. Followers have nothing to say to each other between elections, so their
// pooled connections outlive a restart of the other one. The library sends each request once, and an election that loses a vote so takes another timeout.
//
// A vote, a pre-vote and TimeoutNow do no harm when they arrive twice.
func redial(ask func() error) error {
	err := ask()
	for try := 0; try < maxPooledConns && isClosedByPeer(err); try++ { // each failure takes one connection out of the pool
		err = ask()
	}
	return err
}

func isClosedByPeer(err error) bool {
	var wrapped interface{ Cause() error } // the errors of the library's encoding have no Unwrap
	if errors.As(err, &wrapped) {
		err = wrapped.Cause()
	}
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}
