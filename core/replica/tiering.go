package replica

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"strconv"
	"sync"
	"time"

	"sluice/core/internal/tier"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/shard"
	"sluice/core/wait"
)

const (
	// tierWorkers partitions are uploaded at the same time. Each upload holds about 20 MiB.
	tierWorkers = 4
	// The tiered partitions are checked every tierPoll, or less often if that would leave less than tierPollEach for
	// each.
	tierPoll     = time.Second
	tierPollEach = time.Millisecond
	// tierRetryMax is the longest wait after a failure.
	tierRetryMax = 10 * time.Second
	// tierAttempts are made for one request, so that a single 503 does not restart the upload of a large segment.
	tierAttempts = 3
)

// tiering runs the keepers of the tiered partitions that this node leads, and the purges if it leads the metadata.
type tiering struct {
	h     *Host
	store *tier.Store   // nil if the node has none
	more  wait.Notifier // a keeper has more to do at once
	// probing is held during a probe.
	probing chan struct{}

	mu struct {
		sync.Mutex
		kept       map[partition.Key]*scheduled
		purgeError error
		comparison comparison
	}
}

func newTiering(h *Host) *tiering {
	t := &tiering{h: h, probing: make(chan struct{}, 1)}
	if h.o.TierStore == nil {
		return t
	}
	pace := func(setting string) func(context.Context, int64) error {
		rate := func() int64 { return int64(min(h.brokerNumber(setting, math.MaxInt64), 1<<50)) }
		return partition.NewThrottle(rate).Wait
	}
	h.o.TierStore.LimitAttempts(tierAttempts)
	h.o.TierStore.OmitMD5()
	t.store = tier.New(tier.Options{
		Objects: h.o.TierStore, Cluster: func() string { return h.Image().ClusterID() },
		Interval: h.o.RetentionInterval, CacheBytes: h.o.TierCacheBytes, Logger: h.log,
		ScrubBytesPerSecond: h.o.TierScrubBytesPerSecond,
		PaceUpload:          pace("remote.log.manager.copy.max.bytes.per.second"),
		PaceDownload:        pace("remote.log.manager.fetch.max.bytes.per.second"),
	})
	return t
}

// HasTierStore reports whether this node has a store for tiered storage.
func (h *Host) HasTierStore() bool { return h.tiering.store != nil }

func (t *tiering) run(ctx context.Context) {
	if t.store == nil {
		return
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { t.store.Run(ctx) })
	for changed := t.h.Changed(); t.h.Image().ClusterID() == ""; changed = t.h.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
	wg.Go(func() { t.probe(ctx) })
	wg.Go(func() { t.purge(ctx) })
	wg.Go(func() { t.h.o.TierStore.CountOldVersions(ctx) })
	due := make(chan *scheduled)
	defer close(due)
	for range tierWorkers {
		wg.Go(func() {
			for k := range due {
				t.round(ctx, k)
			}
		})
	}
	for ctx.Err() == nil {
		more := t.more.Wait()
		list := t.due()
		for _, k := range list {
			due <- k
		}
		select {
		case <-time.After(max(t.poll(), time.Duration(len(list))*tierPollEach)):
		case <-more:
		case <-ctx.Done():
		}
	}
}

func (t *tiering) poll() time.Duration { return min(tierPoll, t.h.o.RetentionInterval) }

// led yields the partitions that this node leads, and that are or have to become tiered.
func (t *tiering) led() iter.Seq[ledPartition] {
	return func(yield func(ledPartition) bool) {
		image := t.h.Image()
		if image.Level() < meta.LevelTiering {
			return
		}
		for id, r := range t.h.replicaMap() {
			term, ok := r.servesFrom(0)
			if !ok {
				continue
			}
			for topic := range image.ShardTopics(id) {
				enabled := image.TopicSettings(topic).RemoteStorage
				for _, part := range topic.Partitions {
					if part.Shard != id {
						continue
					}
					p, ok := r.set.Get(partition.Key{Topic: topic.ID, Index: part.Index})
					if ok && (enabled || p.Tiered() != nil) && !yield(ledPartition{r, term, p}) {
						return
					}
				}
			}
		}
	}
}

