package sim

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"sluice/cmd/internal/sim/report"
)

// siteFaults are those of faultKinds that need no second node.
var siteFaults = []string{
	"kill", "restart", "power-cut", "power-cut-in-write", "power-cut-in-start", "pause", "pause-goroutine",
	"stall-disk", "full-disk", "failing-disk", "separate", "slow-link", "reset",
}

// faultKinds returns all kinds. Those that do not apply to the site have no weight.
func (s *site) faultKinds() []faultKind {
	weight := func(n int, applies bool) int {
		if applies {
			return n
		}
		return 0
	}
	store := func(counter func(*bucket) *int) func(*fault) {
		return func(f *fault) {
			*counter(s.bucket)++
			f.sleep(2 * f.duration)
			*counter(s.bucket)--
		}
	}
	shared := s.bucket != nil
	kinds := []faultKind{
		{"damage-history", 8, 0, s.damage},
		{"expire-records", weight(2, !s.rollsBack), 0, s.expireRecords},
		{"roll-back", weight(3, s.rollsBack), 0, s.rollBack},
		{"hang-store", weight(2, shared), 0, store(func(b *bucket) *int { return &b.hung })},
		{"fail-store", weight(2, shared), 0, store(func(b *bucket) *int { return &b.failing })},
		{"lose-responses", weight(3, shared), 0, store(func(b *bucket) *int { return &b.silent })},
		{"delay-writes", weight(3, shared), 0, store(func(b *bucket) *int { return &b.late })},
		{"pause-writer", weight(5, shared), 0, s.pauseWriter},
	}
	for _, k := range faultKinds {
		if slices.Contains(siteFaults, k.name) {
			kinds = append(kinds, k)
		}
	}
	return kinds
}

// interruptFirstStart kills the bridges at about the time of their first writes, which a random fault rarely meets.
func (s *site) interruptFirstStart(in *injector) {
	kill := faultKind{name: "kill", inject: (*fault).kill}
	if only := report.Names(s.scenario.Faults); len(only) > 0 && !slices.Contains(only, kill.name) {
		return
	}
	time.Sleep(s.between(0, time.Second))
	for _, b := range s.bridges {
		s.result.Faults[kill.name]++
		in.begin(kill, b.machine, in.chooseDuration())
	}
}

// damage flips a bit in a file of the history, or truncates, zeroes or removes the file.
func (s *site) damage(f *fault) {
	part := pick(s.world, "readings/data/", "readings/data/", "readings/data/", "hours/data/", "days/data/", ".avro",
		"pointer", "state/", "/")
	location := s.location()
	names := slices.DeleteFunc(location.list(), func(name string) bool {
		return !strings.Contains(name, part) || strings.HasSuffix(name, ".tmp") ||
			slices.ContainsFunc(s.spared, func(spared string) bool { return strings.Contains(name, spared) })
	})
	if len(names) == 0 {
		return
	}
	name := pick(s.world, names...)
	data, err := location.read(name)
	if err != nil || len(data) == 0 {
		return
	}
	how, at := pick(s.world, "flip", "flip", "truncate", "zero", "remove"), s.rand.IntN(len(data))
	switch how {
	case "flip":
		data[at] ^= 1 << s.rand.IntN(8)
	case "truncate":
		data = data[:at]
	case "zero":
		clear(data[at:])
	default:
		data = nil
	}
	f.logf("damage %s: %s at byte %d", name, how, at)
	s.damaged = true
	location.replace(name, data)
}

// expireRecords deletes the meters' records that the history has committed, as the topic's retention would.
func (s *site) expireRecords(*fault) {
	c, err := s.committed(s.spared[1])
	if err != nil {
		return
	}
	offsets := kadm.Offsets{}
	for p := range int32(meterPartitions) {
		if next := c.Positions[fmt.Sprint(meterTopic, "/", p)].Next; next > s.expired[p] {
			s.expired[p] = next
			offsets.AddOffset(meterTopic, p, next, -1)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	_, _ = s.operator.kafka.DeleteRecords(ctx, offsets) // the checks allow for either result
}

// rollBack takes a snapshot of the node's disk, and later starts the node from it.
func (s *site) rollBack(f *fault) {
	if s.rollingBack {
		return
	}
	s.rollingBack = true
	defer func() { s.rollingBack = false }()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	kept, err := s.stored(ctx)
	if err != nil {
		return
	}
	m, taken := s.nodes[0], time.Now()
	snapshot := m.disk.mem.CrashClone(func() bool { return false })
	f.logf("%s: snapshot", m.name)
	f.sleep(s.between(time.Second, 10*time.Second))
	defer m.holdDown()()
	m.cutPower()
	f.logf("%s: roll back by %v", m.name, time.Since(taken))
	s.count("rollbacks")
	m.disk.use(snapshot)
	clear(s.terms) // the node uses them again
	s.rollbacks = append(s.rollbacks, period{taken, time.Now()})
	for _, r := range s.readings {
		if kept[r] == 0 {
			r.rollbacks++
		}
	}
	f.sleep(s.scaled(10*time.Millisecond, 3*time.Second))
}

// pauseWriter pauses a bridge in a commit until the other has committed the same records. That takes seconds if the
// other joins meanwhile, and minutes if it must wait for the heartbeat to expire.
func (s *site) pauseWriter(f *fault) {
	if s.bucket.watch != nil {
		return
	}
	order := shuffled(s.world, s.bridges)
	writer, other, caught := order[0], order[1], make(chan struct{})
	f.target = writer.machine
	s.bucket.watch = func(*http.Request) {}
	defer func() { s.bucket.watch = nil }()
	pause, release := s.between(3*time.Minute, 4*time.Minute), func() {}
	if s.result.Counts["long pauses of a writer"] > 0 || s.chance(0.95) {
		pause, release = s.between(s.commitInterval, 3*s.commitInterval), other.holdDown()
		other.terminate()
	} else {
		s.count("long pauses of a writer")
	}
	var paused *process
	step := pick(s.world, "/readings/data/", "/readings/data/", "/state/", "/metadata/", "/hours/data/")
	s.bucket.watch = func(r *http.Request) {
		if paused == nil && writer.process != nil && r.Method == http.MethodPut && strings.Contains(r.URL.Path, step) &&
			strings.HasPrefix(r.RemoteAddr, writer.host.IP()+":") {
			paused = writer.process
			paused.pausedUntil = time.Now().Add(pause)
			close(caught)
		}
	}
	f.until(caught, 3*s.commitInterval)
	if release(); paused != nil {
		f.logf("%s is paused in a write to %s for %v", writer.name, step, pause)
		s.count("writers paused in a commit")
		f.sleep(pause)
		paused.pausedUntil = time.Time{}
	}
}
