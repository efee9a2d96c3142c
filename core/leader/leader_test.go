package leader

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, first := range []error{
			kerr.NotLeaderForPartition, fmt.Errorf("topic a: %w", kerr.LeaderNotAvailable), kerr.UnknownTopicID,
		} {
			asked := 0
			err := Retry(t.Context(), func() error {
				if asked++; asked < 3 {
					return first
				}
				return nil
			})
			if asked != 3 || err != nil {
				t.Errorf("%v: asked %d times: %v", first, asked, err)
			}
		}
		began := time.Now()
		err := Retry(t.Context(), func() error { return kerr.UnknownTopicID })
		if !errors.Is(err, kerr.UnknownTopicID) || time.Since(began) != newTopicWait {
			t.Errorf("a deleted topic: %v after %v", err, time.Since(began))
		}
		other := errors.New("no route to host")
		if err := Retry(t.Context(), func() error { return other }); !errors.Is(err, other) {
			t.Error(err)
		}
	})
}
