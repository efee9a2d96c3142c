package downlink

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/bridge/client"
	"sluice/bridge/internal/quiet"
	"sluice/core/record"
	"sluice/core/systopic"
	"sluice/core/topiclog"
)

const (
	// requestTimeout is how long a request may make no progress.
	requestTimeout = 30 * time.Second
	// idleTimeout keeps a connection open between heartbeats, which costs fewer bytes than a TLS handshake. It is
	// below the 10 minutes after which a broker closes an idle connection.
	idleTimeout = 9 * time.Minute
)

// cluster sends single requests, so that an idle gateway causes no traffic but its fetches and heartbeats.
type cluster struct {
	gate quiet.Gate

	mu      sync.Mutex
	kafka   *kgo.Client
	topics  map[string]topic
	connect func(...kgo.Opt) (*kgo.Client, error) // creates a client like kafka
}

// topic is partition 0 of a topic.
type topic struct{ topiclog.Log }

func (t topic) idText() string { return hex.EncodeToString(t.TopicID[:]) }

func (c *cluster) use(brokers []string, options []kgo.Opt) error {
	connect := func(more ...kgo.Opt) (*kgo.Client, error) {
		return client.New(brokers, "sluice-gateway", options, append(more, kgo.DisableClientMetrics(),
			kgo.DialTimeout(requestTimeout), kgo.RequestTimeoutOverhead(requestTimeout), kgo.RetryTimeout(requestTimeout),
			kgo.RequestRetries(3), kgo.ConnIdleTimeout(idleTimeout))...)
	}
	kafka, err := connect(c.gate.Options()...)
	if err != nil {
		return err
	}
	c.mu.Lock()
	old := c.kafka
	c.kafka, c.topics, c.connect = kafka, map[string]topic{}, connect
	c.mu.Unlock()
	if old != nil {
		old.Close() // fails the requests in flight, which are then retried with the new client
	}
	return nil
}

func (c *cluster) client() *kgo.Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.kafka
}

// Request sends a request for which the client looks up the controller or a coordinator.
func (c *cluster) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	c.gate.Hold()
	defer c.gate.Release()
	return c.client().Request(ctx, req)
}

func (c *cluster) close() { c.client().Close() }

// forget makes the next use of a topic look up its leader again.
func (c *cluster) forget(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.topics, name)
}

// topic finds a topic, and creates it if it does not exist.
func (c *cluster) topic(ctx context.Context, name string) (topic, error) {
	c.mu.Lock()
	t, ok := c.topics[name]
	c.mu.Unlock()
	if ok {
		return t, nil
	}
	t, err := c.describe(ctx, name)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		if err = c.create(ctx, name); err == nil {
			t, err = c.describe(ctx, name)
		}
	}
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		err = fmt.Errorf("%w (the gateway's user needs the gateway role, and its user name must contain this gateway's name)",
			err)
	}
	if err != nil {
		return t, fmt.Errorf("find topic %s: %w", name, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.topics[name] = t
	return t, nil
}

var errIncomplete = errors.New("the core's response does not contain the requested topic")

func (c *cluster) describe(ctx context.Context, name string) (topic, error) {
	switch logs, err := topiclog.Describe(ctx, c.client(), name); {
	case err != nil:
		return topic{}, err
	case len(logs) > 1: // records would lose their order, and commands in the others would never be read
		return topic{}, fmt.Errorf("the topic has %d partitions and must have 1: "+
			"delete the topic so that the gateway recreates it",
			len(logs))
	case logs[0].Leader == nil:
		return topic{}, kerr.LeaderNotAvailable
	default:
		logs[0].FetchBytes = fetchBytes
		return topic{logs[0]}, nil
	}
}

func (c *cluster) create(ctx context.Context, name string) error {
	standard := systopic.Standard(name)
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, standard.Partitions, -1
	for key, value := range standard.Configs {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis, req.Topics = int32(requestTimeout.Milliseconds()), append(req.Topics, t)
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("create it: %w", err)
		}
	}
	return nil
}

// appended is where and when the core appended a batch.
type appended struct {
	topicID string
	offset  int64
	time    time.Time // zero if the topic keeps the producer's timestamps
}

func newBatch(records int) *record.Builder {
	codec := record.None
	if records > 1 {
		codec = record.Gzip
	}
	return record.NewBuilder(record.BuilderOptions{
		Codec: codec, ProducerID: record.NoProducer, ProducerEpoch: -1, BaseSequence: -1,
	})
}

func (c *cluster) produce(ctx context.Context, t topic, batch *record.Builder) (a appended, err error) {
	defer func() {
		if err != nil {
			c.forget(t.Topic)
			err = fmt.Errorf("write to %s: %w", t.Topic, err)
		}
	}()
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(requestTimeout.Milliseconds()/3)
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: t.Topic, TopicID: t.TopicID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build(nil)}},
	}}
	resp, err := req.RequestWith(ctx, t.Leader)
	if err != nil {
		return a, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return a, errIncomplete
	}
	p := resp.Topics[0].Partitions[0]
	if a = (appended{topicID: t.idText(), offset: p.BaseOffset}); p.LogAppendTime > 0 {
		a.time = time.UnixMilli(p.LogAppendTime)
	}
	return a, kerr.ErrorForCode(p.ErrorCode)
}
