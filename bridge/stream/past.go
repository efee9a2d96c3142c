package stream

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/feed"
	"sluice/bridge/reading"
	"sluice/core/payload"
)

const (
	// pastRecordsMax takes an engine about five seconds, for which the topic's other rules wait.
	// Limit: Past records that a new or edited rule reads. For older readings, it takes the devices' current values.
	pastRecordsMax = 500_000
	// pastStallMax is how long the past may yield no record before the rules go on without it.
	pastStallMax = 10 * time.Second
	// pastRetryInterval separates two attempts to read the past.
	pastRetryInterval = time.Minute
	// startDelayMax is how long before a worker's start a rule may have begun to apply. A rule that is older has lost its
	// state, and its past breaches have been reported already.
	startDelayMax = 10 * time.Minute
)

// errReadPastAgain ends the workers of a partition, which then find the same rules to be new.
var errReadPastAgain = errors.New("the past records are read again")

// past is a worker's progress in bringing its new and edited rules up to the present; see catchup.go.
type past struct {
	versions map[string]ruleVersion // to be saved
	changed  bool                   // they differ from the saved ones
	read     bool
	from     int64 // ms: the time from which all records were read
	err      error // why the rules have not seen all of the past
	failed   time.Time
}

// beginCatchUp compares the rules with the versions that were evaluated before.
func (w *worker) beginCatchUp(known map[string]ruleVersion) {
	e := w.engine
	w.past.versions = map[string]ruleVersion{}
	for _, name := range e.suspended {
		if version, ok := known[name]; ok {
			w.past.versions[name] = version
		}
	}
	for _, r := range e.ownRules() {
		was, existed := known[r.Name]
		upgraded := known == nil && r.groups.table.Len() > 0
		if upgraded || (existed && was == r.version()) {
			w.past.versions[r.Name] = r.version()
			continue
		}
		began := w.beginningOf(r)
		c := catchUp{began: began, pastUntil: began, needsPast: !existed || was.Inputs != r.version().Inputs}
		c.evaluated = e.now
		if existed {
			c.pastUntil = e.now // its previous version has reported up to there, and would have reported the rest
			w.past.versions[r.Name] = ruleVersion{Inputs: was.Inputs}
		}
		r.beginCatchUp(c)
	}
	w.past.changed = !maps.Equal(known, w.past.versions)
}

// beginningOf returns the readings' time at which a rule began to apply.
func (w *worker) beginningOf(r *rule) int64 {
	if w.behind > 0 {
		return w.engine.now
	}
	began := w.started // if the rule has just been removed
	if r.Stored != nil {
		began = r.Stored.Edited
	} else if edit, ok := w.s.edits.current()[r.Name]; ok {
		began = time.UnixMilli(edit.Time)
	}
	return min(max(began.UnixMilli(), w.started.Add(-startDelayMax).UnixMilli()), w.started.UnixMilli())
}

// readPast gives the rules that need them the records before the source's positions, once. It reports false if ctx
// ends. Other failures must not stop the evaluation: they are reported, and the past is read again later.
func (w *worker) readPast(ctx context.Context) bool {
	if len(w.source.merge.parts) == 0 && w.source.omitted == nil { // the topic does not exist yet
		w.finishCatchUp()
	}
	if w.past.read || len(w.engine.rulesNeedingPast()) == 0 {
		return true
	}
	err := w.engine.addPastRecords(func() error { return w.addPastRecords(ctx) })
	if ctx.Err() != nil {
		return false
	}
	w.past.read = true
	if err == nil {
		err = w.source.omitted
	}
	if err != nil {
		w.past.err = fmt.Errorf("new and edited rules have not seen the earlier readings yet: %w", err)
		w.past.failed = time.Now()
		w.health.Set(w.past.err)
	}
	if w.behind >= 0 {
		w.engine.Resume(w.started.UnixMilli() - w.behind) // for the groups that the past has added
	}
	return true
}

// takeForLive starts the time of a topic that has had no record since its rules exist. Its past is no recording.
func (w *worker) takeForLive() {
	if w.behind < 0 || w.engine.now == 0 {
		w.behind = 0
		w.engine.Advance(w.started.UnixMilli())
	}
}

