package topiclog

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/leader"
	"sluice/core/systopic"
	"sluice/core/wait"
)

// attemptsMax allows for a topic that is deleted during a write, and for nodes that learn of the new one late.
const attemptsMax = 4

// Create creates a topic with its standard settings, unless it exists. It needs the permission to create in both cases.
func Create(ctx context.Context, admin *kadm.Client, topic string) error {
	standard, configs := systopic.Standard(topic), map[string]*string{}
	for name, value := range standard.Configs {
		configs[name] = &value
	}
	_, err := admin.CreateTopic(ctx, standard.Partitions, -1, configs, topic)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	return nil
}

// Append writes records to system topics. It creates a topic that is missing, and continues in one that was recreated,
// except with a transactional client, whose owner must begin again. Each error names its topic, and a topic that fails
// does not keep the others from being written. The results are in no order.
//
// After a timeout the records may still be stored, until the client is closed.
func Append(ctx context.Context, client *kgo.Client, records ...*kgo.Record) (results kgo.ProduceResults) {
	transactional := client.OptValue(kgo.TransactionalID) != ""
	for attempt := 1; len(records) > 0; attempt++ {
		tried := appendOnce(ctx, client, records, attempt > 1)
		records = nil
		for _, r := range tried {
			gone := errors.Is(r.Err, kerr.UnknownTopicID) || errors.Is(r.Err, kerr.UnknownTopicOrPartition)
			switch {
			case gone && !transactional && attempt < attemptsMax:
				records = append(records, r.Record)
				continue
			case errors.Is(r.Err, kerr.TopicAuthorizationFailed), errors.Is(r.Err, kerr.ClusterAuthorizationFailed):
				r.Err = fmt.Errorf("no permission to write to topic %s: %w", r.Record.Topic, r.Err)
			case r.Err != nil:
				r.Err = fmt.Errorf("write to topic %s: %w", r.Record.Topic, r.Err)
			}
			results = append(results, r)
		}
		if len(records) > 0 {
			wait.Sleep(ctx, leader.PollInterval)
		}
	}
	return results
}

func appendOnce(ctx context.Context, client *kgo.Client, records []*kgo.Record, again bool) kgo.ProduceResults {
	var failed kgo.ProduceResults
	req, problems := kmsg.NewPtrMetadataRequest(), map[string]error{}
	for _, r := range records {
		if problems[r.Topic] == nil {
			problems[r.Topic] = errOmitted
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &r.Topic})
		}
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		for _, r := range records {
			failed = append(failed, kgo.ProduceResult{Record: r, Err: err})
		}
		return failed
	}
	for _, t := range resp.Topics {
		if t.Topic != nil {
			problems[*t.Topic] = prepare(ctx, client, t, again)
		}
	}
	var ready []*kgo.Record
	for _, r := range records {
		if err := problems[r.Topic]; err != nil {
			failed = append(failed, kgo.ProduceResult{Record: r, Err: err})
		} else {
			ready = append(ready, r)
		}
	}
	return append(failed, leader.ProduceSync(ctx, client, ready...)...)
}

// prepare returns why a topic cannot be written. The producer waits for the end of an election by itself.
func prepare(ctx context.Context, client *kgo.Client, t kmsg.MetadataResponseTopic, again bool) error {
	err := kerr.ErrorForCode(t.ErrorCode)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return Create(ctx, kadm.NewClient(client), *t.Topic)
	case err != nil && !kerr.IsRetriable(err):
		return err
	case err == nil && again:
		adopt(client, *t.Topic, t.TopicID)
	}
	return nil
}

// adoptions has a *sync.Once for each recreated topic that an open client has met.
var adoptions sync.Map

// adopt makes a client forget the earlier topics with a name, once for all its goroutines. A second purge would restart
// the sequence numbers in the new topic, which would then acknowledge a record as a duplicate without storing it.
func adopt(client *kgo.Client, topic string, id [16]byte) {
	key := [2]any{client, id}
	once, _ := adoptions.LoadOrStore(key, new(sync.Once))
	once.(*sync.Once).Do(func() {
		client.PurgeTopicsFromProducing(topic)
		context.AfterFunc(client.Context(), func() { adoptions.Delete(key) })
	})
}
