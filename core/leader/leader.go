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
)

// Retry calls request until it no longer fails for lack of a leader, for at most Timeout. It returns the last error.
func Retry(ctx context.Context, request func() error) error {
	for deadline := time.Now().Add(Timeout); ; {
		err := request()
		electing := errors.Is(err, kerr.LeaderNotAvailable) || errors.Is(err, kerr.NotLeaderForPartition)
		if !electing || time.Now().After(deadline) {
			return err
		}
		select {
		case <-time.After(PollInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
