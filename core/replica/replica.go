package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/shard"
	"sluice/core/wait"
)

const (
	// dutyTimeout bounds one round of duties, so that a shard without a majority tries anew.
	dutyTimeout = 10 * time.Second
	// dutyWait and dutyWaitMax separate rounds that failed.
	dutyWait    = 50 * time.Millisecond
	dutyWaitMax = 2 * time.Second
	// proposalsMax may be under way for one shard: creating 10,000 partitions must not hold
	// 10,000 futures.
	proposalsMax = 256
	// reportAgain is how long a report may take to come back in this node's image.
	reportAgain = time.Second
	// foundWait is how long a new shard's first leader waits for the other members.
	foundWait = 500 * time.Millisecond
	foundPoll = 5 * time.Millisecond
)

// replica is this node's part in one shard. Its goroutine does the duties of the shard's leader
// while the node leads it. Each shard has its own, so that one without a majority, where proposals
// wait, does not hold up the others.
type replica struct {
	h     *Host
	id    meta.ShardID
	group *shard.Group
	set   *partition.Set

	// done is the metadata index up to which the shard has all that it shall have, and doneTerm the
	// term in which this node saw to that; 0 while it does not lead.
	done, doneTerm atomic.Uint64

	moving  moving
	cancel  context.CancelFunc // ends run and the set's
	running sync.WaitGroup
	rate    rate // at which segments are fetched

	// The rest belongs to run.
	term           uint64
	since          time.Time // of the term
	servingSince   time.Time // zero while this replica does not serve as the leader
	preferredSince time.Time // the preferred leader is in sync since then; zero: it is not
	reported       *meta.ReportShard
	reportedAt     time.Time
	leaderless     time.Time  // since when this node, which led last, knows of no leader
	unreached      time.Time  // since when this node follows a leader that is fenced
	retained       time.Time  // last look at retention
	noted          time.Time  // last look at what has arrived
	level          meta.Level // up to which the partitions have all that they shall have
}

