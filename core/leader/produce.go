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
	done := make(chan kgo.ProduceResult, len(records))
	for _, r := range records {
		client.Produce(ctx, r, func(r *kgo.Record, err error) { done <- kgo.ProduceResult{Record: r, Err: err} })
	}
	ended, cancel := context.WithCancel(ctx)
	cancel()
	_ = client.Flush(ended) // ends the linger, without waiting for the records of other callers
	var results kgo.ProduceResults
	for len(results) < len(records) {
		select {
		case result := <-done:
			results = append(results, result)
		case <-ctx.Done():
			return failAll(records, ctx.Err())
		case <-timeout:
			return failAll(records, fmt.Errorf("no acknowledgement within %v: %w", limit, context.DeadlineExceeded))
		}
	}
	return results
}

func failAll(records []*kgo.Record, err error) (results kgo.ProduceResults) {
	for _, r := range records {
		results = append(results, kgo.ProduceResult{Record: r, Err: err})
	}
	return results
}
