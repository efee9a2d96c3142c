package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"sluice/core/controller"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/shard"
	"sluice/core/wait"
)

const (
	// movePoll is how often the leader of a target looks how far the copies are.
	movePoll = 50 * time.Millisecond
	// moveLagMax is how much of a partition may still be to copy when it is frozen: some milliseconds.
	moveLagMax = 1 << 20
	// stragglerPatience is how long a majority that has its copies waits for the other replicas: one that
	// lacks its copy when the partition is adopted is out of sync for the whole shard until it has it.
	stragglerPatience = 10 * time.Second
	// switchesAtOnce is how many partitions of a shard may be frozen at one time.
	switchesAtOnce = 8
	// switchTimeout bounds one try to get from the freeze to the switch. It is begun again where it
	// ended, until the source's leader loses patience.
	switchTimeout = frozenMax
	// sealGrace is how long a sealed majority waits for the others.
	sealGrace = 150 * time.Millisecond
	// frozenMax is how long a partition may be frozen before the move is begun anew: no writer shall wait for longer than two seconds. Every second
	// restart allows as much again, up to frozenTimes as much, so that a move comes to its end on a slow machine too.
	frozenMax   = 1500 * time.Millisecond
	frozenTimes = 6
	// restartPause is added, for each restart, to how long a move waits before it freezes again.
	restartPause    = 5 * time.Second
	restartPauseMax = time.Minute
	// epochMargin lies between the last leader epoch in the source and the first one in the target:
	// more elections than the source can hold while the partition is frozen.
	epochMargin = 100
)

var (
	// errMissing is returned when a node lacks what a move needs of it.
	errMissing = errors.New("data required for the partition move is missing")
	// errMoveOver is returned when the metadata no longer have the move.
	errMoveOver = errors.New("the partition move has already finished or was cancelled")
)

// moving is what a replica knows of the moves out of and into its shard.
type moving struct {
	// entries is held while an entry of a move is given to Raft, from looking at the metadata on. So
	// the order in the log is the order of the images that were looked at: an adoption that was
	// decided before a cancellation lies before the removal that follows from it.
	entries sync.Mutex

	frozenSince map[partition.FrozenPartition]time.Time // belongs to run
	froze       chan struct{}                           // tells run that a partition has been frozen
	overdue     *time.Timer                             // runs out when the first one has been frozen for too long; belongs to run

	status struct {
		sync.Mutex
		term   uint64
		copies map[meta.NodeID]map[stageKey]copyState // what the replicas said last
		ready  map[stageKey]time.Time                 // since when a majority has its copy
		began  map[stageKey]time.Time
		errs   map[stageKey]string
	}
}

func (m *moving) init() {
	m.froze, m.overdue = make(chan struct{}, 1), time.NewTimer(frozenMax)
	m.overdue.Stop()
}

func (r *replica) at(step string) {
	if hook := r.h.moveStep.Load(); hook != nil {
		(*hook)(step)
	}
}

// propose gives an entry of a move to Raft if the metadata, as this node knows them now, still ask for
// it, and waits until it is applied.
func (r *replica) propose(ctx context.Context, asked func(*meta.Image) bool, entry []byte) error {
	f, err := r.begun(asked, entry)
	if err != nil {
		return err
	}
	result, err := f.Wait(ctx)
	if err != nil {
		return err
	}
	if refused, ok := result.(error); ok {
		return refused
	}
	return nil
}

func (r *replica) begun(asked func(*meta.Image) bool, entry []byte) (shard.Future, error) {
	r.moving.entries.Lock()
	defer r.moving.entries.Unlock()
	if term, ok := r.group.Serving(); !ok || r.doneTerm.Load() != term {
		return nil, shard.ErrNotLeader
	}
	if !asked(r.h.Image()) {
		return nil, errMoveOver
	}
	return r.group.Propose(entry), nil
}

// freeze stops appends to a partition that is to move.
func (r *replica) freeze(ctx context.Context, q *freezeRequest) error {
	err := r.propose(ctx, func(image *meta.Image) bool {
		p := image.Partition(q.Topic, q.Index)
		return p != nil && p.Shard == r.id && p.Move != nil && p.Move.ID == q.Move
	}, partition.EncodeFreeze(q.key(), q.Move))
	select {
	case r.moving.froze <- struct{}{}:
	default: // it will look anyway
	}
	return err
}

