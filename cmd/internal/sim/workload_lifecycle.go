package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/wait"
	"sluice/loadtest/history"
)

func init() { register("lifecycle", 0.2, newLifecycle) }

const (
	lifecycleTopic         = "lifecycle"
	lifecyclePartitionsMax = 4
)

// lifecycle writes to a topic while it deletes records, adds partitions, and deletes and recreates the topic. It
// addresses the topic by id where the protocol allows, because a request may arrive after the topic was recreated.
type lifecycle struct {
	w         *world
	client    *kgo.Client
	admin     *kadm.Client
	retention bool // the topic keeps only a few segments

	topic   kadm.TopicDetail // zero while unknown
	deleted map[kadm.TopicID]bool
	sent    int64
	// These are about the topic with the id life.
	life    kadm.TopicID
	acked   map[history.Place]string
	trimmed map[int32]int64 // by partition: DeleteRecords has confirmed this start offset
	allowed map[int32]int64 // by partition: DeleteRecords may have set this start offset
	// late are DeleteRecords requests without a response, which may trim any later life.
	late map[int32]int64
}

func newLifecycle(w *world) workload {
	return &lifecycle{w: w, retention: w.chance(0.5), deleted: map[kadm.TopicID]bool{}, late: map[int32]int64{}}
}

func (l *lifecycle) setup(ctx context.Context) error {
	l.client = l.w.kafka("lifecycle", kgo.RequestRetries(0))
	l.admin = kadm.NewClient(l.client)
	l.admin.SetTimeoutMillis(2000)
	return retry(ctx, func() error { return l.find(ctx) })
}

// find looks the topic up, and creates it if it does not exist.
func (l *lifecycle) find(ctx context.Context) error {
	req := kmsg.NewPtrMetadataRequest() // kadm would use the client's cache
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(lifecycleTopic)}}
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return err
	}
	t := resp.Topics[0]
	if err := kerr.ErrorForCode(t.ErrorCode); err != nil || l.deleted[t.TopicID] {
		configs := map[string]string{}
		if l.retention {
			configs["retention.bytes"], configs["internal.segment.bytes"] = "3000", "2048"
		}
		_, err := l.admin.CreateTopic(ctx, 1, int16(l.w.settings.replicas), l.w.topicConfigs(configs), lifecycleTopic)
		return errors.Join(errors.New("the test topic is not in the cluster's metadata yet"), err)
	}
	l.topic = kadm.TopicDetail{ID: t.TopicID, Partitions: kadm.PartitionDetails{}}
	for _, p := range t.Partitions {
		l.topic.Partitions[p.Partition] = kadm.PartitionDetail{Partition: p.Partition, Leader: p.Leader}
	}
	if l.life != l.topic.ID {
		l.life, l.acked = l.topic.ID, map[history.Place]string{}
		l.trimmed, l.allowed = map[int32]int64{}, map[int32]int64{}
	}
	return nil
}

func (l *lifecycle) run(ctx context.Context) {
	for wait.Sleep(ctx, l.w.between(0, 200*time.Millisecond)) {
		var err error
		switch x := l.w.rand.IntN(100); {
		case len(l.topic.Partitions) == 0:
			err = l.find(ctx)
		case x < 2:
			err = l.delete(ctx)
		case x < 5 && len(l.topic.Partitions) < lifecyclePartitionsMax:
			_, err = l.admin.UpdatePartitions(ctx, len(l.topic.Partitions)+1, lifecycleTopic)
			l.topic = kadm.TopicDetail{}
			l.w.count("partitions added")
		case x < 12:
			err = l.trim(ctx)
		default:
			err = l.write(ctx)
		}
		if err != nil {
			l.topic = kadm.TopicDetail{}
		}
	}
}

// delete repeats its request until the topic is gone, so that no request can take effect unnoticed.
func (l *lifecycle) delete(ctx context.Context) error {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis, req.Topics = 2000, []kmsg.DeleteTopicsRequestTopic{{TopicID: l.life}}
	l.deleted[l.life], l.topic = true, kadm.TopicDetail{}
	l.w.count("topic recreated")
	return retry(context.WithoutCancel(ctx), func() error {
		resp, err := req.RequestWith(context.WithoutCancel(ctx), l.client)
		if err == nil && resp.Topics[0].ErrorCode != kerr.UnknownTopicID.Code {
			err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		}
		return err
	})
}

