package leader

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ProduceSync is [kgo.Client.ProduceSync], but always returns when ctx ends or the client's kgo.RecordDeliveryTimeout
// expires. kgo ignores both once a request is sent, and waits until the leader responds again.
//
// After such an error the records may still be stored, until the client is closed, and must not be used.
func ProduceSync(ctx context.Context, client *kgo.Client, records ...*kgo.Record) kgo.ProduceResults {
	var timeout <-chan time.Time
	limit, _ := client.OptValue(kgo.RecordDeliveryTimeout).(time.Duration)
	if limit > 0 {
		timeout = time.After(limit)
	}
	done := make(chan kgo.ProduceResults, 1)
	go func() { done <- client.ProduceSync(ctx, records...) }()
	var err error
	select {
	case results := <-done:
		return results
	case <-ctx.Done():
		err = ctx.Err()
	case <-timeout:
		err = fmt.Errorf("no acknowledgement within %v: %w", limit, context.DeadlineExceeded)
	}
	results := make(kgo.ProduceResults, len(records))
	for i, r := range records {
		results[i] = kgo.ProduceResult{Record: r, Err: err}
	}
	return results
}