// proposeDrop removes what a move has left behind. The record says so, whatever else changes.
func (r *replica) proposeDrop(x meta.Removal) shard.Future {
	r.moving.entries.Lock()
	defer r.moving.entries.Unlock()
	return r.group.Propose(partition.EncodeDrop(partition.Key{Topic: x.Topic, Index: x.Index}, x.Move))
}

// thaw looks after frozen partitions of a shard that this node leads: one whose move was called off is
// taken back into service, and a move that takes too long is begun anew. What was moved or deleted goes
// by its removal.
func (r *replica) thaw(ctx context.Context, image *meta.Image) error {
	frozen := r.set.AllFrozen()
	if len(frozen) == 0 {
		r.moving.frozenSince = nil
		return nil
	}
	since := make(map[partition.FrozenPartition]time.Time, len(frozen))
	next := frozenMax
	var errs []error
	for _, f := range frozen {
		p := image.Partition(f.Key.Topic, f.Key.Index)
		if p == nil || p.Shard != r.id || image.Index() < f.Move {
			continue
		}
		if p.Move == nil || p.Move.ID != f.Move {
			errs = append(errs, r.unfreeze(ctx, f))
			continue
		}
		began, ok := r.moving.frozenSince[f]
		if !ok {
			began = time.Now()
		}
		since[f] = began
		left := frozenMax*time.Duration(min(frozenTimes, 1+p.Move.Restarts/2)) - time.Since(began)
		if left <= 0 {
			errs = append(errs, r.restartMove(ctx, f))
			continue
		}
		next = min(next, left)
	}
	r.moving.frozenSince = since
	r.moving.overdue.Reset(next)
	return errors.Join(errs...)
}

func (r *replica) unfreeze(ctx context.Context, f partition.FrozenPartition) error {
	err := r.propose(ctx, func(image *meta.Image) bool {
		p := image.Partition(f.Key.Topic, f.Key.Index)
		return p != nil && p.Shard == r.id && image.Index() >= f.Move && (p.Move == nil || p.Move.ID != f.Move)
	}, partition.EncodeUnfreeze(f.Key, f.Move))
	if err != nil && !errors.Is(err, errMoveOver) {
		return fmt.Errorf("unfreeze partition %s: %w", f.Key, err)
	}
	r.h.log.Info("resumed writes to a partition because its move was cancelled",
		"shard", r.id, "partition", f.Key, "move", f.Move)
	return nil
}

func (r *replica) restartMove(ctx context.Context, f partition.FrozenPartition) error {
	cmd := &meta.RestartMove{Topic: f.Key.Topic, Index: f.Key.Index, Move: f.Move}
	res, err := r.h.Submit(ctx, cmd)
	if err != nil {
		return fmt.Errorf("restart the move of partition %s: %w", f.Key, err)
	}
	if res.Err == nil {
		r.h.log.Warn("restarting a partition move: the switch to the target shard timed out",
			"shard", r.id, "partition", f.Key)
	}
	return nil
}

// runMoves brings the moves into a shard forward while this node leads it.
func (r *replica) runMoves(ctx context.Context) {
	for ctx.Err() == nil {
		group, image := r.group.Changed(), r.h.Changed()
		if !r.moves(ctx) {
			select {
			case <-group:
			case <-image:
			case <-ctx.Done():
			}
			continue
		}
		wait.Sleep(ctx, movePoll)
	}
}

// moves makes one pass and tells whether there is anything to do for this node.
func (r *replica) moves(ctx context.Context) bool {
	image := r.h.Image()
	if image.MoveCount() == 0 {
		return false
	}
	moves := slices.Collect(image.MovesTo(r.id))
	term, ok := r.group.Serving()
	if len(moves) == 0 || !ok {
		return false
	}
	if r.doneTerm.Load() != term {
		return true // soon
	}
	s := image.Shard(r.id)
	r.look(ctx, term, s, moves)
	var wg sync.WaitGroup
	started := 0
	for _, m := range r.inOrder(moves) {
		if started < switchesAtOnce && r.due(s, m) {
			started++
			wg.Go(func() { r.switchOver(ctx, s, m) })
		}
	}
	wg.Wait()
	return true
}

