package workload

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/loadtest/history"
	"sluice/loadtest/internal/wait"
)

const (
	// sharePause is the pause between two polls of a member, so that the group costs little.
	sharePause = 200 * time.Millisecond
	// ackPatience is how long a member waits for the answers to what it has accepted.
	ackPatience = 10 * time.Second
	// releasedOf: one of so many records is given back when it comes for the first time.
	releasedOf = 20
	// deliveriesMax is the highest delivery limit. Each fetch that a member abandons during a fault can use one up.
	deliveriesMax = "10"
)

// shares is a share group that reads the numbered records.
type shares struct {
	s   *Set
	log *history.Shares
}

// newShares has the group begin with the first record.
func (s *Set) newShares(ctx context.Context, client *kgo.Client) (*shares, error) {
	g := &shares{s: s, log: s.c.History.Shares(s.topic)}
	group := kmsg.NewIncrementalAlterConfigsRequestResource()
	group.ResourceType, group.ResourceName = kmsg.ConfigResourceTypeGroupConfig, g.id()
	group.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{
		{Name: "share.auto.offset.reset", Value: new("earliest")},
		{Name: "share.delivery.count.limit", Value: new(deliveriesMax)},
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, group)
	return g, patiently(ctx, "configure group "+g.id(), func() error {
		resp, err := req.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			err = errors.Join(err, kerr.ErrorForCode(r.ErrorCode))
		}
		return err
	})
}

func (g *shares) Name() string { return "share group " + g.id() }

func (g *shares) id() string { return g.s.c.Prefix + "-shares" }

func (g *shares) Run(ctx context.Context) error {
	return all(ctx, make([]struct{}, g.s.c.Sharers), func(ctx context.Context, _ struct{}) error {
		return g.member(ctx, func() bool { return false })
	})
}

// member takes records and accepts them until ctx ends or done says so.
func (g *shares) member(ctx context.Context, done func() bool) error {
	m := &sharer{g: g}
	var err error
	m.client, err = g.s.c.client(kgo.ShareGroup(g.id()), kgo.ConsumeTopics(g.s.topic.Name()), kgo.FetchMaxWait(fetchWait), kgo.ShareAckCallback(m.answered))
	if err != nil {
		return err
	}
	defer m.client.Close()
	for ctx.Err() == nil && !done() {
		m.poll(ctx)
		wait.Sleep(ctx, sharePause)
	}
	return nil
}

// sharer is a member.
type sharer struct {
	g      *shares
	client *kgo.Client
	mu     sync.Mutex
	failed map[int32]bool // partitions of which an acceptance was refused, or lost
}

func (m *sharer) answered(_ *kgo.Client, results kgo.ShareAckResults) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range results {
		if r.Err != nil {
			m.failed[r.Partition] = true
			m.g.s.c.Logger.Debug("share acknowledgement", "partition", r.Partition, "error", r.Err)
		}
	}
}

// poll takes what there is, accepts most of it, gives some back, and waits for the answers.
func (m *sharer) poll(ctx context.Context) {
	wait, cancel := context.WithTimeout(ctx, fetchWait)
	fetches := m.client.PollFetches(wait)
	cancel()
	fetches.EachError(func(_ string, _ int32, err error) {
		if wait.Err() == nil {
			m.g.s.stats.Errors.Add(1)
			m.g.s.c.Logger.Debug("share fetch", "error", err)
		}
	})
	m.mu.Lock()
	m.failed = map[int32]bool{}
	m.mu.Unlock()
	var accepted []*kgo.Record
	fetches.EachRecord(func(r *kgo.Record) {
		if r.DeliveryCount() == 1 && r.Offset%releasedOf == 0 {
			r.Ack(kgo.AckRelease)
			return
		}
		r.Ack(kgo.AckAccept)
		accepted = append(accepted, r)
	})
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), ackPatience)
	defer cancel()
	err := m.client.FlushAcks(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range accepted {
		ok := err == nil && !m.failed[r.Partition]
		m.g.log.Accepted(r.Partition, r.Offset, ok)
		if ok {
			m.g.s.stats.Accepted.Add(1)
		}
	}
}

// Finish lets one more member work off what is left. Then all that the group has done must have been accepted.
func (g *shares) Finish(ctx context.Context) error {
	client, err := g.s.c.client()
	if err != nil {
		return err
	}
	defer client.Close()
	left := errLeft
	looked := time.Now()
	err = g.member(ctx, func() bool {
		if time.Since(looked) >= time.Second {
			left, looked = g.judge(ctx, kadm.NewClient(client)), time.Now()
		}
		return left == nil
	})
	return errors.Join(err, left)
}

var errLeft = errors.New("the share group has unprocessed records")

// judge returns an error until the group has done everything.
func (g *shares) judge(ctx context.Context, adm *kadm.Client) error {
	topic := g.s.topic.Name()
	ends, err := adm.ListEndOffsets(ctx, topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return fmt.Errorf("list end offsets: %w", err)
	}
	groups, err := adm.DescribeShareGroupOffsets(ctx, g.id())
	if err = errors.Join(err, groups[g.id()].Err); err != nil {
		return fmt.Errorf("describe share group offsets: %w", err)
	}
	at := groups[g.id()].Offsets[topic]
	for p := range g.s.topic.Partitions() {
		if end, _ := ends.Lookup(topic, p); end.Offset > 0 && at[p].StartOffset < end.Offset {
			return fmt.Errorf("%w: start offset %d, end offset %d in partition %d",
				errLeft, at[p].StartOffset, end.Offset, p)
		}
	}
	for p := range g.s.topic.Partitions() {
		g.log.Done(p, at[p].StartOffset)
	}
	return nil
}
