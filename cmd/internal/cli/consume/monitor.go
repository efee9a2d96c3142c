package consume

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

	"sluice/core/admin"
	"sluice/core/leader"
)

const (
	// refreshInterval applies while all partitions are available, and retryInterval otherwise.
	refreshInterval = 5 * time.Second
	retryInterval   = 500 * time.Millisecond
	// errorDelay lets similar errors of the client share one refresh.
	errorDelay = 100 * time.Millisecond
)

// monitor refreshes the state of the topics until the context is done.
func (r *consumer) monitor(ctx context.Context) {
	silent := time.Time{} // since when no node responds
	reported := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(r.pause()):
		case <-r.recheck:
			time.Sleep(errorDelay)
		}
		recheck, cancel := context.WithTimeout(ctx, r.Timeout)
		begin, err := r.refresh(recheck)
		cancel()
		if r.group == "" {
			r.client.AddConsumePartitions(begin)
		}
		var fatal *fatalError
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			silent, reported = time.Time{}, false
		case errors.As(err, &fatal):
			r.fail(err)
			return
		case silent.IsZero():
			silent = time.Now()
		case time.Since(silent) > r.Timeout && r.until != nil:
			r.fail(fmt.Errorf("consume: no node responds: %w", err))
			return
		case time.Since(silent) > r.Timeout && !reported:
			reported = true
			r.note("no node responds: %v; waiting", err)
		}
	}
}

// fatalError ends the command.
type fatalError struct{ error }

func (f *fatalError) Unwrap() error { return f.error }

func (r *consumer) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.err = err
	r.mu.wake()
}

// pause returns the time until the next refresh.
func (r *consumer) pause() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.group != "" && (r.until != nil || !r.mu.member.now) {
		return retryInterval
	}
	for _, t := range r.mu.topics {
		if !t.known || t.missingCount > 0 {
			return retryInterval
		}
		for _, p := range t.parts {
			if !p.absent.IsZero() || r.group == "" && !p.listed {
				return retryInterval
			}
		}
	}
	return refreshInterval
}

// starts are partitions to start consuming, with their offsets.
type starts map[string]map[int32]kgo.Offset

func (s starts) of(topic string) map[int32]kgo.Offset {
	if s[topic] == nil {
		s[topic] = make(map[int32]kgo.Offset)
	}
	return s[topic]
}

// refresh compares the cluster's metadata with the partitions being read.
func (r *consumer) refresh(ctx context.Context) (starts, error) {
	begin := make(starts)
	found, err := kadm.NewClient(r.metadata).Metadata(ctx, r.names...)
	if err != nil {
		return begin, err
	}
	r.nodes = found.Brokers
	for _, name := range r.names {
		t := found.Topics[name]
		switch {
		case errors.Is(t.Err, kerr.UnknownTopicOrPartition):
			err = r.missing(name)
		case t.Err != nil && kerr.IsRetriable(t.Err):
		case t.Err != nil:
			err = &fatalError{t.Err}
		default:
			err = r.present(ctx, t, begin)
		}
		if err != nil {
			return begin, fmt.Errorf("consume %s: %w", name, err)
		}
	}
	if r.group != "" && r.checkCoordinator(ctx) && r.until != nil {
		return begin, r.checkGroupProgress(ctx)
	}
	return begin, nil
}

// missing handles a topic that does not exist. Metadata can be stale, so it counts as deleted the second time.
func (r *consumer) missing(name string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.mu.topics[name]
	if !t.known && r.until != nil {
		return &fatalError{kerr.UnknownTopicOrPartition}
	}
	if t.missingCount++; t.known && t.missingCount < 2 {
		return nil
	}
	switch {
	case t.known && r.until != nil:
		return &fatalError{errors.New("the topic was deleted")}
	case t.reported:
	case t.known:
		r.note("topic %s was deleted; waiting for it to be recreated", name)
	default:
		r.note("topic %s does not exist; waiting for it", name)
	}
	t.reported = true
	return nil
}

