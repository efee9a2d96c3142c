package stream

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestOnlyTheLatestStatesAreLoaded(t *testing.T) {
	s, err := Open(Options{Brokers: cluster(t), KgoOptions: []kgo.Opt{kgo.DisableClientMetrics()}})
	must(t, err)
	defer s.client.Close()
	ctx, admin, l := t.Context(), kadm.NewClient(s.client), &ledger{s: s.fromFiles}
	must(t, EnsureTopics(ctx, admin))
	must(t, l.write(ctx, s.client, []State{
		{stateKey("t", "a"), []byte("old")}, {stateKey("u", "b"), []byte("kept")}, {stateKey("v", "c"), []byte("gone")},
		{stateKey("t", "a"), []byte("new")}, {stateKey("v", "c"), nil}, {stateKey("t"), []byte(`{"now":7}`)},
	}, nil))
	found, err := l.load(ctx)
	must(t, err)
	var got []string
	load := func(topic string, st State) { got = append(got, topic+" "+string(st.Value)) }
	offsets := found.takeOffsets()
	must(t, l.loadStates(ctx, offsets, load))
	if fmt.Sprint(got) != "[u kept t new]" || len(found.positions) != 3 || found.positions["t"].Now != 7 {
		t.Errorf("loaded %q with the positions %v", got, found.positions)
	}

	// Compaction may remove a state between the two reads, here one that had the offset of the position.
	if err := l.loadStates(ctx, append(offsets, 5), load); !errors.Is(err, errStatesChanged) {
		t.Errorf("the error for a missing state is %v", err)
	}
}
