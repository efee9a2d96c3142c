package sim

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"sluice/cmd/internal/sim/report"
	"sluice/cmd/internal/sim/simnet"
	"sluice/core/wait"
)

// violationsMax limits the violations in a result. Later ones are usually consequences of the first.
const violationsMax = 10

// world is the state of a run. It has no locks: there is one thread, and a goroutine runs until it blocks.
type world struct {
	scenario report.Scenario
	rand     *rand.Rand
	settings settings
	trace    trace
	result   report.Result

	net      *simnet.Network
	machines map[*simnet.Host]*machine
	nodes    []*machine // the members of the cluster
	gateway  *gatewayMachine
	clients  []*simnet.Host
	delays   []*delay
	operator *operator

	replicated *replicatedGateway // with -replicated; gateway is then its load balancer

	// With the workload "tiering", the nodes have a bucket, and topics get these settings unless they are compacted.
	tierBucket  *bucket
	tierConfigs map[string]string
	// scapegoat is the only node whose data is ever destroyed, so a majority always keeps its promises. It is also the
	// minority that stays faulty while the others must make progress.
	scapegoat *machine
	// mustProgress is set once only the scapegoat is faulty.
	mustProgress bool

	workloads    []workload
	probe        *probe
	lastProgress map[string]time.Time

	terms                   map[[2]string]*machine // by shard and term
	leaders                 map[string]*machine    // the latest by shard
	lastElected, lastStruck *machine
	ambushes                []*ambush
}

// logf adds a line to the trace.
func (w *world) logf(format string, args ...any) { w.trace.write("sim", fmt.Sprintf(format, args...)) }

// failf records a violation. The run continues until the end of its current phase.
func (w *world) failf(kind, format string, args ...any) {
	text := kind + ": " + fmt.Sprintf(format, args...)
	w.logf("VIOLATION %s", text)
	if len(w.result.Violations) < violationsMax {
		text = fmt.Sprintf("%s (at %.3f s)", text, time.Since(w.trace.began).Seconds())
		w.result.Violations = append(w.result.Violations, text)
	}
}

func (w *world) failed() bool { return len(w.result.Violations) > 0 }

// count increments a counter of the report.
func (w *world) count(name string) { w.result.Counts[name]++ }

// progress notes a success of an activity. Each activity must succeed again while only a minority is faulty.
func (w *world) progress(activity string) { w.lastProgress[activity] = time.Now() }

func (w *world) chance(probability float64) bool { return w.rand.Float64() < probability }

// between returns a uniformly distributed duration.
func (w *world) between(low, high time.Duration) time.Duration {
	return low + time.Duration(w.rand.Int64N(int64(high-low)+1))
}

// scaled returns a duration for which every order of magnitude is equally likely.
func (w *world) scaled(low, high time.Duration) time.Duration {
	return time.Duration(float64(low) * math.Pow(float64(high)/float64(low), w.rand.Float64()))
}

func pick[T any](w *world, choices ...T) T { return choices[w.rand.IntN(len(choices))] }

func shuffled[T any](w *world, list []T) []T {
	out := make([]T, len(list))
	for i, j := range w.rand.Perm(len(list)) {
		out[i] = list[j]
	}
	return out
}

// retry calls fn until it succeeds, and returns its last error if ctx ends first.
func retry(ctx context.Context, fn func() error) (last error) {
	for {
		err := fn()
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil { // an attempt that ctx has cut short explains nothing
			last = err
		}
		if !wait.Sleep(ctx, 250*time.Millisecond) {
			return last
		}
	}
}

// must is for calls that fail only if the simulator has a bug.
func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic("BUG: " + err.Error())
	}
}
