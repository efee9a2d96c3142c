package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice/cmd/internal/sim/report"
)

func printResult(r report.Result) {
	verdict := "ok"
	if len(r.Violations) > 0 {
		verdict = "FAILED"
	}
	fmt.Printf("seed %d %s: %d nodes, %d faults, %d elections, longest outage %.2f s, %.0f s simulated, "+
		"%.1f s CPU, trace %s, %s\n", r.Seed, verdict, r.Nodes, report.Total(r.Faults), r.Elections,
		r.LongestOutage.Seconds(), r.Simulated.Seconds(), r.CPU.Seconds(), r.Trace, strings.Join(r.Workloads, " "))
	for _, v := range r.Violations {
		fmt.Println("    " + v)
	}
}

// summary holds the results of a search.
type summary struct {
	results []report.Result
	failed  []uint64
}

func (s *summary) add(r report.Result) {
	if s.results = append(s.results, r); len(r.Violations) > 0 {
		s.failed = append(s.failed, r.Seed)
	}
}

func (s *summary) print() {
	faults := s.table("Fault", func(r report.Result) map[string]int { return r.Faults })
	operations := s.table("Operation", func(r report.Result) map[string]int { return r.Operations })
	s.table("Work and rare paths", func(r report.Result) map[string]int { return r.Counts })
	s.printFailovers()
	var simulated, unavailable, cpu time.Duration
	elections := 0
	for _, r := range s.results {
		simulated, cpu, elections = simulated+r.Simulated, cpu+r.CPU, elections+r.Elections
		unavailable += r.Unavailable
	}
	fmt.Printf("\n%d seeds, %d failed, %d faults, %d operations, %d elections, %v simulated, %v unavailable, %v CPU\n",
		len(s.results), len(s.failed), faults, operations, elections,
		simulated.Round(time.Second), unavailable.Round(time.Second), cpu.Round(time.Second))
}

// table prints in how many seeds and how often each thing happened, and returns the total.
func (s *summary) table(title string, of func(report.Result) map[string]int) int {
	seeds, times := map[string]int{}, map[string]int{}
	for _, r := range s.results {
		for name, n := range of(r) {
			seeds[name] += min(n, 1)
			times[name] += n
		}
	}
	if len(times) > 0 {
		fmt.Printf("\n%-42s %7s %9s\n", title, "Seeds", "Times")
	}
	for _, name := range slices.Sorted(maps.Keys(times)) {
		fmt.Printf("%-42s %7d %9d\n", name, seeds[name], times[name])
	}
	return report.Total(times)
}

func (s *summary) printFailovers() {
	outages, elections := map[string][]time.Duration{}, map[string]int{}
	for _, r := range s.results {
		for _, f := range r.Failovers {
			outages[f.Fault] = append(outages[f.Fault], f.Outage)
			elections[f.Fault] += f.Elections
		}
	}
	if len(outages) > 0 {
		fmt.Printf("\n%-20s %6s %8s %8s %8s %8s %20s\n",
			"Outage in ms", "Faults", "Mean", "Median", "p90", "Longest", "Elections per fault")
	}
	for _, name := range slices.Sorted(maps.Keys(outages)) {
		list, sum := slices.Sorted(slices.Values(outages[name])), time.Duration(0)
		for _, d := range list {
			sum += d
		}
		n := len(list)
		fmt.Printf("%-20s %6d %8d %8d %8d %8d %20.1f\n", name, n, sum.Milliseconds()/int64(n), list[n/2].Milliseconds(),
			list[n*9/10].Milliseconds(), list[n-1].Milliseconds(), float64(elections[name])/float64(n))
	}
}

func (s *summary) err(o options) error {
	if len(s.failed) == 0 {
		return nil
	}
	replay := fmt.Sprint("make simulate SEED=", s.failed[0])
	args := o.scenario.Args()
	for _, patch := range o.patches {
		args = append(args, "-patch="+patch)
	}
	if len(args) > 0 {
		replay += " SIMULATE='" + strings.Join(args, " ") + "'"
	}
	return fmt.Errorf("failed seeds: %v; to replay a failed seed and see its logs, run: %s", s.failed, replay)
}
