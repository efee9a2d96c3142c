package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"sluice/cmd/internal/sim/report"
)

// environment gives a run one thread that is never preempted. The garbage collector would make it irreproducible, so
// it runs only if memory grows far beyond that of a normal run.
var environment = []string{"GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=4GiB", "GODEBUG=asyncpreemptoff=1", "TZ=UTC"}

// search runs the seeds and passes their results to each, in order, until it returns false.
func (o options) search(ctx context.Context, each func(report.Result) bool) error {
	type outcome struct {
		result report.Result
		err    error
	}
	ctx, cancel := context.WithCancel(ctx)
	slots, queue := make(chan struct{}, max(o.parallel, 1)), make(chan chan outcome, 64)
	go func() {
		defer close(queue)
		for seed := o.first; seed <= o.last && ctx.Err() == nil; seed++ {
			slots <- struct{}{}
			done := make(chan outcome, 1)
			queue <- done
			go func() {
				r, err := o.runSeed(ctx, seed)
				done <- outcome{r, err}
				<-slots
			}()
		}
	}()
	defer func() {
		cancel()
		for done := range queue {
			<-done
		}
	}()
	for done := range queue {
		out := <-done
		if out.err == nil {
			out.err = o.store(out.result)
		}
		if out.err != nil || !each(out.result) {
			return out.err
		}
	}
	return ctx.Err()
}

func (o options) store(r report.Result) error {
	if o.results == "" {
		return nil
	}
	f, err := os.OpenFile(o.results, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(r), f.Close())
}

func (o options) runSeed(ctx context.Context, seed uint64) (report.Result, error) {
	r, err := o.runOnce(ctx, seed, o.seed != 0)
	if err != nil || !o.twice {
		return r, err
	}
	again, err := o.runOnce(ctx, seed, true) // printing the logs must not change the run
	if r.CPU += again.CPU; again.Trace != r.Trace {
		r.Violations = append(r.Violations, "not deterministic: the second run has the trace "+again.Trace)
	}
	return r, err
}

// runOnce reports a crash or a hang of the simulated programs as a violation.
func (o options) runOnce(ctx context.Context, seed uint64, logs bool) (report.Result, error) {
	r := report.Result{Seed: seed}
	dir, err := os.MkdirTemp("/dev/shm", "sluice-seed-") // the gateway syncs a few real files
	if err != nil {
		if dir, err = os.MkdirTemp("", "sluice-seed-"); err != nil {
			return r, err
		}
	}
	defer func() { _ = os.RemoveAll(dir) }()
	program, err := filepath.Abs(o.program)
	if err != nil {
		return r, err
	}
	limited, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	args := append(o.scenario.Args(), fmt.Sprint("-seed=", seed), fmt.Sprint("-log=", logs))
	cmd := exec.CommandContext(limited, program, args...)
	var stdout, stderr bytes.Buffer
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, environment, &stdout, &stderr
	if o.seed != 0 && !o.twice {
		cmd.Stderr = os.Stdout
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) } // prints the stacks
	switch err = cmd.Run(); {
	case ctx.Err() != nil:
		return r, ctx.Err()
	case cmd.ProcessState == nil || cmd.ProcessState.ExitCode() == report.ExitUsage:
		return r, fmt.Errorf("run the simulator: %w: %s", err, bytes.TrimSpace(stderr.Bytes()))
	case limited.Err() != nil:
		r.Violations = []string{fmt.Sprintf("hang: the run did not end within %v of real time", o.timeout)}
	case err != nil:
		r.Violations = []string{"crash: " + crashReason(stderr.String(), err)}
	default:
		if err := json.Unmarshal(stdout.Bytes(), &r); err != nil {
			return r, fmt.Errorf("read the result of seed %d: %w", seed, err)
		}
	}
	r.CPU = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return r, nil
}

func crashReason(output string, exit error) string {
	for line := range strings.Lines(output) {
		if strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") {
			return strings.TrimSpace(line)
		}
	}
	return exit.Error()
}
