// Package statetest runs the state of a bridge for a test.
package statetest

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/state"
)

// Open returns a state that is closed when the test ends. The options name the cluster.
func Open(t *testing.T, options ...kgo.Opt) *state.State {
	t.Helper()
	s, err := state.Open(state.Options{KgoOptions: options})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}
