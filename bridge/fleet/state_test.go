package fleet

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sluice/core/vfs"
)

func sent(revision int64) Signed { return Signed{To: "*", Revision: revision, Config: "a"} }

// fine takes every configuration.
func fine(string) error { return nil }

func TestStates(t *testing.T) {
	offer := func(revision int64) func(*State) { return func(s *State) { s.Offer(sent(revision), fine) } }
	wrong := func(revision int64) func(*State) {
		return func(s *State) { s.Offer(sent(revision), func(string) error { return errors.New("wrong") }) }
	}
	start, confirm, back := (*State).Start, (*State).Confirm, func(s *State) { s.RollBack("no link") }
	for name, c := range map[string]struct {
		steps   []func(*State)
		inForce int64 // 0: the local file
		says    Configuration
	}{
		"nothing":                       {nil, 0, Configuration{}},
		"on trial":                      {[]func(*State){offer(1)}, 1, Configuration{Trial: 1}},
		"applied":                       {[]func(*State){offer(1), confirm}, 1, Configuration{Revision: 1, Last: 1, Outcome: Applied}},
		"rolled back to the file":       {[]func(*State){offer(1), back}, 0, Configuration{Last: 1, Outcome: RolledBack, Reason: "no link"}},
		"rolled back to the one before": {[]func(*State){offer(1), confirm, offer(2), back}, 1, Configuration{Revision: 1, Last: 2, Outcome: RolledBack, Reason: "no link"}},
		"not twice":                     {[]func(*State){offer(1), back, offer(1)}, 0, Configuration{Last: 1, Outcome: RolledBack, Reason: "no link"}},
		"no old one":                    {[]func(*State){offer(5), confirm, offer(4)}, 5, Configuration{Revision: 5, Last: 5, Outcome: Applied}},
		"refused":                       {[]func(*State){offer(1), confirm, wrong(2)}, 1, Configuration{Revision: 1, Last: 2, Outcome: Refused, Reason: "wrong"}},
		"a newer one during a trial":    {[]func(*State){offer(1), confirm, offer(2), offer(3), back}, 1, Configuration{Revision: 1, Last: 3, Outcome: RolledBack, Reason: "no link"}},
		"power cuts during a trial":     {[]func(*State){offer(1), start, start, start, confirm}, 1, Configuration{Revision: 1, Last: 1, Outcome: Applied}},
		"too many of them": {[]func(*State){offer(1), start, start, start, start}, 0,
			Configuration{Last: 1, Outcome: RolledBack,
				Reason: "the gateway started 3 times with the new configuration without reaching the cluster"}},
		"starts without a trial": {[]func(*State){offer(1), confirm, start, start, start, start}, 1, Configuration{Revision: 1, Last: 1, Outcome: Applied}},
	} {
		var s State
		for _, step := range c.steps {
			step(&s)
		}
		got := int64(0)
		if in := s.InForce(); in != nil {
			got = in.Revision
		}
		if diff := cmp.Diff(c.says, *s.Configuration()); diff != "" || got != c.inForce {
			t.Errorf("%s: revision %d is in force, want %d; %s", name, got, c.inForce, diff)
		}
	}
}

// The power goes at each call to the disk, with each outcome of what was not synced: afterwards the state is the one before the step or the one after it.
func TestStatesOutlivePowerCuts(t *testing.T) {
	steps := []func(*State){
		func(s *State) { s.Offer(sent(1), fine) }, (*State).Start, (*State).Confirm,
		func(s *State) { s.Offer(sent(2), fine) }, (*State).Start, func(s *State) { s.RollBack("no link") },
	}
	for _, survives := range []bool{false, true} {
		disk := vfs.NewMem()
		if err := disk.MkdirAll("/data"); err != nil {
			t.Fatal(err)
		}
		state := State{Version: stateVersion}
		for i, step := range steps {
			before := state
			step(&state)
			var cuts []*vfs.Mem // as a cut before each call leaves the disk
			watched := vfs.NewFault(disk)
			watched.SetHook(func(vfs.Op, string) error {
				cuts = append(cuts, disk.CrashClone(func() bool { return survives }))
				return nil
			})
			if err := state.Save(watched, "/data/c"); err != nil || len(cuts) < 5 {
				t.Fatalf("%d calls, %v", len(cuts), err)
			}
			cuts = append(cuts, disk.CrashClone(func() bool { return survives }))
			for at, crashed := range cuts {
				got, err := LoadState(crashed, "/data/c")
				if err != nil || !cmp.Equal(got, before) && !cmp.Equal(got, state) {
					t.Errorf("step %d, cut before call %d: %+v, %v", i, at, got, err)
				}
				if at == len(cuts)-1 && !cmp.Equal(got, state) {
					t.Errorf("step %d is forgotten", i)
				}
			}
		}
	}
}

func TestStateThatCannotBeRead(t *testing.T) {
	for text, want := range map[string]string{"": "unexpected end", "{": "unexpected end",
		`{"version":2}`: "version 2 is not supported"} {
		disk := vfs.NewMem()
		if err := errors.Join(disk.MkdirAll("/data"), vfs.WriteFile(disk, "/data/c", []byte(text))); err != nil {
			t.Fatal(err)
		}
		s, err := LoadState(disk, "/data/c")
		if err == nil || !strings.Contains(err.Error(), want) || s.InForce() != nil {
			t.Errorf("%q: %+v, %v", text, s, err)
		}
	}
}