func (r *replica) run(ctx context.Context) {
	var backoff wait.Backoff
	for {
		r.rate.sample(r.set.Fetched())
		tick, group, image := r.h.Tick().Wait(), r.group.Changed(), r.h.Changed()
		err := r.round(ctx)
		var retry <-chan time.Time
		if err != nil && ctx.Err() == nil {
			r.h.log.Debug("shard leader tasks failed", "shard", r.id, "err", err)
			r.h.metrics.dutyErrors.Inc()
			retry = time.After(backoff.Next(dutyWait, dutyWaitMax))
			tick, group, image = nil, nil, nil // back off, whatever happens meanwhile
		} else {
			backoff = 0
		}
		select {
		case <-group:
		case <-image:
		case <-tick:
		case <-r.moving.froze:
		case <-r.moving.overdue.C:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// round does what the leader has to do now.
func (r *replica) round(ctx context.Context) error {
	term, ok := r.group.Serving()
	if why := r.mustYield(); ok && why != "" && r.yield(ctx, why) {
		return nil
	}
	if !ok {
		r.term, r.servingSince = 0, time.Time{}
		r.doneTerm.Store(0)
		if !r.set.Servable() && r.yield(ctx, "local segments are still being copied") {
			return nil
		}
		return errors.Join(r.reportNone(ctx), r.dropLeftovers(ctx), r.relieve(ctx))
	}
	if r.servingSince.IsZero() {
		r.servingSince = time.Now()
	}
	r.leaderless, r.unreached = time.Time{}, time.Time{}
	ctx, cancel := context.WithTimeout(ctx, dutyTimeout)
	defer cancel()
	if term != r.term {
		if err := r.begin(ctx, term); err != nil {
			return err
		}
	}
	image := r.h.Image()
	s := image.Shard(r.id)
	if s == nil || s.Term > term {
		return nil
	}
	if s.Term == 0 && r.found(ctx, s) {
		return nil
	}
	if err := r.report(ctx, s, term); err != nil {
		return err
	}
	if s.Term == 0 {
		return r.h.CatchUp(ctx) // the partitions are created with leader epochs that depend on the first report
	}
	before := r.done.Load()
	if err := r.create(ctx, image, s); err != nil {
		return err
	}
	r.done.Store(image.Index())
	if r.doneTerm.Swap(term) != term || s.ModIndex > before {
		r.h.progress.Notify()
	}
	return errors.Join(r.thaw(ctx, image), r.keepMembers(ctx, s), r.preferLeader(ctx, s), r.noteArrivals(ctx, image), r.retain(ctx, image))
}

// begin starts a term. The image must be at least as new as the term: an earlier leader may have
// deleted partitions that an older image still wants, and creating them again would bring them
// back for ever, since their removal is already confirmed.
func (r *replica) begin(ctx context.Context, term uint64) error {
	r.doneTerm.Store(0)
	r.done.Store(0)
	if err := r.h.CatchUp(ctx); err != nil {
		return fmt.Errorf("begin term %d: %w", term, err)
	}
	r.term, r.since, r.preferredSince, r.retained = term, time.Now(), time.Time{}, time.Now()
	return nil
}

// servesFrom tells whether this node leads the shard and has done all that the metadata wanted of
// it at index, and in which term.
func (r *replica) servesFrom(index uint64) (term uint64, ok bool) {
	if r == nil {
		return 0, false
	}
	term, ok = r.group.Serving()
	return term, ok && r.doneTerm.Load() == term && r.done.Load() >= index
}

// isr returns the voters that are in sync: the wanted ones in their order, then those that are to leave and are still needed.
func (r *replica) isr(s *meta.Shard) []meta.NodeID {
	replicas := r.group.Replicas()
	var out []meta.NodeID
	for _, v := range s.Voters {
		self := v == r.h.Server()
		if self || slices.ContainsFunc(replicas, func(x shard.Replica) bool { return x.Server == v && x.Voter && x.InSync }) {
			out = append(out, v.Node)
		}
	}
	for _, x := range replicas {
		if x.Voter && (x.InSync || x.Server.Node == r.h.Self()) && !slices.Contains(out, x.Server.Node) && !s.Has(x.Server) && slices.Contains(s.Leaving, x.Server) {
			out = append(out, x.Server.Node)
		}
	}
	return out
}

// report tells the metadata who leads and who is in sync when that is news.
func (r *replica) report(ctx context.Context, s *meta.Shard, term uint64) error {
	now := &meta.ReportShard{Shard: r.id, Term: term, Leader: r.h.Self(), ISR: r.isr(s)}
	if s.Term == term && s.Leader == now.Leader && slices.Equal(s.ISR, now.ISR) {
		return nil
	}
	if r.reported != nil && r.reported.Term == term && slices.Equal(r.reported.ISR, now.ISR) && time.Since(r.reportedAt) < reportAgain {
		return nil // committed, and on its way to this node's image
	}
	if _, err := r.h.Submit(ctx, r.withRescue(now)); err != nil {
		return fmt.Errorf("report shard %d: %w", r.id, err)
	}
	r.reported, r.reportedAt = now, time.Now()
	return nil
}

// leaderlessFor is how long an election may take before clients are told that there is no leader.
const leaderlessFor = 2 * time.Second

// reportNone tells the metadata that nobody leads the shard, if this node did last and hears of no other leader: its majority is gone. Otherwise nodes without a
// replica would go on sending clients here.
func (r *replica) reportNone(ctx context.Context) error {
	s := r.h.Image().Shard(r.id)
	if _, _, led := r.group.Leader(); led || s == nil || s.Leader != r.h.Self() {
		r.leaderless = time.Time{}
		return nil
	}
	if r.leaderless.IsZero() {
		r.leaderless = time.Now()
	}
	if time.Since(r.leaderless) < leaderlessFor {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, dutyTimeout)
	defer cancel()
	if _, err := r.h.Submit(ctx, &meta.ReportShard{Shard: r.id, Term: s.Term, Leader: meta.NoNode, ISR: s.ISR}); err != nil {
		return fmt.Errorf("report to the controller that shard %d has no leader: %w", r.id, err)
	}
	return nil
}

// proposals are entries under way in one shard.
type proposals struct {
	group *shard.Group
	wait  []shard.Future
	first []partition.Arrived // of partitions of which no arrivals are known yet
}

func (p *proposals) add(ctx context.Context, entry []byte) error {
	p.wait = append(p.wait, p.group.Propose(entry))
	if len(p.wait) < proposalsMax {
		return nil
	}
	return p.flush(ctx)
}

// flush waits for all of them.
func (p *proposals) flush(ctx context.Context) error {
	var errs []error
	for _, f := range p.wait {
		if _, err := f.Wait(ctx); err != nil {
			errs = append(errs, err)
		}
	}
	p.wait = p.wait[:0]
	return errors.Join(errs...)
}

// create makes the shard's partitions what the metadata wants: it proposes the entries that
// create, configure and delete. All of them change nothing when they are committed twice.
func (r *replica) create(ctx context.Context, image *meta.Image, s *meta.Shard) error {
	done := r.done.Load()
	if r.level != image.Level() {
		done = 0 // what a new level brings is for all partitions
	}
	if s.ModIndex <= done {
		return nil
	}
	p := &proposals{group: r.group}
	for t := range image.ShardTopics(r.id) {
		if t.ModIndex <= done && image.DefaultsIndex() <= done {
			continue
		}
		if err := r.createTopic(ctx, p, image, t); err != nil {
			return err
		}
	}
	if entry := r.arrivedEntry(p.first); entry != nil { // nobody writes to new partitions before this is committed
		p.wait = append(p.wait, r.group.Propose(entry))
	}
	removals := image.Removals(r.id)
	if err := r.commitRemovals(ctx, p, removals); err != nil {
		return fmt.Errorf("create, configure or delete the partitions of shard %d to match the metadata: %w", r.id, err)
	}
	r.level = image.Level()
	return r.confirm(ctx, removals)
}

// commitRemovals deletes the partitions, and waits for all proposals.
func (r *replica) commitRemovals(ctx context.Context, p *proposals, removals []meta.Removal) error {
	for _, x := range removals {
		if x.Move != 0 {
			p.wait = append(p.wait, r.proposeDrop(x))
		} else if err := p.add(ctx, partition.EncodeDelete(partition.Key{Topic: x.Topic, Index: x.Index})); err != nil {
			return err
		}
	}
	return p.flush(ctx)
}

// dropLeftovers deletes what is to go from the shard, while this node leads it and cannot serve because it lacks segments. They may belong to deleted partitions, and then
// perhaps nobody has them any more: full disks get rid of them before (see vacate), and so do moves that are called off.
func (r *replica) dropLeftovers(ctx context.Context) error {
	if leader, _, ok := r.group.Leader(); !ok || leader != r.h.Self() || r.set.Complete() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, dutyTimeout)
	defer cancel()
	left := slices.DeleteFunc(r.h.Image().Removals(r.id), func(x meta.Removal) bool { // they stay in the image until this node serves
		_, has := r.set.Get(partition.Key{Topic: x.Topic, Index: x.Index})
		return !has
	})
	if err := r.commitRemovals(ctx, &proposals{group: r.group}, left); err != nil {
		return fmt.Errorf("remove deleted or moved partitions from shard %d: %w", r.id, err)
	}
	return nil
}

func (r *replica) createTopic(ctx context.Context, p *proposals, image *meta.Image, t *meta.Topic) error {
	settings := image.TopicSettings(t)
	for _, part := range t.Partitions {
		if part.Shard != r.id {
			continue
		}
		key := partition.Key{Topic: t.ID, Index: part.Index}
		config := logConfig(settings, key, r.h.HasTierStore() && image.Level() >= meta.LevelTiering)
		have, ok := r.set.Get(key)
		if image.Level() >= meta.LevelArrivals {
			p.first = append(p.first, firstArrival(key, have)...)
		}
		var entry []byte
		switch {
		case !ok && part.Arrived != 0:
			return fmt.Errorf("%w: partition %s-%d was moved to shard %d according to the metadata, "+
				"but this replica does not have the partition",
				errMissing, t.Name, part.Index, r.id)
		case !ok:
			entry = partition.EncodeCreate(partition.Create{Key: key, Name: t.Name, EpochBase: part.EpochBase, Config: config})
		case have.Config() != config:
			entry = partition.EncodeConfigure(key, config)
		default:
			continue
		}
		if err := p.add(ctx, entry); err != nil {
			return fmt.Errorf("create partitions of %s: %w", t.Name, err)
		}
	}
	return nil
}

// confirm lets the metadata forget removals that are committed in the shard.
func (r *replica) confirm(ctx context.Context, removals []meta.Removal) error {
	if len(removals) == 0 {
		return nil
	}
	_, err := r.h.Submit(ctx, &meta.ConfirmRemovals{Removals: removals})
	if err != nil {
		return fmt.Errorf("report to the controller that partitions were removed from shard %d: %w", r.id, err)
	}
	return nil
}

func (r *replica) usable(s meta.Server) bool {
	n, ok := r.h.Image().Node(s.Node)
	return ok && !n.Fenced && n.Incarnation == s.Incarnation && !r.h.Recoveries().Held(r.id, s)
}

// found looks after a shard that never had a leader, before anybody knows of it. It waits a moment
// until all members are there, so that the first answer to a client names a full ISR and the first
// record finds enough replicas in sync; and it gives the shard to the preferred leader, so that
// clients need not follow it there a moment later. It tells whether it did the latter.
func (r *replica) found(ctx context.Context, s *meta.Shard) (handed bool) {
	want := 0
	for _, v := range s.Voters {
		if r.usable(v) {
			want++
		}
	}
	for len(r.isr(s)) < want && time.Since(r.since) < foundWait && ctx.Err() == nil {
		wait.Sleep(ctx, foundPoll)
	}
	preferred := s.Preferred()
	if preferred == r.h.Self() || !slices.Contains(r.isr(s), preferred) {
		return false
	}
	return r.group.Transfer(ctx, preferred) == nil
}

// preferLeader gives the shard back to its preferred leader once that one has been in sync for a
// while.
func (r *replica) preferLeader(ctx context.Context, s *meta.Shard) error {
	preferred := s.Preferred()
	if preferred == r.h.Self() || !slices.Contains(r.isr(s), preferred) || r.rests(preferred) || !r.usable(s.Voters[0]) || r.h.disks.full(preferred) {
		r.preferredSince = time.Time{}
		return nil
	}
	if r.preferredSince.IsZero() {
		r.preferredSince = time.Now()
	}
	if time.Since(r.preferredSince) < r.h.o.PreferredDelay {
		return nil
	}
	r.preferredSince = time.Now() // a transfer that fails is tried again as late
	if err := r.group.Transfer(ctx, preferred); err != nil {
		return fmt.Errorf("transfer leadership of shard %d to its preferred leader, node %d: %w", r.id, preferred, err)
	}
	r.h.log.Info("transferred shard leadership to the preferred leader", "shard", r.id, "node", preferred)
	return nil
}

// rests tells whether a node has given this shard up a while ago, because its link was too narrow.
func (r *replica) rests(id meta.NodeID) bool {
	return slices.ContainsFunc(r.group.Replicas(), func(x shard.Replica) bool { return x.Server.Node == id && x.Rests })
}

// retain proposes where logs shall start by their topics' retention. The proposals are not waited
// for: what is lost is proposed again.
func (r *replica) retain(ctx context.Context, image *meta.Image) error {
	if time.Since(r.retained) < r.h.o.RetentionInterval {
		return nil
	}
	r.retained = time.Now()
	var starts []partition.Start
	for t := range image.ShardTopics(r.id) {
		starts = append(starts, r.expired(image, t)...)
	}
	if len(starts) == 0 {
		return nil
	}
	if _, err := r.group.Propose(partition.EncodeStart(starts)).Wait(ctx); err != nil {
		return fmt.Errorf("delete expired records in shard %d: %w", r.id, err)
	}
	r.h.metrics.retentions.Add(len(starts))
	return nil
}

func (r *replica) expired(image *meta.Image, t *meta.Topic) []partition.Start {
	s := image.TopicSettings(t)
	if !s.Delete {
		return nil
	}
	var out []partition.Start
	now := r.h.o.Now().UnixMilli()
	for _, part := range t.Partitions {
		if part.Shard != r.id {
			continue
		}
		key := partition.Key{Topic: t.ID, Index: part.Index}
		if p, ok := r.set.Get(key); ok {
			if start := p.RetentionStart(now, s.RetentionMs, s.RetentionBytes); start > p.Start() {
				out = append(out, partition.Start{Key: key, Offset: start})
			}
		}
	}
	return out
}
