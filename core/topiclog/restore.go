package topiclog

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/systopic"
)

// restoreEnd is the value in systopic.Restores that ends the restore of a partition; see bridge/position/FORMAT.md.
const restoreEnd = "\x01e"

var errRestoring = errors.New("a restore has not finished writing it: wait, or run an interrupted restore again")

// restores is a Handler that finds the restores into one topic.
type restores struct {
	topicID string
	ended   map[string]bool // by the key that names the restore of one partition
}

func (s *restores) Reset(Reason) { clear(s.ended) }
func (s *restores) CaughtUp()    {}

func (s *restores) Apply(r *kgo.Record) {
	var key struct {
		Source string `json:"source_id"`
		Target string `json:"target_id"`
	}
	if json.Unmarshal(r.Key, &key) == nil && key.Target == s.topicID && key.Source != key.Target {
		s.ended[string(r.Key)] = s.ended[string(r.Key)] || string(r.Value) == restoreEnd
	}
}

// checkNoRestore returns errRestoring while a restore is writing a topic. Sluice lets every client read the evidence.
// Kafka may not, and the reader then continues without it.
func checkNoRestore(ctx context.Context, client *kgo.Client, topic Log) error {
	s := restores{base64.StdEncoding.EncodeToString(topic.TopicID[:]), map[string]bool{}}
	logs, err := Describe(ctx, client, systopic.Restores)
	if err == nil {
		err = Read(ctx, logs, new(Position), &s)
	}
	if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) && !errors.Is(err, kerr.TopicAuthorizationFailed) {
		return fmt.Errorf("look for a restore of topic %s: %w", topic.Topic, err)
	}
	for _, ended := range s.ended {
		if !ended {
			return fmt.Errorf("read topic %s: %w", topic.Topic, errRestoring)
		}
	}
	return nil
}
