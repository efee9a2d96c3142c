package state

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/idle"
	"sluice/core/topiclog"
	"sluice/core/wait"
)

// keepInterval is how soon Keep finds that a topic was deleted.
const keepInterval = 5 * time.Second

// ErrRecreated is the cause with which Keep ends its context.
var ErrRecreated = errors.New("a system topic was deleted or recreated")

// Keep creates the topics that are missing, and calls run with a context that ends when one of them is deleted or
// recreated. It is for the members of consumer groups, whose clients cannot continue in another topic with the name.
// It returns the error of run, or ErrRecreated.
func Keep(ctx context.Context, client *kgo.Client, run func(context.Context) error, topics ...string) error {
	first, err := ensure(ctx, client, topics)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var checking sync.WaitGroup
	checking.Go(func() {
		for wait.Sleep(ctx, idle.Align(keepInterval)) {
			ids, err := ensure(ctx, client, topics)
			if err == nil && !slices.Equal(ids, first) { // run reports other failures
				cancel(ErrRecreated)
			}
		}
	})
	err = run(ctx)
	cancel(nil)
	checking.Wait()
	if errors.Is(context.Cause(ctx), ErrRecreated) {
		return ErrRecreated
	}
	return err
}

func ensure(ctx context.Context, client *kgo.Client, topics []string) (ids [][16]byte, err error) {
	for _, topic := range topics {
		logs, err := topiclog.Describe(ctx, client, topic)
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			if err := topiclog.Create(ctx, kadm.NewClient(client), topic); err != nil {
				return nil, err
			}
			logs, err = topiclog.Describe(ctx, client, topic)
		}
		if err != nil {
			return nil, fmt.Errorf("describe topic %s: %w", topic, err)
		}
		ids = append(ids, logs[0].TopicID)
	}
	return ids, nil
}
