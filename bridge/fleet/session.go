package fleet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/bridge/client"
	"sluice/core/leader"
	"sluice/core/record"
	"sluice/core/systopic"
	"sluice/core/topiclog"
	"sluice/core/wait"
)

const (
	// requestTimeout bounds one request. A report has a few hundred bytes, which the poorest link carries in seconds.
	requestTimeout = 30 * time.Second
	// fetchBytes is what one Fetch asks for: little, since a poor link has to carry it within requestTimeout. A larger record comes whole all the same.
	fetchBytes = 64 << 10
)

// A Session speaks to a cluster for a short time, with as few bytes as that takes: it asks one broker, and goes on over the same connection where that
// broker leads what is asked for.
//
// It produces without a producer id, so the rights to write and to describe a topic are enough.
type Session struct {
	client *kgo.Client
	seeds  []string    // addresses in the client's order; none: as the client finds them
	seed   *kgo.Broker // the one that answered
	known  Directory
	last   string // address of the node that was asked last
	wrote  bool   // CatchUp must then find the records at once
}

// Directory is what a session has learnt of a cluster. The next one need not ask again while it is true.
type Directory struct {
	near   string // address of the broker that was asked last
	nodes  map[int32]string
	topics map[string]Topic
	probed map[string]probed
}

// NewSession is a session over a client that somebody else closes.
func NewSession(client *kgo.Client) *Session {
	return &Session{client: client,
		known: Directory{nodes: map[int32]string{}, topics: map[string]Topic{}, probed: map[string]probed{}}}
}

// Stale is what is left of a directory when a request has failed: addresses to try.
func (d *Directory) Stale() *Directory {
	if d == nil {
		return nil
	}
	return &Directory{nodes: d.nodes, topics: map[string]Topic{}, probed: d.probed}
}

// seeds lists the addresses to try, the best first: those that were configured may all be away while the cluster is there.
func (d *Directory) seeds(brokers []string) []string {
	if d == nil {
		return brokers
	}
	all := append([]string{d.near}, brokers...)
	all = append(all, slices.Sorted(maps.Values(d.nodes))...)
	var out []string
	for _, addr := range all {
		if addr != "" && !slices.Contains(out, addr) {
			out = append(out, addr)
		}
	}
	return out
}

// Dial returns a session for which Close is to be called. It opens no connection yet. known may be that of a session before, or nil.
func Dial(brokers []string, known *Directory, options ...kgo.Opt) (*Session, error) {
	brokers = known.seeds(brokers)
	kafka, err := client.New(brokers, "sluice-gateway", options, kgo.DisableClientMetrics(),
		kgo.DialTimeout(requestTimeout), kgo.RetryTimeout(requestTimeout), kgo.RequestTimeoutOverhead(requestTimeout))
	if err != nil {
		return nil, err
	}
	s := NewSession(kafka)
	if s.seeds = brokers; known != nil {
		s.known = *known
	}
	if s.known.near != "" {
		s.seed = kafka.SeedBrokers()[0]
	}
	return s, nil
}

// Close ends the connections.
func (s *Session) Close() { s.client.Close() }

// Known is what the session has learnt. The next one begins with the node that was asked last.
func (s *Session) Known() *Directory {
	known := s.known
	if s.last != "" {
		known.near = s.last
	}
	return &known
}

// any sends a request to whichever broker answers.
func (s *Session) any(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if len(s.seeds) == 0 {
		return s.client.Request(ctx, req)
	}
	var errs []error
	for i, broker := range s.client.SeedBrokers() {
		resp, err := broker.Request(ctx, req)
		if err == nil {
			s.seed, s.known.near = broker, s.seeds[i]
			return resp, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", s.seeds[i], err))
		if ctx.Err() != nil {
			break
		}
	}
	return nil, errors.Join(errs...)
}

// node sends requests to one node of a session.
type node struct {
	*Session
	id int32
}

func (n node) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	n.last = n.known.nodes[n.id]
	if n.seed != nil && n.last == n.known.near {
		return n.seed.Request(ctx, req)
	}
	return n.client.Broker(int(n.id)).Request(ctx, req)
}

func (s *Session) logs(t Topic) (logs []topiclog.Log) {
	for i, leader := range t.Leaders {
		logs = append(logs, topiclog.Log{
			Topic: t.Name, TopicID: t.ID, Partition: int32(i), Leader: node{s, leader}, FetchBytes: fetchBytes})
	}
	return logs
}

// Topic is what a cluster says of one.
type Topic struct {
	Name    string
	ID      [16]byte
	Leaders []int32 // by partition; -1: none now
}

// Topics finds topics and makes none. What is wrong with one that cannot be had stands in missing.
func (s *Session) Topics(ctx context.Context, names ...string) (found map[string]Topic, missing map[string]error, err error) {
	if !slices.ContainsFunc(names, func(name string) bool { _, ok := s.known.topics[name]; return !ok }) {
		return s.known.topics, nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = kmsg.StringPtr(name)
		req.Topics = append(req.Topics, t)
	}
	answer, err := s.any(ctx, req)
	if err != nil {
		return nil, nil, fmt.Errorf("reach the cluster: %w", err)
	}
	return s.known.topics, s.learn(answer.(*kmsg.MetadataResponse)), nil
}

