package schema

import (
	"strings"
	"testing"
)

func (l *logged) doAs(owner string, c Command) Result {
	c.Owner = owner
	return l.do(c)
}

func TestOneUserCannotFillTheRegistry(t *testing.T) {
	const greedy = "User:greedy"
	l := newLogged()
	l.state.addUsage(greedy, ownerBytesMax-1500, 1)
	if r := l.doAs(greedy, l.plan("a", strings.Repeat("a", 1000))); r.Err != nil {
		t.Fatal(r.Err)
	}
	second := l.plan("b", strings.Repeat("b", 1000))
	if r := l.doAs(greedy, second); r.Err == nil || r.Err.Code != TooLarge || !strings.Contains(r.Err.Error(), greedy) {
		t.Fatalf("above its share: %+v", r)
	}
	for _, other := range []string{"User:other", ""} {
		if r := l.doAs(other, l.plan("of "+other, strings.Repeat("c", 2000)+other)); r.Err != nil {
			t.Errorf("%q: %v", other, r.Err)
		}
	}
	if err := l.remove("a", 0, false); err != nil || l.doAs(greedy, second).Err == nil {
		t.Errorf("a soft delete frees the share, or fails: %v", err)
	}
	if err := l.remove("a", 0, true); err != nil {
		t.Fatal(err)
	}
	if r := l.doAs(greedy, second); r.Err != nil {
		t.Errorf("after a permanent delete: %v", r.Err)
	}
	// The deleted schema keeps its id, so a loop that registers and deletes reaches the limit on entries.
	if got, want := replay(t, l.log).state.used[greedy], (usage{bytes: 1001, entries: 3}); got != want {
		t.Errorf("the log replays to the usage %+v, want %+v", got, want)
	}

	l.state.addUsage("User:other", 0, ownerEntriesMax)
	settings := Command{Configure: &Configure{Subject: "new", Set: Settings{Compatibility: None}}}
	for _, c := range []Command{l.plan("small", "s"), settings} {
		if r := l.doAs("User:other", c); r.Err == nil || r.Err.Code != TooLarge {
			t.Errorf("above its share of entries: %+v", r)
		}
	}
}
