package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"sluice/loadtest"
	"sluice/loadtest/internal/wait"
)

// ErrUnfit is returned when a run cannot begin as it was asked for: no kit, an unknown row, a directory in use.
var ErrUnfit = errors.New("cannot run")

// runSlack is how much longer than its duration a run may take before it fails, so that one run cannot stall the rest.
const runSlack = 90 * time.Second

// Config says what is measured.
type Config struct {
	Sluice   string // the program
	Against  string // another build of it, to be compared with in place of the peers
	Kit      string // the kit of clients, with the peers and the loads
	Data     string // directory for the data of all systems; what they wrote is removed at the end
	Only     []string
	Turns    int                  // how often each load goes to each system
	Duration time.Duration        // of one load
	Rest     time.Duration        // before each load, for what the one before has left to do; 0: the disk is not waited for either
	Readings func(n int) [][]byte // makes readings as devices send them
	Progress io.Writer            // nil: silent

	Alone      bool          // measure only Sluice
	EdgeConfig string        // YAML that is added to the configuration of Sluice's gateways
	Finished   func(*Report) // called after each row, if not nil
}

// run is one measurement of several rows.
type run struct {
	Config
	kit      kit
	payloads func() payloads // made when the first load needs them
	report   *Report
}

// Run measures the rows one after the other. If a row fails, its systems are restarted and the other rows still run.
// The report has all that was measured, also when there is an error.
func (c Config) Run(ctx context.Context) (*Report, error) {
	chosen, err := choose(c.Only)
	if err != nil {
		return nil, err
	}
	if c.Turns < 1 || c.Duration <= 0 {
		return nil, fmt.Errorf("%w: the number of runs and their duration must be positive", ErrUnfit)
	}
	r := &run{Config: c, kit: kit(c.Kit), payloads: sync.OnceValue(func() payloads { return makePayloads(c.Readings) })}
	if err := r.kit.check(); err != nil {
		return nil, err
	}
	if r.Data, err = filepath.Abs(c.Data); err != nil {
		return nil, fmt.Errorf("find the data directory: %w", err)
	}
	release, err := claim(r.Data)
	if err != nil {
		return nil, err
	}
	defer release()
	r.report = &Report{Begun: time.Now().UTC().Truncate(time.Second), Turns: c.Turns, Seconds: c.Duration.Seconds(), Against: c.Against != "", Machine: machine(r.Data)}
	r.report.Custom = c.Alone || c.EdgeConfig != ""
	r.say("%d workloads, %d runs of %v on each system, %s", len(chosen), c.Turns, c.Duration, r.report.Machine)
	var errs []error
	for _, s := range sections {
		left := slices.DeleteFunc(slices.Clone(chosen), func(x row) bool { return x.protocol != s.protocol })
		for len(left) > 0 && ctx.Err() == nil {
			if left, err = r.contest(ctx, s, left); err != nil {
				r.say("FAILED: %v", err)
				errs = append(errs, err)
			}
		}
	}
	return r.report, errors.Join(append(errs, ctx.Err())...)
}

func (r *run) say(format string, args ...any) {
	if r.Progress != nil {
		fmt.Fprintf(r.Progress, time.Now().Format(time.TimeOnly)+"  "+format+"\n", args...)
	}
}

// contest starts the systems of a table, measures rows until one fails, and stops the systems. It returns the rows
// that are still to be measured: none if the systems did not start.
func (r *run) contest(ctx context.Context, table section, rows []row) (left []row, err error) {
	all := r.systems(table.protocol)
	names := make([]System, len(all))
	for i, s := range all {
		defer s.stop()
		if slices.ContainsFunc(rows, row.usesCluster) {
			r.say("starting %s", s.name())
			if err := s.start(ctx); err != nil {
				return nil, fmt.Errorf("start %s: %w", s.name(), err)
			}
		}
		version, err := s.version(ctx)
		if err != nil {
			return nil, fmt.Errorf("read the version of %s: %w", s.name(), err)
		}
		names[i] = System{s.name(), version}
	}
	if err := r.warm(ctx, table, all); err != nil {
		return nil, err
	}
	for i, x := range rows {
		result := &Row{Name: x.name, Load: x.title, Protocol: x.protocol}
		copy(result.Systems[:], names)
		result.fsyncName = names[len(names)-1].Name
		r.report.Rows = append(r.report.Rows, result)
		if err := r.turns(ctx, x, x.columns(all), result); err != nil {
			return rows[i+1:], fmt.Errorf("%s: %w", x.name, err)
		}
		result.finished = true
		if r.Finished != nil {
			r.Finished(r.report)
		}
	}
	return nil, nil
}