// inOrder puts the moves that began first at the front.
func (r *replica) inOrder(moves []meta.Moving) []meta.Moving {
	slices.SortStableFunc(moves, func(a, b meta.Moving) int {
		return int(min(1, max(-1, int64(a.Partition.Move.ID)-int64(b.Partition.Move.ID))))
	})
	return moves
}

func keyOf(m meta.Moving) stageKey {
	return stageKey{partition.Key{Topic: m.Topic.ID, Index: m.Partition.Index}, m.Partition.Move.ID}
}

// look asks all replicas how far they are.
func (r *replica) look(ctx context.Context, term uint64, s *meta.Shard, moves []meta.Moving) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answers := make([]*copiesAnswer, len(s.Voters))
	var wg sync.WaitGroup
	for i, v := range s.Voters {
		if v.Node == r.h.Self() || r.usable(v) {
			wg.Go(func() {
				if a, err := r.h.copiesOn(ctx, v.Node, &copiesRequest{Shard: r.id}); err == nil {
					answers[i] = a
				}
			})
		}
	}
	wg.Wait()
	st := &r.moving.status
	st.Lock()
	defer st.Unlock()
	if st.term != term || st.copies == nil {
		st.term, st.ready, st.began, st.errs = term, make(map[stageKey]time.Time), make(map[stageKey]time.Time), make(map[stageKey]string)
	}
	st.copies = make(map[meta.NodeID]map[stageKey]copyState)
	for i, v := range s.Voters {
		st.copies[v.Node] = make(map[stageKey]copyState)
		if answers[i] == nil {
			continue
		}
		for _, c := range answers[i].Copies {
			st.copies[v.Node][stageKey{partition.Key{Topic: c.Topic, Index: c.Index}, c.Move}] = c
		}
	}
	r.forgetLocked(moves)
	for _, m := range moves {
		r.noteReadyLocked(s, keyOf(m))
	}
}

// forgetLocked drops what is known of moves that are over.
func (r *replica) forgetLocked(moves []meta.Moving) {
	current := make(map[stageKey]bool, len(moves))
	for _, m := range moves {
		current[keyOf(m)] = true
	}
	st := &r.moving.status
	for k := range st.began {
		if !current[k] {
			delete(st.began, k)
			delete(st.ready, k)
			delete(st.errs, k)
		}
	}
}

// lagMax is how much may be left to copy when a partition is frozen. With a low throttle it is less:
// the rest is copied without.
func (r *replica) lagMax() int64 { return r.h.stages.in.Piece(moveLagMax) }

// readyLocked counts the replicas that have all but the last of a partition.
func (r *replica) readyLocked(s *meta.Shard, key stageKey) (n int, self bool) {
	for _, v := range s.Voters {
		c, ok := r.moving.status.copies[v.Node][key]
		if ok && c.Known && c.Left <= r.lagMax() {
			n++
			self = self || v.Node == r.h.Self()
		}
	}
	return n, self
}

func (r *replica) noteReadyLocked(s *meta.Shard, key stageKey) {
	st := &r.moving.status
	if _, ok := st.began[key]; !ok {
		st.began[key] = time.Now()
	}
	n, self := r.readyLocked(s, key)
	if !self || n <= len(s.Voters)/2 {
		delete(st.ready, key)
	} else if _, ok := st.ready[key]; !ok {
		st.ready[key] = time.Now()
	}
}

// due tells whether a partition can be switched over now.
func (r *replica) due(s *meta.Shard, m meta.Moving) bool {
	key := keyOf(m)
	if p, ok := r.set.Get(key.key); ok && p.Arrived() == key.move {
		return true // adopted: the switch is left
	}
	st := &r.moving.status
	st.Lock()
	defer st.Unlock()
	wait := min(time.Duration(m.Partition.Move.Restarts)*restartPause, restartPauseMax)
	ready, ok := st.ready[key]
	if !ok || time.Since(st.began[key]) < wait {
		return false
	}
	want := 0
	for _, v := range s.Voters {
		if v.Node == r.h.Self() || r.usable(v) {
			want++
		}
	}
	n, _ := r.readyLocked(s, key)
	return n >= want || time.Since(ready) > stragglerPatience
}

