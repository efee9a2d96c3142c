// Package topics creates topics with their standard settings, which core/systopic defines. For Sluice's own topics,
// these are the only settings that the core accepts from a user who is not an administrator.
package topics

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/core/topiclog"
)

// Create creates a topic unless it exists. It needs the permission to create the topic in both cases.
func Create(ctx context.Context, admin *kadm.Client, topic string) error {
	return topiclog.Create(ctx, admin, topic)
}

// Ensure is like Create, but needs only the permission to describe a topic that exists.
func Ensure(ctx context.Context, admin *kadm.Client, topic string) error {
	found, err := admin.ListTopics(ctx, topic)
	if err == nil {
		err = found[topic].Err
	}
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return Create(ctx, admin, topic)
	}
	if err != nil {
		return fmt.Errorf("describe topic %s: %w", topic, err)
	}
	return nil
}