// kafkaWarmUps is how often Kafka runs each workload of a warm-up. On two cores, its rate doubles in the first 100 s.
const kafkaWarmUps = 5

// warm runs workloads that do not count before a comparison with Kafka, because Java compiles its code while it runs.
func (r *run) warm(ctx context.Context, table section, all []system) error {
	if r.Against != "" || r.Alone || len(table.warmUp) == 0 {
		return nil
	}
	loads, err := choose(table.warmUp)
	if err != nil {
		return err
	}
	for i, duration := range []time.Duration{r.Duration / 2, 2 * r.Duration} { // Sluice, Kafka
		for n, x := range slices.Repeat(loads, []int{1, kafkaWarmUps}[i]) {
			if _, err := r.once(ctx, x, all[i], fmt.Sprint("warm-up-", n), duration); err != nil {
				return fmt.Errorf("warm up %s: %w", all[i].name(), err)
			}
		}
	}
	return nil
}

// turns measures one row.
func (r *run) turns(ctx context.Context, x row, columns []system, result *Row) error {
	duration := r.Duration
	if x.long {
		duration *= 2
	}
	if x.prepare != nil {
		for _, s := range columns {
			l := r.load(s.cluster(), x.name, duration)
			defer l.forget(ctx)
			if err := x.prepare(ctx, l); err != nil {
				return fmt.Errorf("prepare %s: %w", s.name(), err)
			}
		}
	}
	for turn := range r.Turns {
		for i, s := range columns {
			topic := x.name
			if x.prepare == nil {
				topic = fmt.Sprintf("%s-%d-%d", x.name, turn+1, i+1)
			}
			values, err := r.once(ctx, x, s, topic, duration)
			if err != nil {
				return fmt.Errorf("%s: %w", s.name(), err)
			}
			*result.runs(i) = append(*result.runs(i), values)
			result.summarize(x.figures)
			r.say("%s, %d of %d, %s: %s", x.name, turn+1, r.Turns, s.name(), x.shown(values))
		}
	}
	return nil
}

// once puts one load on one system. The topic and all processes but the cluster's are new, unless the row prepares
// its topic.
func (r *run) once(ctx context.Context, x row, s system, topic string, duration time.Duration) (Values, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, duration+runSlack, errors.New("the run timed out"))
	defer cancel()
	var to target
	if x.usesCluster() {
		to = s.cluster()
	}
	l := r.load(to, topic, duration)
	if len(to.brokers) > 0 && x.prepare == nil {
		defer l.forget(ctx)
		k := loadtest.Kafka{Brokers: to.brokers, Topic: topic, Partitions: partitionCount, ReplicationFactor: nodeCount}
		if err := k.Create(ctx, to.topicConfig); err != nil {
			return nil, err
		}
	}
	defer l.to.close()
	if err := os.MkdirAll(l.to.others.Data, 0o755); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	if err := s.open(ctx, l.to, x, topic); err != nil {
		return nil, err
	}
	if err := r.calm(ctx); err != nil {
		return nil, err
	}
	return x.measure(ctx, l)
}

func (r *run) load(to target, topic string, duration time.Duration) *load {
	to.others.Data = filepath.Join(r.Data, runDir)
	return &load{kit: r.kit, to: &to, duration: duration, topic: topic, payloads: r.payloads}
}

// calm waits until the disk has what earlier runs wrote: Kafka and Mosquitto leave that to the kernel, which would do it while the other system is measured.
func (r *run) calm(ctx context.Context) error {
	if r.Rest == 0 {
		return nil
	}
	wait.Sleep(ctx, r.Rest) // first, so that the previous topic is deleted and need not be written
	synced := make(chan struct{})
	go func() {
		syscall.Sync()
		close(synced)
	}()
	select {
	case <-synced:
	case <-ctx.Done():
		return ctx.Err()
	}
	return ctx.Err()
}

// choose returns the rows of these names, in the table's order; all without a name.
func choose(names []string) ([]row, error) {
	for _, name := range names {
		if !slices.Contains(Names(), name) {
			return nil, fmt.Errorf("%w: unknown workload %q: use one of %s", ErrUnfit, name, strings.Join(Names(), ", "))
		}
	}
	return slices.DeleteFunc(slices.Clone(rows), func(x row) bool { return len(names) > 0 && !slices.Contains(names, x.name) }), nil
}