// switchOver freezes a partition in its source, adopts it here and puts it here in the metadata. Each
// step does nothing when it was done before; where it ends, the next pass goes on.
func (r *replica) switchOver(ctx context.Context, s *meta.Shard, m meta.Moving) {
	ctx, cancel := context.WithTimeout(ctx, switchTimeout)
	defer cancel()
	begun := time.Now()
	err := r.trySwitch(ctx, s, m)
	st := &r.moving.status
	st.Lock()
	defer st.Unlock()
	key := keyOf(m)
	if err == nil {
		delete(st.errs, key)
		r.h.log.Info("moved a partition", "topic", m.Topic.Name, "partition", m.Partition.Index, "from", m.Partition.Shard, "to", r.id,
			"move", key.move, "took", time.Since(begun).Round(time.Millisecond))
		return
	}
	if errors.Is(err, errMoveOver) {
		return
	}
	st.errs[key] = err.Error()
	r.h.log.Info("cannot complete the move of a partition to another shard yet",
		"topic", m.Topic.Name, "partition", m.Partition.Index, "move", key.move, "err", err)
}

func (r *replica) trySwitch(ctx context.Context, s *meta.Shard, m meta.Moving) error {
	key := keyOf(m)
	p, ok := r.set.Get(key.key)
	if !ok || p.Arrived() != key.move {
		if err := r.adopt(ctx, s, m, key); err != nil {
			return err
		}
		if p, ok = r.set.Get(key.key); !ok || p.Arrived() != key.move {
			return errMoveOver
		}
	}
	if !r.set.Complete() || p.Lost() {
		// the source goes when this is finished
		return fmt.Errorf("%w: node %d is missing part of the moved partition", errMissing, r.h.Self())
	}
	cmd := &meta.FinishMove{Topic: key.key.Topic, Index: key.key.Index, Move: key.move, EpochBase: p.EpochBase()}
	r.at("finish")
	res, err := r.h.Submit(ctx, cmd)
	r.at("finished")
	if err == nil && res.Err != nil && res.Err.Code == kcode.NoReassignmentInProgress {
		return errMoveOver // finished by the last pass, or called off, which this node's image will tell
	}
	return controller.OneError(res, err)
}

func (r *replica) adopt(ctx context.Context, s *meta.Shard, m meta.Moving, key stageKey) error {
	q := &freezeRequest{Shard: m.Partition.Shard, Topic: key.key.Topic, Index: key.key.Index, Move: key.move}
	r.at("freeze")
	frozen, err := r.h.freeze(ctx, q)
	if err != nil {
		return err
	}
	r.at("seal")
	if err := r.sealAll(ctx, s, key, frozen.Section); err != nil {
		return err
	}
	r.at("adopt")
	term, ok := r.group.Serving()
	if !ok {
		return shard.ErrNotLeader
	}
	entry := partition.EncodeAdopt(partition.Adopt{
		Move: key.move, Section: frozen.Section,
		EpochBase: int32(max(0, int64(frozen.LeaderEpoch)+epochMargin-int64(term))),
	})
	return r.propose(ctx, func(image *meta.Image) bool {
		p := image.Partition(key.key.Topic, key.key.Index)
		return p != nil && p.Move != nil && p.Move.ID == key.move
	}, entry)
}

// sealAll has all replicas bring their copies to the frozen state. It returns nil once this node and a
// majority have it on disk, after a moment for the others.
func (r *replica) sealAll(ctx context.Context, s *meta.Shard, key stageKey, section []byte) error {
	ctx, cancel := context.WithCancel(ctx)
	type outcome struct {
		self bool
		err  error
	}
	outcomes := make(chan outcome, len(s.Voters))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	q := &sealRequest{Topic: key.key.Topic, Index: key.key.Index, Move: key.move, Section: section}
	for _, v := range s.Voters {
		wg.Go(func() { outcomes <- outcome{v.Node == r.h.Self(), r.h.sealOn(ctx, v.Node, q)} })
	}
	sealed, self := 0, false
	var errs []error
	var grace <-chan time.Time
	for range s.Voters {
		select {
		case o := <-outcomes:
			if o.err != nil {
				errs = append(errs, o.err)
				continue
			}
			sealed, self = sealed+1, self || o.self
		case <-grace:
			return nil
		}
		if grace == nil && self && sealed > len(s.Voters)/2 {
			grace = time.After(sealGrace)
		}
	}
	if grace == nil {
		return fmt.Errorf("only %d of %d target replicas have a full copy of the partition "+
			"(the move needs a majority that includes this node): %w",
			sealed, len(s.Voters), errors.Join(errs...))
	}
	return nil
}
