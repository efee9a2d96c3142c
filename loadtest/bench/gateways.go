package bench

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A city has so many gateways, and each forwards so few messages that every message is a request of its own.
const (
	gatewayCount = 1000
	gatewayRate  = 2 // messages per second, on average
	// gatewaysStarting connect at the same time, before the measurement.
	gatewaysStarting = 20
)

// A gateway sends one reading, and calls acknowledged when it is stored. A reading that fails is counted as lost.
type gateway func(acknowledged func()) error

// gateways sends the readings of a city. Each gateway has its own connections: over MQTT if the system has no Kafka
// protocol. If the flow ends at the acknowledgement, its receiver is noReceiver.
func gateways(endsAtAck bool) sender {
	return func(ctx context.Context, l *load, f *flow) (func() error, error) {
		all, err := startGateways(ctx, l, f, endsAtAck)
		one := func(int) error {
			sent := time.Now()
			return all[rand.IntN(gatewayCount)](func() {
				if endsAtAck {
					f.arrive(1, []time.Duration{time.Since(sent)}, nil)
				}
			})
		}
		return func() error { return pace(ctx, f, gatewayCount*gatewayRate, l.duration, one) }, err
	}
}

func noReceiver(ctx context.Context, _ *load, _ *flow) error {
	<-ctx.Done()
	return nil
}

func startGateways(ctx context.Context, l *load, f *flow, endsAtAck bool) ([]gateway, error) {
	gzip, err := kgo.DefaultCompressor(kgo.GzipCompression()) // shared, because each has buffers of a megabyte
	if err != nil {
		return nil, fmt.Errorf("configure compression: %w", err)
	}
	if !endsAtAck {
		f.admit(gatewayCount * partitionCount) // the consumer sees the first messages of kafkaGateway
	}
	all, errs := make([]gateway, gatewayCount), make([]error, gatewaysStarting)
	var starting sync.WaitGroup
	for first := range gatewaysStarting {
		starting.Go(func() {
			for i := first; i < gatewayCount && errs[first] == nil; i += gatewaysStarting {
				if len(l.to.brokers) == 0 {
					all[i], errs[first] = mqttGateway(ctx, l, i)
				} else {
					all[i], errs[first] = kafkaGateway(ctx, l, i, gzip)
				}
			}
		})
	}
	starting.Wait()
	return all, cmp.Or(errs...)
}

// kafkaGateway is an idempotent producer whose records have a gateway's headers. It first writes to each partition,
// so that its connections and its producer state exist.
func kafkaGateway(ctx context.Context, l *load, number int, gzip kgo.Compressor) (gateway, error) {
	name := fmt.Sprint("gateway-", number)
	client, err := kgo.NewClient(kgo.SeedBrokers(l.to.brokers...), kgo.ClientID(name), kgo.DisableClientMetrics(),
		kgo.DefaultProduceTopic(l.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.WithCompressor(gzip), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return nil, fmt.Errorf("configure %s: %w", name, err)
	}
	context.AfterFunc(ctx, client.Close)
	s := newSensors(number % connections)
	reading := func(partition int32) *kgo.Record {
		now := time.Now()
		topic, payload := s.read(now)
		return &kgo.Record{Partition: partition, Key: []byte(topic), Value: bytes.Clone(payload),
			Headers: []kgo.RecordHeader{
				{Key: "mqtt.client", Value: []byte("bench")},
				{Key: "mqtt.topic", Value: []byte(topic)},
				{Key: "mqtt.qos", Value: []byte("1")},
				{Key: "gateway.name", Value: []byte(name)},
				{Key: "gateway.time", Value: strconv.AppendInt(nil, now.UnixMilli(), 10)},
			}}
	}
	var first []*kgo.Record
	for partition := range int32(partitionCount) {
		first = append(first, reading(partition))
	}
	if err := client.ProduceSync(ctx, first...).FirstErr(); err != nil {
		return nil, fmt.Errorf("%s: produce the first records: %w", name, err)
	}
	return func(acknowledged func()) error {
		client.Produce(ctx, reading(rand.Int32N(partitionCount)), func(_ *kgo.Record, err error) {
			if err == nil {
				acknowledged()
			}
		})
		return nil
	}, nil
}

// mqttGateway publishes with QoS 1 on one connection.
func mqttGateway(ctx context.Context, l *load, number int) (gateway, error) {
	p, err := connect(ctx, l.to.mqtt, number)
	if err != nil {
		return nil, fmt.Errorf("MQTT connection %d: %w", number, err)
	}
	waiting := make(chan func(), inFlight)
	go func() {
		buf := make([]byte, pubAckBytes)
		for {
			if _, err := p.acks(buf); err != nil {
				return // a broken connection fails the next write
			}
			acknowledged := <-waiting
			acknowledged()
		}
	}()
	return func(acknowledged func()) error {
		select {
		case waiting <- acknowledged:
			return p.publish(1, 0)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}, nil
}