// present handles a topic that exists.
func (r *consumer) present(ctx context.Context, found kadm.TopicDetail, begin starts) error {
	if err := r.checkPartitions(found); err != nil {
		return err
	}
	r.verify(ctx, found)
	switch r.compare(found, begin) {
	case topicPast:
		return nil
	case topicNew:
		r.client.PurgeTopicsFromConsuming(found.Topic)
		if r.group != "" {
			r.client.AddConsumeTopics(found.Topic)
		}
	}
	ends := r.ends(ctx, found)
	silent := slices.DeleteFunc(found.Partitions.Sorted(), func(p kadm.PartitionDetail) bool {
		_, responds := ends[p.Partition]
		return responds || !r.wanted(p.Partition)
	})
	reached := admin.ReachLeaders(ctx, r.metadata, silent...)
	if toList := r.update(found, ends, reached, r.unreadable(ctx, found, ends)); len(toList) > 0 {
		r.listed(found.Topic, r.spans(ctx, found.Topic, toList, ends), begin)
	}
	return nil
}

// ends lists the end offsets of the selected partitions. A partition that does not respond is unavailable, even if
// the metadata names a leader: that leader may have lost its majority.
func (r *consumer) ends(ctx context.Context, found kadm.TopicDetail) map[int32]int64 {
	var selected []int32
	for _, p := range found.Partitions.Sorted() {
		if p.Leader >= 0 && r.wanted(p.Partition) {
			selected = append(selected, p.Partition)
		}
	}
	return r.offsets(ctx, found.Topic, selected, admin.Latest)
}

func (r *consumer) wanted(partition int32) bool {
	return len(r.partitions) == 0 || slices.Contains(r.partitions, partition)
}

// checkPartitions rejects --partition values that do not exist.
func (r *consumer) checkPartitions(found kadm.TopicDetail) error {
	for _, p := range r.partitions {
		if _, ok := found.Partitions[p]; !ok {
			return &fatalError{fmt.Errorf("partition %d does not exist: the topic has partitions 0 to %d",
				p, len(found.Partitions)-1)}
		}
	}
	return nil
}

// topicChange is how a topic in the metadata relates to the one being read.
type topicChange int

const (
	topicSame topicChange = iota
	topicPast             // a deleted topic: the metadata is stale
	topicNew              // the client must restart it
)

// compare resets the state of a topic that was recreated.
func (r *consumer) compare(found kadm.TopicDetail, begin starts) topicChange {
	r.mu.Lock()
	defer r.mu.Unlock()
	t, id := r.mu.topics[found.Topic], [16]byte(found.ID)
	switch {
	case t.rolledBack && t.id == id:
		r.note("topic %s was rolled back or truncated; reading it from the beginning", found.Topic)
		rewind := map[int32]bool{}
		for partition, p := range t.parts {
			rewind[partition] = p.assigned
		}
		*t = topicState{known: true, recreated: true, past: t.past, rewind: rewind, parts: map[int32]*partitionState{}}
		return topicNew
	case !t.known || t.id == id && !t.stuck:
		return topicSame
	case slices.Contains(t.past, id):
		return topicPast
	case t.id == id: // the client has the previous id; resume at the same offsets
		t.stuck = false
		for partition, p := range t.parts {
			if r.group == "" && p.listed && (r.until == nil || !p.done()) {
				begin.of(found.Topic)[partition] = kgo.NewOffset().At(p.next)
			}
		}
		return topicNew
	}
	r.note("topic %s was recreated; reading it from the beginning", found.Topic)
	*t = topicState{known: true, recreated: true, past: append(t.past, t.id), parts: map[int32]*partitionState{}}
	return topicNew
}

