package sim

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice/cmd/internal/sim/report"
)

// siteLimit is for the bridges to catch up after the last fault. It covers the longest backoff of a gateway, and the
// three minutes after which a bridge takes over the partitions of another.
const siteLimit = 5 * time.Minute

// site is a run with one node, bridges and gateways. Its faults mostly strike the latter two.
type site struct {
	*world
	topics  []string // with readings
	bridges []*bridgeMachine
	bucket  *bucket    // nil if the only bridge keeps its history on its disk
	targets []*machine // what faults strike, each as often as it is listed
	idle    []*machine // what starts once the topics exist

	commitInterval time.Duration
	readings       []*reading // by their number, from 1

	// A run has either rollbacks or expiry, because the pointer's offsets do not say which log they belong to.
	rollsBack, rollingBack bool
	rollbacks              []period // from each snapshot until the node started from it
	expired                map[int32]int64
	// spared are the names of the second copies of files, which damage leaves alone.
	spared  []string
	damaged bool
}

type period struct{ from, to time.Time }

// siteKinds are the workloads of a site besides `meters`, which is in every run.
var siteKinds = map[string]struct {
	share float64
	new   func(*site) workload
}{
	"alerts":      {0.6, newBoilers},
	"corrections": {0.3, newFlats},
	"registry":    {0.4, newEditors},
	"roaming":     {0.3, newRoaming},
	"wrong-clock": {0.3, newWrongClock},
}

func (w *world) newSite() *site {
	s := &site{
		world: w, commitInterval: w.between(3*time.Second, 10*time.Second), expired: map[int32]int64{},
		rollsBack: w.chance(0.35) || slices.Contains(report.Names(w.scenario.Faults), "roll-back"),
		spared:    []string{pick(w, "/recovery/", "/metadata/"), pick(w, "pointer.json", "pointer-copy.json")},
		targets:   slices.Clone(w.nodes),
		topics:    siteTopics,
	}
	s.addBridge()
	if w.chance(0.6) {
		s.bucket = w.newBucket()
		s.addBridge()
	}
	w.workloads, w.result.Workloads = []workload{&meters{s: s}}, []string{"meters"}
	only := report.Names(w.scenario.Workloads)
	for _, name := range slices.Sorted(maps.Keys(siteKinds)) {
		if k := siteKinds[name]; slices.Contains(only, name) || len(only) == 0 && w.chance(k.share) {
			w.workloads, w.result.Workloads = append(w.workloads, k.new(s)), append(w.result.Workloads, name)
		}
	}
	w.logf("%d bridges commit every %v; workloads %v", len(s.bridges), s.commitInterval, w.result.Workloads)
	return s
}

// add makes a machine a part of the site, which faults strike with a weight.
func (s *site) add(m *machine, weight int) {
	s.idle, s.clients = append(s.idle, m), append(s.clients, m.host)
	s.targets = append(s.targets, slices.Repeat([]*machine{m}, weight)...)
}

func (w *world) runSite() {
	s := w.newSite()
	if w.setUp(); w.failed() {
		return
	}
	for _, m := range s.idle {
		m.start()
	}
	working, stopWorking := context.WithCancel(context.Background())
	defer stopWorking()
	var workers sync.WaitGroup
	for _, l := range w.workloads {
		workers.Go(func() { l.run(working) })
	}
	faults := w.newInjector()
	if s.settings.faults > 0 && s.chance(0.25) {
		s.interruptFirstStart(faults)
	}
	s.inject(faults, s.faultKinds())
	if w.failed() {
		return
	}
	w.logf("PHASE all faults end")
	faults.healAll()
	ctx, cancel := context.WithTimeout(context.Background(), siteLimit)
	defer cancel()
	w.await(ctx, "the faults and workloads", func() {
		faults.running.Wait()
		time.Sleep(3 * time.Second) // so that the last records follow the last rollback
		stopWorking()
		workers.Wait()
	})
	if w.failed() {
		return
	}
	w.logf("PHASE verify")
	if w.forAllWorkloads(ctx, "verify", workload.verify); w.failed() {
		return
	}
	if err := s.verifyHistory(ctx); err != nil {
		w.failf("history", "%v", err)
	}
}

func (s *site) inject(in *injector, all []faultKind) {
	var kinds []faultKind
	for len(kinds) == 0 {
		if kinds = in.choose(all); s.scenario.Faults != "" {
			break
		}
	}
	if s.rollsBack && s.scenario.Faults == "" {
		kinds = append(kinds, slices.Repeat([]faultKind{{"roll-back", 1, 0, s.rollBack}}, 1+len(kinds)/6)...)
	}
	for range s.settings.faults {
		if time.Sleep(time.Duration(s.rand.ExpFloat64() * float64(s.settings.faultGap))); s.failed() {
			return
		}
		if len(kinds) > 0 {
			k := pick(s.world, kinds...)
			s.result.Faults[k.name]++
			in.begin(k, pick(s.world, s.targets...), in.chooseDuration())
		}
	}
	in.running.Wait()
}

// undone reports whether a rollback may have undone something that happened within a period.
func (s *site) undone(p period) bool {
	return slices.ContainsFunc(s.rollbacks, func(r period) bool { return p.from.Before(r.to) && p.to.After(r.from) })
}

// lastRollback returns when the last rollback ended, or the zero time.
func (s *site) lastRollback() time.Time {
	if len(s.rollbacks) == 0 {
		return time.Time{}
	}
	return s.rollbacks[len(s.rollbacks)-1].to
}

// eventually is retry for checks that are too costly to repeat often.
func eventually(ctx context.Context, check func() error) error {
	last := check()
	for pause := 2 * time.Second; last != nil; pause = min(pause*3/2, 30*time.Second) {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return last
		}
		if err := check(); ctx.Err() == nil {
			last = err
		}
	}
	return nil
}
