package doctor

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// states writes findings in short, for tables: "error: text; warning: text".
func states(found []Finding) string {
	var parts []string
	for _, f := range found {
		parts = append(parts, fmt.Sprintf("%s: %s", f.State, f.Text))
	}
	return strings.Join(parts, "; ")
}

// judged compares findings with what a table wants, and checks that each says what to do in one sentence.
func judged(t *testing.T, name string, found []Finding, want string) {
	t.Helper()
	if diff := cmp.Diff(want, states(found)); diff != "" {
		t.Errorf("%s: %s", name, diff)
	}
	for _, f := range found {
		if (f.State == OK) != (f.Advice == "") || f.Advice != "" && (!strings.HasSuffix(f.Advice, ".") || f.Advice[0] < 'A' || f.Advice[0] > 'Z') {
			t.Errorf("%s: %s has the advice %q", name, f.State, f.Advice)
		}
	}
}

func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		begun := time.Now()
		got := Run(t.Context(), time.Minute, []Check{
			{"hangs", func(context.Context) []Finding { <-release; return nil }},
			{"quick", func(context.Context) []Finding { return fine("all is well") }},
			{"gives up", func(ctx context.Context) []Finding { <-ctx.Done(); return unseen("Wait.", ctx.Err()) }},
		})
		if took := time.Since(begun); took != time.Minute+grace {
			t.Errorf("it took %v", took)
		}
		want := "warning: not checked: the check took longer than 1m0s; ok: all is well; warning: not checked: " +
			"context deadline " +
			"exceeded"
		judged(t, "run", got, want)
		for i, name := range []string{"hangs", "quick", "gives up"} {
			if got[i].Check != name {
				t.Errorf("finding %d is of the check %q", i, got[i].Check)
			}
		}
		close(release)
	})
}

func TestRunEndsWhenItIsInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		release := make(chan struct{})
		time.AfterFunc(time.Second, cancel)
		begun := time.Now()
		Run(ctx, time.Minute, []Check{{"hangs", func(context.Context) []Finding { <-release; return nil }}})
		if took := time.Since(begun); took != time.Second {
			t.Errorf("it took %v", took)
		}
		close(release)
	})
}
