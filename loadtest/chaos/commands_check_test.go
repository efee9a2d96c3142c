package chaos

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var commandsBegan = time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)

func second(n int) time.Time { return commandsBegan.Add(time.Duration(n) * time.Second) }

// goodCommands has a repeated command, one that ends unknown, and one that expires.
func goodCommands() *commandHistory {
	return &commandHistory{
		sent: []sentCommand{
			{"a", "lamp", second(0), second(10), true, 0}, {"b", "lamp", second(1), second(10), true, 1},
			{"c", "valve", second(2), second(3), true, 2}, {"d", "valve", second(3), second(9), false, -1},
		},
		deliveries: []delivery{{"lamp", "a", "0", second(1)}, {"lamp", "a", "0", second(2)}, {"lamp", "b", "1", second(3)}},
		states: []commandState{
			{"a", "at-gateway", "", false}, {"a", "succeeded", "0", true}, {"b", "unknown", "", true},
			{"c", "expired", "", true},
		},
	}
}

func TestCommandCheckAcceptsCorrectHistory(t *testing.T) {
	want := &CommandVerdict{
		Sent: 4, Deliveries: 3, Repeats: 1, States: map[string]int{"succeeded": 1, "unknown": 1, "expired": 1},
	}
	if diff := cmp.Diff(want, goodCommands().check()); diff != "" {
		t.Error(diff)
	}
	if err := goodCommands().pending(second(4)); err != nil {
		t.Error(err)
	}
}

func TestCommandCheckFindsViolations(t *testing.T) {
	fault := func(h *commandHistory, kind Kind, at int) {
		h.faults = []commandFault{{kind, second(at), second(at + 1)}}
	}
	late := func(h *commandHistory) { h.deliveries[2].at = second(12) }
	unfinished := func(h *commandHistory) { h.states[2].Final = false }
	for name, c := range map[string]struct {
		change func(*commandHistory)
		want   string
	}{
		"late":             {late, "expired: command 1 (b) arrived 2s after its expiry"},
		"late, core clock": {func(h *commandHistory) { late(h); fault(h, Clock, 5) }, ""},
		"late, gateway clock": {func(h *commandHistory) { late(h); fault(h, GatewayClock, 5) },
			"expired: command 1 (b) arrived 2s after its expiry"},
		"late, machine stalled": {func(h *commandHistory) {
			late(h)
			h.stalled = func(_, _ time.Time) time.Duration { return 1500 * time.Millisecond }
		}, ""},
		"replay": {func(h *commandHistory) { h.deliveries = append(h.deliveries, delivery{"lamp", "a", "0", second(4)}) },
			"out of order: lamp received offset 0 after offset 1"},
		"repeat with a new id": {func(h *commandHistory) { h.deliveries[1].id = "x" },
			"wrong id: command 0 (a) arrived as x"},
		"other device": {func(h *commandHistory) { h.deliveries[2].device = "valve" },
			`invented: valve received "1", which matches no stored command for that device`},
		"unfinished":           {unfinished, "no final state: command 1 (b) for lamp"},
		"unfinished, restored": {func(h *commandHistory) { unfinished(h); fault(h, GatewayRestore, 5) }, ""},
		"unfinished, restored later": {func(h *commandHistory) { unfinished(h); fault(h, GatewayRestore, 100) },
			"no final state: command 1 (b) for lamp"},
		"lost": {func(h *commandHistory) { h.sent[3].acked = true },
			"lost: command 3 was acknowledged, and is not in the topic"},
		"received, but expired": {func(h *commandHistory) { h.states[2].State = "expired" },
			"false state: command 1 (b) is expired, but its device received it"},
		"succeeded unseen": {func(h *commandHistory) { h.states[3] = commandState{"c", "succeeded", "2", true} },
			`false success: command 2 (c), received: false, response "2"`},
		"other response": {func(h *commandHistory) { h.states[1].Response = "1" },
			`false success: command 0 (a), received: true, response "1"`},
		"idle": {func(h *commandHistory) { *h = commandHistory{} }, "no command succeeded"},
	} {
		h := goodCommands()
		c.change(h)
		r := &Report{Commands: h.check()}
		if got := strings.Join(r.Commands.Violations, "\n"); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		if r.judge(); r.OK() != (c.want == "") {
			t.Errorf("%s: the report's violations are %q", name, r.Violations)
		}
	}
}
