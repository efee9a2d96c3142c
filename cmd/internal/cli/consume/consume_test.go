package consume

import (
	"bytes"
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

// With more members than partitions one has nothing to do, and --exit ends it all the same, once it is clear that no
// more is coming.
func TestConsumeWithNothingToDo(t *testing.T) {
	var errs bytes.Buffer
	c := Command()
	c.SetErr(&errs)
	r := &consumer{options: &options{Connection: cli.Connection{Timeout: time.Minute}, group: "g"}, c: c,
		names: []string{"t"}, until: &admin.Position{Kind: admin.AtEnd}}
	r.mu.wake = func() {}
	r.mu.topics = map[string]*topicState{"t": {known: true,
		parts: map[int32]*partitionState{0: {listed: true, span: span{until: 7}}}}}
	now := time.Now()
	for _, step := range []struct {
		added map[string][]int32
		after time.Duration
		done  bool
	}{{nil, time.Second, false}, {map[string][]int32{"t": {0}}, time.Hour, false}, {nil, time.Second, false}, {nil,
		time.Hour, true}} {
		r.joined(t.Context(), nil, step.added)
		if done, err := r.finished(now.Add(step.after)); done != step.done || err != nil {
			t.Errorf("%+v: %t, %v", step, done, err)
		}
	}
	if got := errs.String(); got != "sluice: nothing to read: all partitions are assigned to other members of group g\n" {
		t.Errorf("it said %q", got)
	}
}

// A group that cannot be joined ends reading after --timeout, or is named once.
func TestConsumeWithoutACoordinator(t *testing.T) {
	const waiting = "sluice: cannot join group g: "
	for _, c := range []struct {
		name                 string
		timeout, end, joined bool
		err                  error
		ends, tells          bool
	}{
		{name: "--timeout", timeout: true, err: kerr.CoordinatorNotAvailable, ends: true},
		{name: "--exit", end: true, err: kerr.CoordinatorNotAvailable, ends: true},
		{name: "no flag", err: kerr.CoordinatorNotAvailable, tells: true},
		{name: "--timeout after a join", timeout: true, joined: true, err: kerr.CoordinatorNotAvailable, tells: true},
		{name: "a rebalance", timeout: true, err: kerr.RebalanceInProgress},
	} {
		var errs bytes.Buffer
		r := &consumer{options: &options{Connection: cli.Connection{Timeout: 4 * time.Second}, group: "g"}, c: Command(),
			names: []string{"t"}}
		r.c.SetErr(&errs)
		r.mu.wake, r.mu.topics = func() {}, map[string]*topicState{"t": {known: true}}
		if c.timeout {
			_ = r.c.Flags().Set("timeout", "4s")
		}
		if c.end {
			r.until = &admin.Position{Kind: admin.AtEnd}
		}
		if c.joined {
			r.joined(t.Context(), nil, map[string][]int32{"t": {0}})
			r.lost(t.Context(), nil, nil)
		}
		now := time.Now()
		for _, after := range []time.Duration{0, 3 * time.Second, 4 * time.Second, 5 * time.Second} {
			r.sessionFailed(&kgo.ErrGroupSession{Err: c.err}, now.Add(after))
			late := after >= 4*time.Second
			done, err := r.finished(now.Add(after))
			if done != (late && c.ends) || done && !errors.Is(err, c.err) ||
				(strings.Count(errs.String(), waiting) == 1) != (late && c.tells) {
				t.Errorf("%s, after %v: %t, %v, %q", c.name, after, done, err, errs.String())
			}
		}
	}
}

func TestWhatHeals(t *testing.T) {
	for _, c := range []struct {
		err  error
		want bool
	}{
		{kerr.NotLeaderForPartition, true}, {kerr.UnknownTopicID, true}, {kerr.TopicAuthorizationFailed, false},
		{errors.New("a batch that is none"), false},
		{&kgo.ErrGroupSession{Err: syscall.ECONNREFUSED}, true}, {&kgo.ErrGroupSession{Err: kerr.RebalanceInProgress}, true},
		{&kgo.ErrGroupSession{Err: kerr.InconsistentGroupProtocol}, false},
		{&kgo.ErrGroupSession{Err: kerr.GroupAuthorizationFailed}, false},
	} {
		if got := recoverable(c.err); got != c.want {
			t.Errorf("%v: %t", c.err, got)
		}
	}
}

func TestConsumeFromBehindTheEnd(t *testing.T) {
	for offset, want := range map[int64]string{
		7: "",
		8: "sluice: --from 8 is an offset beyond the end of topic t (highest end offset: 7); " +
			"if you meant a time, write it as 2026-01-31T14:00:00Z or -90m\n",
		1798223078612: "sluice: --from 1798223078612 is an offset beyond the end of topic t (highest end offset: 7); " +
			"if you meant a time, write it as 2026-12-25T18:24:38.612Z or -90m\n",
	} {
		var errs bytes.Buffer
		r := &consumer{c: Command(), from: admin.Position{Kind: admin.AtOffset, Offset: offset}}
		r.c.SetErr(&errs)
		r.mu.topics = map[string]*topicState{"t": {}}
		for range 2 {
			r.noteBeyond("t", map[int32]int64{0: 2, 1: 7})
		}
		if errs.String() != want {
			t.Errorf("--from %d: %q", offset, errs.String())
		}
	}
}
