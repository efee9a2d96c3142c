package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/cmd/internal/sim/report"
)

func TestSeeds(t *testing.T) {
	var o options
	err := o.setSeeds("1000-1999")
	if err != nil || o.first != 1000 || o.last != 1999 {
		t.Errorf("1000-1999: got %d-%d, %v", o.first, o.last, err)
	}
	err = o.setSeeds("new:500")
	if err != nil || o.first <= 1999 || o.last-o.first != 499 {
		t.Errorf("new:500: got %d-%d, %v", o.first, o.last, err)
	}
	for _, text := range []string{"", "7", "0-5", "9-5", "new:", "new:0", "new:-1"} {
		err := o.setSeeds(text)
		if err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

// scripted returns options for three seeds of a simulator that is a shell script. $1 is -seed=N, and $2 is -log=BOOL.
func scripted(t *testing.T, script string) options {
	t.Helper()
	program := filepath.Join(t.TempDir(), "seed")
	if err := os.WriteFile(program, []byte("#!/bin/sh\n"+script), 0o700); err != nil {
		t.Fatal(err)
	}
	return options{program: program, first: 1, last: 3, parallel: 3, timeout: time.Minute}
}

func TestSearchReportsACrashAndContinues(t *testing.T) {
	o := scripted(t, `if [ "$1" = -seed=2 ]; then printf 'started\npanic: BUG\n' >&2; exit 2; fi; echo {}`)
	var got []string
	err := o.search(t.Context(), func(r report.Result) bool {
		got = append(got, fmt.Sprint(r.Seed, r.Violations))
		return true
	})
	want := []string{"1 []", "2 [crash: panic: BUG]", "3 []"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestWrongUsageIsNoViolation(t *testing.T) {
	o := scripted(t, fmt.Sprint("echo unknown fault >&2; exit ", report.ExitUsage))
	_, err := o.runSeed(t.Context(), 1)
	if err == nil || !strings.Contains(err.Error(), "unknown fault") {
		t.Errorf("got %v, want the simulator's error", err)
	}
}

func TestTwiceComparesTheTraces(t *testing.T) {
	for trace, want := range map[string]int{"$1": 0, "$2": 1} {
		o := scripted(t, `printf '{"trace": "%s"}' `+trace)
		o.twice = true
		r, err := o.runSeed(t.Context(), 1)
		if err != nil || len(r.Violations) != want {
			t.Errorf("%s: got %q, %v, want %d violations", trace, r.Violations, err, want)
		}
	}
}

func TestFailureSaysHowToReplayIt(t *testing.T) {
	o := options{scenario: report.Scenario{Site: true}, patches: []string{"a.patch"}}
	var s summary
	s.add(report.Result{Seed: 6})
	if err := s.err(o); err != nil {
		t.Fatal(err)
	}
	s.add(report.Result{Seed: 7, Violations: []string{"lost"}})
	const want = "make simulate SEED=7 SIMULATE='-site -patch=a.patch'"
	if err := s.err(o); err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