func (w *worker) addPastRecords(ctx context.Context) error {
	s := &w.source
	options := append(feed.FetchOptions(pollTime), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	client, err := w.s.newClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	starts, cut, err := w.pastStarts(ctx, kadm.NewClient(client))
	if err != nil {
		return err
	}
	merger := NewMerger()
	offsets := map[int32]kgo.Offset{}
	for n, start := range starts {
		if start < s.firstEnds[n] {
			w.takeForLive()
		}
		if end := s.positions[n].Next; start < end {
			merger.Begin(n, start, end)
			offsets[n] = kgo.NewOffset().At(start)
		}
	}
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{w.topic: offsets})
	w.past.from = w.started.UnixMilli()
	begun := map[int32]bool{}
	for progressed := time.Now(); len(offsets) > 0; w.s.note(w) {
		if time.Since(progressed) > pastStallMax {
			return fmt.Errorf("%d partitions of topic %s do not return their records", len(offsets), w.topic)
		}
		if err := w.fetchPast(ctx, client, merger); err != nil {
			return err
		}
		for r := merger.Pop(time.Now()); r != nil; r = merger.Pop(time.Now()) {
			if _, unfinished := offsets[r.Partition]; !unfinished {
				continue
			}
			progressed = time.Now()
			end := s.positions[r.Partition].Next
			if r.Offset+1 >= end {
				delete(offsets, r.Partition)
			}
			if r.Offset >= end || r.Attrs.IsControl() {
				continue
			}
			if !begun[r.Partition] {
				w.noteFirst(r, cut, len(begun) == 0)
				begun[r.Partition] = true
			}
			w.engine.Add(RecordOf(r, w.started.UnixMilli()))
		}
	}
	return nil
}

// noteFirst takes the first record of a partition. The topic's records begin with the earliest of them, but those that
// pastRecordsMax has left are complete only from the latest.
func (w *worker) noteFirst(r *kgo.Record, cut, earliest bool) {
	if t := r.Timestamp.UnixMilli(); earliest || (cut && t > w.past.from) {
		w.past.from = t
	}
}

func (w *worker) fetchPast(ctx context.Context, client *kgo.Client, merger *Merger) error {
	polling, cancel := context.WithTimeout(ctx, pollTime)
	defer cancel()
	fetches := merger.poll(polling, client, w.topic)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err := reading.LoadSchemas(ctx, w.s.o.Mappings, fetches); err != nil {
		return err
	}
	w.engine.setDecoder(w.s.o.Mappings.Decoder(), w.s.o.Registry) // the device types may have arrived meanwhile
	return merger.take(fetches)
}

// pastStarts returns the offsets from which a rule that had always existed would still have a reading. cut reports
// whether pastRecordsMax has moved them forward.
func (w *worker) pastStarts(ctx context.Context, admin *kadm.Client) (starts map[int32]int64, cut bool, err error) {
	s := &w.source
	var span int64
	for _, r := range w.engine.rulesNeedingPast() {
		span = max(span, r.forgetAfter())
	}
	ctx, cancel := context.WithTimeout(ctx, pastStallMax)
	defer cancel()
	starts, err = s.offsets(admin.ListOffsetsAfterMilli(ctx, w.started.UnixMilli()-max(0, w.behind)-span, w.topic))
	if err != nil {
		return nil, false, err
	}
	maps.DeleteFunc(starts, func(n int32, _ int64) bool { return s.merge.parts[n] == nil })
	var records int64
	for n, start := range starts {
		records += max(0, s.positions[n].Next-start)
	}
	if records <= pastRecordsMax {
		return starts, false, nil
	}
	for n, start := range starts {
		end := s.positions[n].Next
		share := (end - start) * pastRecordsMax / records
		starts[n] = max(start, end-share-1)
	}
	return starts, true, nil
}

// endCatchUp lets the rules report, once the source has reached the records that the topic had at the start.
func (w *worker) endCatchUp(ctx context.Context) {
	if !w.engine.catchingUp() || !w.source.primed() {
		return
	}
	if current := w.s.o.Current; current != nil && w.behind <= 0 && w.past.err == nil {
		w.engine.addPastValues(func(add func(string, *payload.Reading)) {
			current(ctx, w.topic, func(source string, r *payload.Reading) {
				if r.Time < w.past.from {
					w.takeForLive()
					add(source, r)
				}
			})
		})
	}
	if ctx.Err() == nil {
		w.finishCatchUp()
	}
}

// finishCatchUp goes on without any more of the past.
func (w *worker) finishCatchUp() {
	for _, r := range w.engine.ownRules() {
		if r.catchUp == nil {
			continue
		}
		version := r.version()
		if w.past.err != nil && r.catchUp.needsPast {
			version = ruleVersion{} // the next worker takes it for edited
		}
		w.past.versions[r.Name] = version
		w.past.changed = true
	}
	if w.engine.catchingUp() {
		w.engine.endCatchUp()
	}
}

// saveVersions saves the state as soon as the rules differ from the saved ones, and repeats a failed catch-up.
func (w *worker) saveVersions(ctx context.Context) error {
	again := w.past.err != nil && time.Since(w.past.failed) >= pastRetryInterval && w.source.problem() == nil
	if !w.past.changed && !again {
		return nil
	}
	w.past.changed = false
	if err := w.save(ctx); err != nil || !again {
		return err
	}
	return errReadPastAgain
}
