// Command simulate builds the simulator with the patched Go runtime and runs each seed in a process of its own. It must
// run inside the module. `make simulate` calls it; docs/develop/simulation.md describes its use.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"sluice/cmd/internal/sim/report"
)

type options struct {
	scenario    report.Scenario
	first, last uint64
	seed        uint64
	parallel    int
	twice       bool
	patches     []string
	bugs        string
	results     string
	program     string
	control     string // the program without the bug that is searched for
	timeout     time.Duration
}

func parseFlags() (o options) {
	o.first, o.last = 1, 50
	o.scenario.Flags(flag.CommandLine)
	flag.Func("seeds", "run the seeds FIRST-LAST, or new:N for N seeds derived from the current time "+
		"(default 1-50)", o.setSeeds)
	flag.Uint64Var(&o.seed, "seed", 0, "replay this seed and print its logs")
	flag.IntVar(&o.parallel, "parallel", runtime.GOMAXPROCS(0), "number of seeds that run at the same time")
	flag.BoolVar(&o.twice, "twice", false, "run each seed twice and compare the traces")
	flag.Func("patch", "build with this unified diff applied; may be repeated", func(name string) error {
		o.patches = append(o.patches, name)
		return nil
	})
	flag.StringVar(&o.bugs, "bugs", "", "put back each known bug whose name matches this pattern, and search for it")
	flag.StringVar(&o.results, "results", "", "append the result of each seed to this file, as a line of JSON")
	flag.StringVar(&o.program, "program", "", "use this simulator binary; it is built and kept if it does not exist")
	flag.DurationVar(&o.timeout, "timeout", 5*time.Minute, "real time after which a seed fails and prints its stacks")
	flag.Parse()
	return o
}

func (o *options) setSeeds(text string) (err error) {
	if count, ok := strings.CutPrefix(text, "new:"); ok {
		n, err := strconv.ParseUint(count, 10, 32)
		if err != nil || n == 0 {
			return errors.New("new:N needs a positive number")
		}
		o.first = uint64(time.Now().UnixMilli())
		o.last = o.first + n - 1
		return nil
	}
	if _, err := fmt.Sscanf(text, "%d-%d", &o.first, &o.last); err != nil || o.first < 1 || o.last < o.first {
		return errors.New("must be a range of seeds such as 1-50 (positive numbers, lowest first), " +
			"or new:N for N seeds derived from the current time")
	}
	return nil
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, parseFlags())
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "simulate:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	dir, err := os.MkdirTemp("", "sluice-simulate-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if o.bugs != "" {
		return searchBugs(ctx, o, dir)
	}
	if _, err := os.Stat(o.program); err != nil {
		if o.program, err = build(ctx, dir, o.program, o.patches); err != nil {
			return err
		}
	} else if len(o.patches) > 0 {
		return fmt.Errorf("cannot apply -patch, because %s is already built: remove that file, or omit -program", o.program)
	}
	if o.seed != 0 {
		o.first, o.last = o.seed, o.seed
	}
	var s summary
	if err := o.search(ctx, func(r report.Result) bool {
		printResult(r)
		s.add(r)
		return true
	}); err != nil {
		return err
	}
	if o.seed != 0 {
		return s.err(o)
	}
	s.print()
	return s.err(o)
}