// update records which partitions exist and which are unavailable. It returns those that need offsets, with their
// start position.
func (r *consumer) update(
	found kadm.TopicDetail, ends map[int32]int64, reached map[int32]bool, unreadable map[int32]error,
) map[int32]admin.Position {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.mu.topics[found.Topic]
	first := !t.known && !t.reported
	toList := make(map[int32]admin.Position)
	for _, detail := range found.Partitions.Sorted() {
		if !r.wanted(detail.Partition) {
			continue
		}
		p := t.parts[detail.Partition]
		if p == nil {
			p = &partitionState{late: !first, assigned: r.group == "", next: unknownOffset}
			t.parts[detail.Partition] = p
		}
		var cause *admin.PartitionError
		if _, responds := ends[detail.Partition]; !responds {
			cause = admin.DiagnosePartition(r.nodes, reached, detail, nil)
		} else if err := unreadable[detail.Partition]; err != nil {
			cause = &admin.PartitionError{Partition: detail.Partition, Err: err}
		}
		r.setAvailabilityLocked(found.Topic, p, detail.Partition, cause)
		if p.absent.IsZero() && !p.listed && (r.group == "" || r.until != nil) {
			toList[detail.Partition] = r.fromLocked(t, p)
		}
	}
	t.id, t.known, t.missingCount, t.reported = [16]byte(found.ID), true, 0, false
	return toList
}

// gracePeriod is how long a partition may be without a leader before that is reported.
func (r *consumer) gracePeriod() time.Duration { return min(leader.Timeout, r.Timeout) }

// setAvailabilityLocked records why a partition is unavailable, or nil, and reports an outage after the grace period.
func (r *consumer) setAvailabilityLocked(topic string, p *partitionState, partition int32,
	cause *admin.PartitionError) {
	if cause == nil {
		if p.reported {
			r.note("%s partition %d is available again", topic, partition)
		}
		p.absent, p.reported = time.Time{}, false
		return
	}
	if p.absent.IsZero() {
		p.absent = time.Now()
	}
	p.cause = cause
	if r.until != nil {
		r.mu.wake() // so that finished can time out
	} else if p.assigned && !p.reported && time.Since(p.absent) > r.gracePeriod() {
		p.reported = true
		r.note("%s %v; waiting for the partition to become available", topic, p.cause)
	}
}

// fromLocked returns the start position. A partition that appeared after the start is read from its beginning.
func (r *consumer) fromLocked(t *topicState, p *partitionState) admin.Position {
	if t.recreated || p.late && (r.from.Kind == admin.AtEnd || r.from.Kind == admin.FromEnd) {
		return admin.Position{Kind: admin.AtStart}
	}
	return r.from
}

// listed records the spans of partitions, and adds them to begin.
func (r *consumer) listed(topic string, spans map[int32]span, begin starts) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for partition, s := range spans {
		p := r.partLocked(topic, partition)
		p.span, p.listed = s, true
		if p.next == unknownOffset {
			p.next = s.from
		}
		if r.group == "" && (r.until == nil || !p.done()) {
			begin.of(topic)[partition] = kgo.NewOffset().At(s.from)
		}
	}
	r.mu.wake()
}

// finished reports whether the requested ranges were read. An unavailable partition fails after the grace period.
func (r *consumer) finished(now time.Time) (bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.err != nil || r.until == nil {
		return r.mu.err != nil, r.mu.err
	}
	var failed []error
	assigned := 0
	for _, name := range r.names {
		parts := r.mu.topics[name].parts
		for _, partition := range slices.Sorted(maps.Keys(parts)) {
			p := parts[partition]
			if !p.assigned {
				continue
			}
			assigned++
			switch {
			case p.done():
			case !p.absent.IsZero() && now.Sub(p.absent) > r.gracePeriod():
				failed = append(failed, fmt.Errorf("consume %s: %w", name, p.cause))
			default:
				return false, nil
			}
		}
	}
	if r.group != "" && assigned == 0 && !r.mu.others {
		idle := !r.mu.idle.IsZero() && now.Sub(r.mu.idle) > r.gracePeriod()
		if idle {
			r.note("nothing to read: all partitions are assigned to other members of group %s", r.group)
		}
		return idle, nil
	}
	return true, errors.Join(failed...)
}