func (l *lifecycle) write(ctx context.Context) error {
	p := pick(l.w, l.topic.Partitions.Sorted()...)
	l.sent++
	value := l.w.numbered(l.life.String(), l.sent, 600)
	req := kmsg.NewPtrProduceRequest()
	req.Topics = []kmsg.ProduceRequestTopic{{
		TopicID: l.life, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p.Partition, Records: batchOf(value)}},
	}}
	resp, err := req.RequestWith(ctx, l.client.Broker(int(p.Leader)))
	if err != nil {
		return err
	}
	result := resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(result.ErrorCode); err != nil {
		return err
	}
	l.acked[history.Place{Partition: p.Partition, Offset: result.BaseOffset}] = string(value)
	l.w.progress("writes to a recreated topic")
	return nil
}

func (l *lifecycle) trim(ctx context.Context) error {
	for at := range l.acked { // a random one
		l.allowed[at.Partition] = max(l.allowed[at.Partition], at.Offset)
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.TimeoutMillis, req.Topics = 1000, []kmsg.DeleteRecordsRequestTopic{{
			Topic:      lifecycleTopic,
			Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: at.Partition, Offset: at.Offset}},
		}}
		resp, err := req.RequestWith(ctx, l.client.Broker(int(l.topic.Partitions[at.Partition].Leader)))
		if err != nil {
			l.late[at.Partition] = max(l.late[at.Partition], at.Offset)
			return err
		}
		if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); err != nil {
			return err
		}
		l.trimmed[at.Partition] = max(l.trimmed[at.Partition], at.Offset)
		l.w.count("records deleted")
		break
	}
	return nil
}

func (l *lifecycle) verify(ctx context.Context) error {
	life := l.life
	if err := retry(ctx, func() error { return l.find(ctx) }); err != nil {
		return err
	}
	if l.life != life && !l.deleted[life] {
		return fmt.Errorf("the topic's id is now %v, but the test never deleted the topic with the previous id %v",
			l.life, life)
	}
	partitions := 1
	for at := range l.acked {
		partitions = max(partitions, int(at.Partition)+1)
	}
	records, err := l.w.readGrown(ctx, lifecycleTopic, partitions)
	if err != nil {
		return err
	}
	var starts kadm.ListedOffsets // after the read, because retention may have overtaken the reader
	if err := retry(ctx, func() (err error) {
		starts, err = l.admin.ListStartOffsets(ctx, lifecycleTopic)
		return errors.Join(err, checkListed(starts, lifecycleTopic, partitions))
	}); err != nil {
		return err
	}
	hasRecords := map[int32]bool{}
	for _, r := range records {
		at := history.Place{Partition: r.Partition, Offset: r.Offset}
		hasRecords[r.Partition] = true
		switch value, acked := l.acked[at]; {
		case parseNumbered(r).Writer != l.life.String():
			return fmt.Errorf("the record at %+v has the value %.40q, "+
				"which was written before the topic was deleted and recreated", at, r.Value)
		case r.Offset < l.trimmed[r.Partition]:
			return fmt.Errorf("the record at %+v reappeared after the deletion of records below offset %d",
				at, l.trimmed[r.Partition])
		case acked && value != string(r.Value):
			return fmt.Errorf("the record at %+v has the value %.40q instead of %.40q", at, r.Value, value)
		}
		delete(l.acked, at)
	}
	for at := range l.acked {
		switch {
		case at.Offset < max(l.allowed[at.Partition], l.late[at.Partition]):
		case l.retention && hasRecords[at.Partition] && at.Offset < starts[lifecycleTopic][at.Partition].Offset:
			l.w.count("records expired")
		default:
			return fmt.Errorf("the acknowledged record at %+v is lost", at)
		}
	}
	return nil
}
