package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"sluice/cmd/internal/sim/report"
)

// bugsDir has one patch for each known bug. Its text may have a line "Directed: FLAGS" with a scenario for the bug,
// or a line "Test: ARGUMENTS" for go test, if a property test must find it.
const bugsDir = "cmd/internal/sim/bugs"

// searchBugs reports after how many seeds the search finds each bug.
func searchBugs(ctx context.Context, o options, dir string) error {
	t, err := findToolchain(ctx)
	if err != nil {
		return err
	}
	patches, err := filepath.Glob(filepath.Join(t.module, bugsDir, o.bugs+".patch"))
	if err != nil || len(patches) == 0 {
		return fmt.Errorf("no patch in %s matches %q", bugsDir, o.bugs)
	}
	if o.control, err = build(ctx, dir, filepath.Join(dir, "control"), o.patches); err != nil {
		return err
	}
	var missed []string
	for _, patch := range patches {
		name := strings.TrimSuffix(filepath.Base(patch), ".patch")
		tested, found, err := t.testBug(ctx, dir, patch)
		if err != nil {
			return err
		}
		if tested {
			if !found {
				missed = append(missed, name)
			}
			continue
		}
		if o.program, err = build(ctx, dir, "", append(o.patches, patch)); err != nil {
			return err
		}
		found, err = o.searchDirected(ctx, name, patch)
		if err != nil {
			return err
		}
		if !found {
			missed = append(missed, name)
		}
	}
	if len(missed) > 0 {
		return fmt.Errorf("the simulator did not detect %d of %d injected bugs: %v", len(missed), len(patches), missed)
	}
	fmt.Printf("all %d bugs were found\n", len(patches))
	return nil
}

func (o options) searchBug(ctx context.Context, name, how string) (found bool, err error) {
	err = o.search(ctx, func(r report.Result) bool {
		if found = len(r.Violations) > 0 && o.passesWithoutBug(ctx, r.Seed); found {
			fmt.Printf("%s: found by %s after %d seeds (seed %d)\n    %s\n",
				name, how, r.Seed-o.first+1, r.Seed, r.Violations[0])
		}
		return !found
	})
	if err == nil && !found {
		fmt.Printf("%s: missed by %s in %d seeds\n", name, how, o.last-o.first+1)
	}
	return found, err
}

// passesWithoutBug keeps an unrelated failure from counting as the bug's.
func (o options) passesWithoutBug(ctx context.Context, seed uint64) bool {
	o.program = o.control
	r, err := o.runOnce(ctx, seed, false)
	if len(r.Violations) > 0 {
		fmt.Printf("seed %d also fails without the bug: %s\n", seed, r.Violations[0])
	}
	return err == nil && len(r.Violations) == 0
}

// searchDirected searches in the scenario that the patch names, or in random ones if it names none.
func (o options) searchDirected(ctx context.Context, name, patch string) (bool, error) {
	text, err := os.ReadFile(patch)
	if err != nil {
		return false, err
	}
	for line := range strings.Lines(string(text)) {
		if args, ok := strings.CutPrefix(line, "Directed: "); ok {
			flags := flag.NewFlagSet(patch, flag.ContinueOnError)
			o.scenario.Flags(flags)
			if err := flags.Parse(strings.Fields(args)); err != nil {
				return false, fmt.Errorf("%s: %w", patch, err)
			}
			return o.searchBug(ctx, name, "a directed scenario ("+strings.TrimSpace(args)+")")
		}
	}
	return o.searchBug(ctx, name, "random search")
}
