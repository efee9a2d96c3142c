package readingtopic

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/bridge/client"
	"sluice/core/wait"
)

const (
	// checkInterval is how soon new, deleted and extended topics are noticed while no records arrive.
	checkInterval = 2 * time.Second
	// requestTimeout is how soon an unreachable cluster is reported.
	requestTimeout = 10 * time.Second
)

// errTopicsChanged ends a session without a failure. The next session uses the new topics and partitions.
var errTopicsChanged = errors.New("an input topic was created or deleted, or has new partitions")

type topicState struct {
	id         [16]byte
	partitions int
}

// describe returns the inputs and the output topic, as far as they exist. It bypasses the client's metadata cache.
func (w *Writer) describe(ctx context.Context, client *kgo.Client) (map[string]topicState, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range slices.Concat(w.o.Inputs, []string{w.o.Topic}) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("describe the topics: %w", err)
	}
	topics := map[string]topicState{}
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err == nil {
			topics[*t.Topic] = topicState{t.TopicID, len(t.Partitions)}
		} else if !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil, fmt.Errorf("describe topic %s: %w", *t.Topic, err)
		}
	}
	return topics, nil
}

// prepare waits until an input exists, creates the output topic if it is missing, and returns the existing inputs.
func (s *session) prepare(ctx context.Context) (inputs []string, err error) {
	client, err := client.New(s.o.Brokers, clientID, s.o.KgoOptions)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	for {
		if s.topics, err = s.describe(ctx, client); err != nil {
			return nil, err
		}
		var missing []string
		for _, name := range s.o.Inputs {
			if _, exists := s.topics[name]; exists {
				inputs = append(inputs, name)
			} else {
				missing = append(missing, name)
			}
		}
		s.update(func(status *Status) { status.MissingTopics = missing })
		if len(inputs) > 0 {
			return inputs, s.createOutput(ctx, client)
		}
		s.health.Set(nil)
		if !wait.Sleep(ctx, checkInterval) {
			return nil, ctx.Err()
		}
	}
}

func (s *session) createOutput(ctx context.Context, client *kgo.Client) error {
	if _, exists := s.topics[s.o.Topic]; exists {
		return nil
	}
	_, err := kadm.NewClient(client).CreateTopic(ctx, -1, -1, s.o.TopicConfigs, s.o.Topic)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("create topic %s: %w", s.o.Topic, err)
	}
	return errTopicsChanged
}

// checkTopics returns errTopicsChanged unless the topics are still those with which the session began.
func (s *session) checkTopics(ctx context.Context) error {
	topics, err := s.describe(ctx, s.kafka.Client())
	if err == nil && !maps.Equal(topics, s.topics) {
		return errTopicsChanged
	}
	return err
}
