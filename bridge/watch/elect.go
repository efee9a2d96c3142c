package watch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/client"
	"sluice/bridge/health"
	"sluice/bridge/internal/idle"
	"sluice/bridge/internal/state"
	"sluice/bridge/stream"
	"sluice/core/wait"
)

const (
	// deputyID is the client id of a member of the group that is not informed.
	deputyID = clientID + "-deputy"
	// roleInterval is how soon a deputy replaces the last informed bridge, or gives way to the first.
	roleInterval = 10 * time.Second
)

// isInformed reports whether the bridge has files with rules or targets. Other bridges lack the windows and the topics
// of those rules, so they lead only as deputies, while the group has no informed member.
func (w *Watcher) isInformed() bool {
	return hasFileRules(w.o.Stream.Rules()) || len(w.o.Targets()) > 0
}

// campaign takes part in the election of the leader until ctx ends.
func (w *Watcher) campaign(ctx context.Context, shared *kgo.Client) {
	serve := func(ctx context.Context) error { return w.serve(ctx, shared) }
	for ; ctx.Err() == nil; w.election.Wait(ctx) {
		err := state.Keep(ctx, shared, serve, stream.AlertTopic)
		if err != nil && ctx.Err() == nil {
			w.election.Set(err)
		}
	}
}

// serve is a member of the group, or stands by, for as long as its role stays the same.
func (w *Watcher) serve(ctx context.Context, shared *kgo.Client) error {
	id, err := w.role(ctx, shared)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var checking sync.WaitGroup
	defer checking.Wait()
	defer cancel()
	checking.Go(func() {
		for wait.Sleep(ctx, idle.Align(roleInterval)) {
			if now, err := w.role(ctx, shared); err == nil && now != id {
				cancel()
			}
		}
	})
	if id != "" {
		return w.elect(ctx, id)
	}
	w.election.Set(nil)
	<-ctx.Done()
	return nil
}

// role returns the client id with which to join the group, or "" to stay out of it.
func (w *Watcher) role(ctx context.Context, shared *kgo.Client) (string, error) {
	if w.isInformed() {
		return clientID, nil
	}
	groups, err := kadm.NewClient(shared).DescribeGroups(ctx, stream.BuiltinGroup)
	group := groups[stream.BuiltinGroup]
	if err = cmp.Or(err, group.Err); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return "", fmt.Errorf("describe the group: %w", err)
	}
	if slices.ContainsFunc(group.Members, func(m kadm.DescribedGroupMember) bool { return m.ClientID != deputyID }) {
		return "", nil
	}
	return deputyID, nil
}

// elect makes this bridge the leader while the group assigns it the alerts topic's only partition. The records are
// consumed only so that the group shows no lag.
func (w *Watcher) elect(ctx context.Context, id string) error {
	lead := func(leader bool) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
			w.election.Set(nil)
			w.mu.Lock()
			defer w.mu.Unlock()
			if len(partitions[stream.AlertTopic]) > 0 {
				w.leader = leader
			}
		}
	}
	member, err := client.New(w.o.Brokers, id, w.o.KgoOptions,
		kgo.ConsumerGroup(stream.BuiltinGroup), kgo.ConsumeTopics(stream.AlertTopic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.KeepControlRecords(),
		kgo.SessionTimeout(10*time.Second), kgo.HeartbeatInterval(2*time.Second),
		kgo.MetadataMinAge(tick), kgo.OnPartitionsAssigned(lead(true)), kgo.OnPartitionsRevoked(lead(false)),
		kgo.OnPartitionsLost(lead(false)))
	if err != nil {
		return err
	}
	defer member.Close() // it revokes the partition
	for ctx.Err() == nil {
		if err := member.PollFetches(ctx).Err(); health.Denied(err) { // the client recovers from other errors by itself
			return err
		}
	}
	return nil
}
