package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/loadtest/internal/wait"
)

const (
	// firstMessages is how many messages each connection sends before the measurement, to reach all partitions.
	firstMessages = 2
	// firstWithin is how long they may take. It includes the start of a forwarder.
	firstWithin = 30 * time.Second
	messagesKey = "messages"
)

// A sender connects to the start of the path, sends the first messages, and returns the function that sends the
// measured ones. Its connections close when ctx ends.
type sender func(ctx context.Context, l *load, f *flow) (send func() error, err error)

// A receiver reports the messages at the end of the path to f, until ctx ends.
type receiver func(ctx context.Context, l *load, f *flow) error

// along measures the messages from a sender to a receiver, and what they cost the servers.
func along(from sender, to receiver) func(context.Context, *load) (Values, error) {
	return func(ctx context.Context, l *load) (Values, error) {
		var receiving sync.WaitGroup
		defer receiving.Wait()
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		f := newFlow()
		context.AfterFunc(ctx, f.close)
		receiving.Go(func() { cancel(to(ctx, l, f)) })
		send, err := from(ctx, l, f)
		if err == nil && !f.drain(ctx, firstWithin) {
			err = fmt.Errorf("the first messages did not arrive within %v: %s", firstWithin, l.to.logs())
		}
		if err != nil {
			return nil, errors.Join(context.Cause(ctx), err)
		}
		f.reset()
		var v Values
		costs, err := l.costs(ctx, func() (float64, error) {
			began := time.Now()
			if err := send(); err != nil {
				return 0, err
			}
			f.drain(ctx, lostAfter)
			if v = f.result(began); v[messagesKey] == 0 {
				return 0, errors.New("no message arrived")
			}
			return v[messagesKey], nil
		})
		if err := errors.Join(context.Cause(ctx), err); err != nil {
			return nil, err
		}
		maps.Copy(v, costs)
		return v, nil
	}
}

func connectAll(ctx context.Context, l *load, f *flow) ([]*publisher, error) {
	all := make([]*publisher, connections)
	for i := range all {
		p, err := connect(ctx, l.to.mqtt, i)
		if err == nil && f.admit(firstMessages) {
			err = p.publishRetained(firstMessages)
		}
		if err != nil {
			return nil, fmt.Errorf("MQTT connection %d: %w", i, err)
		}
		all[i] = p
	}
	return all, nil
}

// publishAtFullRate publishes as fast as the receiver keeps up.
func publishAtFullRate(ctx context.Context, l *load, f *flow) (func() error, error) {
	all, err := connectAll(ctx, l, f)
	return func() error {
		defer time.AfterFunc(l.duration, f.close).Stop()
		errs := make([]error, len(all))
		var publishing sync.WaitGroup
		for i, p := range all {
			publishing.Go(func() { errs[i] = p.flood(f) })
		}
		publishing.Wait()
		return errors.Join(errs...)
	}, err
}

// publishAt publishes at a fixed rate, without waiting for acknowledgements.
func publishAt(rate int) sender {
	return func(ctx context.Context, l *load, f *flow) (func() error, error) {
		all, err := connectAll(ctx, l, f)
		for _, p := range all {
			go func() { _, _ = io.Copy(io.Discard, p.conn) }() // a broken connection fails the next write
		}
		return func() error {
			return pace(ctx, f, rate, l.duration, func(n int) error { return all[n%connections].publish(1, 0) })
		}, err
	}
}

// produceAt produces the same readings with a Kafka client, at a fixed rate and without a linger.
func produceAt(rate int) sender {
	return func(ctx context.Context, l *load, f *flow) (func() error, error) {
		client, err := kgo.NewClient(kgo.SeedBrokers(l.to.brokers...), kgo.DefaultProduceTopic(l.topic),
			kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
		if err != nil {
			return nil, fmt.Errorf("configure the producer: %w", err)
		}
		context.AfterFunc(ctx, client.Close)
		s := newSensors(0)
		one := func(int) error { // a record that fails is counted as lost
			topic, payload := s.read(time.Now())
			client.Produce(ctx, &kgo.Record{Key: []byte(topic), Value: bytes.Clone(payload)}, nil)
			return nil
		}
		for n := 0; n < connections*firstMessages && f.admit(1); n++ {
			_ = one(n)
		}
		return func() error { return pace(ctx, f, rate, l.duration, one) }, nil
	}
}

// pace calls send at a fixed rate.
func pace(ctx context.Context, f *flow, rate int, duration time.Duration, send func(n int) error) error {
	began, gap := time.Now(), time.Second/time.Duration(rate)
	for n := range int(duration / gap) {
		if !wait.Sleep(ctx, time.Until(began.Add(time.Duration(n)*gap))) || !f.admit(1) {
			return ctx.Err()
		}
		if err := send(n); err != nil {
			return err
		}
	}
	return nil
}

// consumer reads the topic with a Kafka client.
func consumer(ctx context.Context, l *load, f *flow) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(l.to.brokers...), kgo.ConsumeTopics(l.topic),
		kgo.FetchMaxWait(500*time.Millisecond), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return fmt.Errorf("configure the consumer: %w", err)
	}
	defer client.Close()
	var latencies []time.Duration
	var timestamps []int64
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx) // the client retries errors; what it never reads is counted as lost
		now := time.Now().UnixNano()
		latencies, timestamps = latencies[:0], timestamps[:0]
		for r := range fetches.RecordsAll() {
			at, err := sentAt(r.Value)
			if err != nil {
				return err
			}
			latencies, timestamps = append(latencies, time.Duration(now-at)), append(timestamps, at)
		}
		f.arrive(len(timestamps), latencies, timestamps)
	}
	return nil
}

// history polls the number of readings that the bridge has added to its history. A latency is the time that this
// number needs to reach the number of messages that had been sent at an earlier poll.
func history(ctx context.Context, l *load, f *flow) error {
	type mark struct {
		at    time.Time
		total int64
	}
	var marks []mark
	var total int64
	for wait.Sleep(ctx, pollInterval) {
		if sent, arrived := f.counts(); sent > arrived {
			marks = append(marks, mark{time.Now(), total + sent - arrived})
		}
		count, err := l.to.bridge.Metric(ctx, "sluice_history_readings_total")
		if err != nil {
			return err
		}
		var latencies []time.Duration
		for ; len(marks) > 0 && marks[0].total <= int64(count); marks = marks[1:] {
			latencies = append(latencies, time.Since(marks[0].at))
		}
		f.arrive(int(int64(count)-total), latencies, nil)
		total = int64(count)
	}
	return nil
}
