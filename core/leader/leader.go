// Package leader retries Kafka requests while a partition's leader is being elected, and limits the wait for one.
package leader

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	// Timeout is how long a partition may be without a known leader. An election normally ends within two seconds.
	Timeout = 10 * time.Second
	// PollInterval is the delay between two attempts.
	PollInterval = 200 * time.Millisecond
	// newTopicWait is how long a leader may not know a topic that another node has already described. It is short,
	// because a deleted topic gives the same error.
	newTopicWait = 2 * time.Second
)

// Retry calls request until it no longer fails for lack of a leader, for at most Timeout. It returns the last error.
func Retry(ctx context.Context, request func() error) error {
	for began := time.Now(); ; {
		err := request()
		if time.Since(began) >= patience(err) {
			return err
		}
		select {
		case <-time.After(PollInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// patience is how long a request is repeated that fails with err.
func patience(err error) time.Duration {
	switch {
	case errors.Is(err, kerr.LeaderNotAvailable), errors.Is(err, kerr.NotLeaderForPartition):
		return Timeout
	case errors.Is(err, kerr.UnknownTopicID):
		return newTopicWait
	}
	return 0
}
