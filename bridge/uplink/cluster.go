package uplink

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/bridge/client"
	"sluice/bridge/internal/quiet"
)

const (
	// metadataTimeout is for a new connection and an answer of some kilobytes at 20 kbit/s.
	metadataTimeout = time.Minute
	// metadataEvery notices partitions that a topic has got; a change of leader is noticed by the answers. Each refresh costs an idle gateway a new connection.
	metadataEvery = time.Hour
	// metadataMin keeps complaints from becoming a load.
	metadataMin = 50 * time.Millisecond
	// topicPatience is how long the records behind one wait for a topic that the cluster answers it does not have.
	topicPatience = 10 * time.Minute
	// askBytesMax is read per step while looking for what is already there.
	askBytesMax = 1 << 20
	// connectionIdle closes idle connections before Kafka does, which is after 10 minutes.
	connectionIdle = 9 * time.Minute
	// stallTimeout is how long a pending response may make no progress, in addition to the request's own timeout.
	stallTimeout = 10 * time.Second
)

// cluster speaks to the Kafka cluster. Its methods that start a request return at once; the answer is sent to events.
type cluster struct {
	client   *kgo.Client
	gate     quiet.Gate
	link     *link
	seeds    []string                      // addresses that were configured
	near     atomic.Pointer[map[int32]int] // which of them a broker has
	topics   map[string]*topicInfo         // owned by the loop; nil value = wanted, not known yet
	asking   map[string]bool               // topics of which the cluster is asked why it does not make them
	stale    bool                          // a leader was wrong: refresh soon
	lacking  bool                          // what nobody waits for but what is put aside: refresh now and then
	used     bool                          // something was sent since the last refresh
	ctx      context.Context
	requests *sync.WaitGroup
	events   chan<- event
}

func openCluster(o Options) (*cluster, error) {
	l := &link{Dialer: client.Dialer{TLS: o.TLS, Open: o.Dial}}
	c := &cluster{link: l, seeds: o.Brokers, topics: map[string]*topicInfo{}, asking: map[string]bool{}, stale: true}
	options := append(c.gate.Options(), kgo.Dialer(l.connect),
		kgo.RetryTimeout(5*time.Second), kgo.RequestTimeoutOverhead(stallTimeout), kgo.ConnIdleTimeout(connectionIdle),
		kgo.DisableClientMetrics(), kgo.BrokerMaxReadBytes(64<<20))
	kafka, err := client.New(o.Brokers, o.ClientID, o.KgoOptions, options...)
	if err != nil {
		return nil, err
	}
	c.client = kafka
	return c, nil
}

func (c *cluster) close() { c.client.Close() }

// start runs fn on a goroutine of the uplink's; what it returns goes to the loop.
func (c *cluster) start(timeout time.Duration, fn func(ctx context.Context) event) {
	c.requests.Go(func() {
		ctx, cancel := context.WithTimeout(c.ctx, timeout)
		defer cancel()
		c.gate.Hold()
		e := fn(ctx)
		c.gate.Release()
		select {
		case c.events <- e:
		case <-c.ctx.Done():
		}
	})
}

// newProducerID takes a producer id from the cluster, for idempotent produce without transactions.
func (c *cluster) newProducerID(ctx context.Context) (int64, error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.ProducerID, req.ProducerEpoch = -1, -1
	resp, err := req.RequestWith(ctx, c.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return 0, fmt.Errorf("get a producer id: %w", err)
	}
	return resp.ProducerID, nil
}

func (c *cluster) refresh() {
	c.used = false
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = true
	for name := range c.topics {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = kmsg.StringPtr(name)
		req.Topics = append(req.Topics, t)
	}
	c.start(metadataTimeout, func(ctx context.Context) event {
		resp, err := req.RequestWith(ctx, c.client)
		if err == nil {
			c.locate(resp.Brokers)
		}
		return refreshed{resp, err}
	})
}

// locate notes which brokers were asked first under the same address: what is sent to them goes over the connection that is there, which saves kilobytes and seconds.
func (c *cluster) locate(brokers []kmsg.MetadataResponseBroker) {
	near := map[int32]int{}
	for _, b := range brokers {
		if i := slices.Index(c.seeds, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))); i >= 0 {
			near[b.NodeID] = i
		}
	}
	c.near.Store(&near)
}

// broker returns the broker with an id.
func (c *cluster) broker(id int32) *kgo.Broker {
	if near := c.near.Load(); near != nil {
		if i, ok := (*near)[id]; ok {
			return c.client.SeedBrokers()[i]
		}
	}
	return c.client.Broker(int(id))
}

// produced brings the answer to one Produce request.
type produced struct {
	leader  int32
	parts   []*partition
	batches []*batch
	ids     [][16]byte // of the topics, as they were when it was sent
	resp    *kmsg.ProduceResponse
	bytes   int
	took    time.Duration
	err     error
}

func (c *cluster) produce(leader int32, parts []*partition) {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(produceTimeout.Milliseconds())
	out := produced{leader: leader, parts: parts}
	c.used = true
	size := 0
	byTopic := map[string]int{}
	for _, p := range parts {
		i, ok := byTopic[p.Topic]
		if !ok {
			i = len(req.Topics)
			byTopic[p.Topic] = i
			t := kmsg.NewProduceRequestTopic()
			t.Topic, t.TopicID = p.Topic, p.id
			req.Topics = append(req.Topics, t)
		}
		rp := kmsg.NewProduceRequestTopicPartition()
		rp.Partition, rp.Records = p.Partition, p.queue[0].wire
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, rp)
		size += len(rp.Records)
		out.batches, out.ids = append(out.batches, p.queue[0]), append(out.ids, p.id)
	}
	c.start(c.link.now().deadline(size), func(ctx context.Context) event {
		began := time.Now()
		resp, err := c.broker(leader).Request(ctx, req)
		out.bytes, out.took, out.err = size, time.Since(began), err
		c.link.measure(size, out.took, err)
		if err == nil {
			out.resp = resp.(*kmsg.ProduceResponse)
		}
		return out
	})
}

// logStart asks t's leader where its log begins.
func (c *cluster) logStart(ctx context.Context, leader int32, t target) (int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	rt := kmsg.NewListOffsetsRequestTopic()
	rt.Topic = t.Topic
	rp := kmsg.NewListOffsetsRequestTopicPartition()
	rp.Partition, rp.Timestamp, rp.CurrentLeaderEpoch = t.Partition, -2, -1
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	resp, err := c.broker(leader).Request(ctx, req)
	if err != nil {
		return 0, err
	}
	listed := resp.(*kmsg.ListOffsetsResponse)
	if len(listed.Topics) != 1 || len(listed.Topics[0].Partitions) != 1 {
		return 0, errors.New("the ListOffsets response does not contain the partition")
	}
	p := listed.Topics[0].Partitions[0]
	return p.Offset, kerr.ErrorForCode(p.ErrorCode)
}

func fetchFrom(t target, id [16]byte, offset int64) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = 0, 0, askBytesMax, -1
	rt := kmsg.NewFetchRequestTopic()
	rt.Topic, rt.TopicID = t.Topic, id
	rp := kmsg.NewFetchRequestTopicPartition()
	rp.Partition, rp.FetchOffset, rp.PartitionMaxBytes, rp.CurrentLeaderEpoch = t.Partition, offset, askBytesMax, -1
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	return req
}