// learn takes what metadata says, and returns what is wrong with topics. One that has no leader now is asked for again the next time.
func (s *Session) learn(resp *kmsg.MetadataResponse) (missing map[string]error) {
	clear(s.known.topics)
	for _, b := range resp.Brokers {
		s.known.nodes[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	missing = map[string]error{}
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		err := kerr.ErrorForCode(t.ErrorCode)
		topic := Topic{Name: *t.Topic, ID: t.TopicID, Leaders: make([]int32, len(t.Partitions))}
		for _, p := range t.Partitions {
			if int(p.Partition) < len(topic.Leaders) {
				topic.Leaders[p.Partition] = p.Leader
			}
		}
		if err == nil && (len(topic.Leaders) == 0 || slices.Contains(topic.Leaders, -1)) {
			err = kerr.LeaderNotAvailable
		}
		if err != nil {
			missing[topic.Name] = fmt.Errorf("topic %s: %w", topic.Name, err)
			continue
		}
		s.known.topics[topic.Name] = topic
	}
	return missing
}

// Have finds a topic of ours, or makes it where there is none.
func (s *Session) Have(ctx context.Context, name string) (Topic, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout+leader.Timeout)
	defer cancel()
	var made time.Time
	for {
		found, missing, err := s.Topics(ctx, name)
		if err == nil {
			err = missing[name]
		}
		switch {
		case err == nil:
			return found[name], nil
		case made.IsZero() && errors.Is(err, kerr.UnknownTopicOrPartition):
			if err := s.create(ctx, name); err != nil {
				return Topic{}, err
			}
			made = time.Now()
		case made.IsZero() || time.Since(made) > leader.Timeout:
			return Topic{}, err
		}
		if !wait.Sleep(ctx, leader.PollInterval) {
			return Topic{}, ctx.Err()
		}
	}
}

// create makes a compacted topic of ours: one partition, since a fleet's reports are small and its configurations few. The core's clock gives the times, so that a
// gateway with a wrong one is seen when it was seen.
func (s *Session) create(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = int32(requestTimeout.Milliseconds())
	t := kmsg.NewCreateTopicsRequestTopic()
	standard := systopic.Standard(systopic.Gateways) // also for a topic with another name
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, standard.Partitions, -1
	for key, value := range standard.Configs {
		entry := kmsg.NewCreateTopicsRequestTopicConfig()
		entry.Name, entry.Value = key, kmsg.StringPtr(value)
		t.Configs = append(t.Configs, entry)
	}
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil {
		return fmt.Errorf("create topic %s: %w", name, err)
	}
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("create topic %s: %w (an administrator can create it, with cleanup.policy=compact)", name, err)
		}
	}
	return nil
}

// Put writes one record; a nil value deletes its key. It returns the core's time of it, zero where the topic keeps the writer's.
func (s *Session) Put(ctx context.Context, topic Topic, key string, value []byte) (time.Time, error) {
	partition, leader := topic.of(key)
	s.wrote = true
	b := record.NewBuilder(record.BuilderOptions{Codec: record.Gzip})
	b.Add(time.Now().UnixMilli(), []byte(key), value, nil)
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(requestTimeout.Milliseconds())/2
	t, p := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = partition, b.Build(nil)
	t.Topic, t.TopicID, t.Partitions = topic.Name, topic.ID, append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	answer, err := node{s, leader}.Request(ctx, req)
	if err != nil {
		return time.Time{}, fmt.Errorf("write to %s: %w", topic.Name, err)
	}
	for _, t := range answer.(*kmsg.ProduceResponse).Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return time.Time{}, fmt.Errorf("write to %s: %w", topic.Name, err)
			}
			if p.LogAppendTime > 0 {
				return time.UnixMilli(p.LogAppendTime), nil
			}
		}
	}
	return time.Time{}, nil
}

// of is the partition of a key, as Kafka's clients choose it, and its leader.
func (t Topic) of(key string) (partition, leader int32) {
	partition = int32(kgo.StickyKeyPartitioner(nil).ForTopic(t.Name).Partition(&kgo.Record{Key: []byte(key)}, len(t.Leaders)))
	return partition, t.Leaders[partition]
}

// Ends returns the offset after the last record of each partition.
func (s *Session) Ends(ctx context.Context, topic Topic) ([]int64, error) {
	ends := make([]int64, len(topic.Leaders))
	for i, l := range s.logs(topic) {
		l.Uncommitted = true
		end, _, err := l.Offset(ctx, -1)
		if err != nil {
			return nil, fmt.Errorf("get the end offset of %s: %w", topic.Name, err)
		}
		ends[i] = end
	}
	return ends, nil
}