// scheduled is a keeper with its schedule, which tiering.mu guards.
type scheduled struct {
	ledPartition
	keeper  *tier.Keeper
	busy    bool
	err     error // of the last round
	retry   time.Time
	backoff wait.Backoff
}

// problem describes an error of the partition.
func (k *scheduled) problem(err error) string {
	return fmt.Sprintf("%s-%d: %s", k.p.Name(), k.p.Key().Index, tier.Explain(err))
}

// due returns the keepers that need a round, and marks them as busy.
func (t *tiering) due() (list []*scheduled) {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make(map[partition.Key]*scheduled, len(t.mu.kept))
	for led := range t.led() {
		key := led.p.Key()
		k := t.mu.kept[key]
		if k == nil || k.ledPartition != led {
			k = &scheduled{ledPartition: led, keeper: t.store.NewKeeper(key.Topic, key.Index, led)}
		}
		if all[key] = k; !k.busy && !time.Now().Before(k.retry) {
			k.busy, list = true, append(list, k)
		}
	}
	t.mu.kept = all
	return list
}

func (t *tiering) round(ctx context.Context, k *scheduled) {
	if ctx.Err() != nil {
		return
	}
	more, err := k.keeper.Round(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	switch topic, index := k.p.Name(), k.p.Key().Index; {
	case ctx.Err() != nil:
	case err != nil && k.err == nil:
		t.h.log.Warn("tiered storage failed for a partition; will retry",
			"topic", topic, "partition", index, "err", err)
	case err == nil && k.err != nil:
		t.h.log.Info("tiered storage has recovered for a partition", "topic", topic, "partition", index)
	}
	if k.busy, k.err = false, err; err != nil {
		k.retry = time.Now().Add(k.backoff.Next(t.poll(), tierRetryMax))
	} else {
		k.backoff = 0
	}
	if more {
		t.more.Notify()
	}
}

// purge removes the objects of deleted topics while this node leads the metadata.
func (t *tiering) purge(ctx context.Context) {
	var purges map[meta.TopicID]*tier.Purge
	for wait.Sleep(ctx, min(tierRetryMax, t.h.o.RetentionInterval)) {
		var failure error
		left := map[meta.TopicID]*tier.Purge{}
		for id := range t.h.Image().Purges() {
			if leader, ok := t.h.Leader(); !ok || leader != t.h.Self() {
				break
			}
			left[id] = cmp.Or(purges[id], t.store.NewPurge(id))
			if err := t.purgeTopic(ctx, id, left[id]); err != nil {
				failure = fmt.Errorf("delete the objects of the deleted topic with id %s: %w", id, err)
			}
		}
		t.mu.Lock()
		if failure != nil && t.mu.purgeError == nil && ctx.Err() == nil {
			t.h.log.Warn("cannot delete from tiered storage; will retry", "err", failure)
		}
		purges, t.mu.purgeError = left, failure
		t.mu.Unlock()
	}
}

func (t *tiering) purgeTopic(ctx context.Context, id meta.TopicID, p *tier.Purge) error {
	if err := t.checkNodes(ctx); err != nil { // in the wrong store there would be nothing to delete
		return err
	}
	if done, err := p.Round(ctx); !done {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, dutyTimeout)
	defer cancel()
	_, err := t.h.Submit(ctx, &meta.ConfirmPurge{Topic: id})
	return err
}

// ledPartition implements tier.Partition.
type ledPartition struct {
	r    *replica
	term uint64
	p    *partition.Partition
}

func (l ledPartition) View() (tier.View, bool) {
	v, _, ok := l.view()
	return v, ok
}

// view also returns for how long the oldest closed segment has been waiting for its upload.
func (l ledPartition) view() (v tier.View, waiting time.Duration, ok bool) {
	key, image, now := l.p.Key(), l.r.h.Image(), l.r.h.o.Now()
	topic, part := image.TopicByID(key.Topic), image.Partition(key.Topic, key.Index)
	if term, ok := l.r.servesFrom(0); !ok || term != l.term || part == nil || part.Shard != l.r.id ||
		part.Arrived != l.p.Arrived() || l.p.Frozen() || l.p.Removed() {
		return v, 0, false
	}
	s := image.TopicSettings(topic)
	o := partition.TierOptions{NowMs: now.UnixMilli(), LocalMs: s.LocalRetentionMs, LocalBytes: s.LocalRetentionBytes}
	v, oldest := l.r.set.TierView(l.p, o)
	v.Topic = tier.Topic{Name: topic.Name, Partitions: len(topic.Partitions), Replicas: int(topic.ReplicationFactor),
		Settings: image.Config(meta.ResourceTopic, topic.Name)}
	v.Topic.Inherited = inheritedSettings(s, v.Topic.Settings)
	v.CanReplace = image.Level() >= meta.LevelTierRepair
	v.Delete = !s.RemoteStorage && s.RemoteDeleteOnDisable
	if v.Retention.Ms, v.Retention.Bytes = -1, -1; s.Delete {
		v.Retention.Ms, v.Retention.Bytes = s.RetentionMs, s.RetentionBytes
	}
	if !s.RemoteStorage || s.RemoteCopyDisabled || s.Compact {
		v.Uploads, v.TrimTo, v.Paused, oldest = nil, 0, true, o.NowMs
	}
	if now.Before(clockWasSet) { // the segments would expire as soon as the clock is set
		v.Uploads = nil
	}
	return v, time.Duration(o.NowMs-oldest) * time.Millisecond, true
}

// inheritedSettings returns the settings that decide which records a topic accepts and keeps, unless they are its own.
// A restore into a cluster with other defaults needs them.
func inheritedSettings(s meta.TopicSettings, own map[string]string) map[string]string {
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	values := map[string]string{
		"cleanup.policy": s.CleanupPolicy(), "retention.ms": number(s.RetentionMs),
		"retention.bytes": number(s.RetentionBytes), "max.message.bytes": number(s.MaxMessageBytes),
		"message.timestamp.type": "CreateTime",
	}
	if s.LogAppendTime {
		values["message.timestamp.type"] = "LogAppendTime"
	}
	const asTotal = -2 // the default of the local retention
	if s.LocalRetentionMs != asTotal {
		values["local.retention.ms"] = number(s.LocalRetentionMs)
	}
	if s.LocalRetentionBytes != asTotal {
		values["local.retention.bytes"] = number(s.LocalRetentionBytes)
	}
	for name := range own {
		delete(values, name)
	}
	return values
}

func (l ledPartition) Commit(ctx context.Context, c tier.Change) error {
	return l.propose(ctx, partition.EncodeTier(l.p.Key(), c))
}

func (l ledPartition) Expire(ctx context.Context, offset int64) error {
	return l.propose(ctx, partition.EncodeStart([]partition.Start{{Key: l.p.Key(), Offset: offset}}))
}

func (l ledPartition) propose(ctx context.Context, entry []byte) error {
	if term, ok := l.r.group.Serving(); !ok || term != l.term {
		return shard.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, dutyTimeout)
	defer cancel()
	result, err := l.r.group.Propose(entry).Wait(ctx)
	if rejected, ok := result.(error); ok && err == nil {
		err = rejected
	}
	return err
}

func (l ledPartition) CatchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, dutyTimeout)
	defer cancel()
	if err := l.r.h.CatchUp(ctx); err != nil {
		return err
	}
	return l.r.group.Verify(ctx)
}

func (l ledPartition) CheckNodes(ctx context.Context) error { return l.r.h.tiering.checkNodes(ctx) }
