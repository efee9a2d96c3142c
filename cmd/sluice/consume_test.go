package main

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/core/admin"
)

// running is a command that goes on while the test does other things.
type running struct {
	t     *testing.T
	lines chan string
	stop  context.CancelFunc
	ended chan result
	errs  *lockedBuffer
}

// lockedBuffer is a standard error that is read while it is written.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

func runs(t *testing.T, args ...string) *running {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	read, write := io.Pipe()
	r := &running{t: t, lines: make(chan string, 1000), stop: stop, ended: make(chan result, 1), errs: logOf(t, args)}
	go func() {
		code := run(ctx, args, streams{strings.NewReader(""), write, r.errs})
		write.Close()
		r.ended <- result{code: code, err: r.errs.String()}
	}()
	go func() {
		for s := bufio.NewScanner(read); s.Scan(); {
			r.lines <- s.Text()
		}
	}()
	return r
}

// next returns the next lines, sorted.
func (r *running) next(n int) string {
	r.t.Helper()
	var out []string
	late := time.After(testTimeout)
	for len(out) < n {
		select {
		case line := <-r.lines:
			out = append(out, line)
		case <-late:
			r.t.Fatalf("after %v there is only %q, and %s", testTimeout, out, r.errs)
		}
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

// interrupt is Ctrl-C.
func (r *running) interrupt() result {
	r.stop()
	return <-r.ended
}

// A topic that is deleted and made again is read on from the beginning of the new one, alone and in a group.
func TestConsumeATopicThatIsMadeAgain(t *testing.T) {
	startCore(t, t.TempDir())
	ok(t, "", "topic", "create", "t", "-p", "2")
	ok(t, "a:a\nb:b\nc:c\n", "produce", "t", "-K", ":")
	alone, group := runs(t, "consume", "t", "--from", "earliest"), runs(t, "consume", "t", "-g", "g")
	for _, r := range []*running{alone, group} {
		if got := r.next(3); got != "a b c" {
			t.Errorf("first there were %q", got)
		}
	}
	ok(t, "", "topic", "delete", "t")
	ok(t, "", "topic", "create", "t", "-p", "3")
	ok(t, "d:d\ne:e\nf:f\ng:g\n", "produce", "t", "-K", ":")
	for name, r := range map[string]*running{"alone": alone, "group": group} {
		if got := r.next(4); got != "d e f g" {
			t.Errorf("%s: of the new topic there were %q", name, got)
		}
		if end := r.interrupt(); end.code != 0 || !strings.Contains(end.err, "topic t was recreated") {
			t.Errorf("%s: exit code %d, %q", name, end.code, end.err)
		}
	}
}

// Whoever waits for a topic is told, and gets its first record.
func TestConsumeATopicThatComesLater(t *testing.T) {
	startCore(t, t.TempDir())
	r := runs(t, "consume", "later")
	for late := time.Now().Add(testTimeout); !strings.Contains(r.errs.String(), "topic later does not exist; waiting for it"); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(late) {
			t.Fatalf("it said %q", r.errs)
		}
	}
	ok(t, "first\n", "produce", "later")
	if got := r.next(1); got != "first" {
		t.Errorf("the topic has %q", got)
	}
	if end := r.interrupt(); end.code != 0 {
		t.Errorf("%+v", end)
	}
}

// With one partition without a leader the others are read, and the error names it and the missing node.
func TestConsumeWithoutOnePartition(t *testing.T) { simulated(t, testConsumeWithoutOnePartition) }

func testConsumeWithoutOnePartition(t *testing.T) {
	one := startCore(t, t.TempDir())
	two := start(t, "core", "--data", t.TempDir(), "--id", "2", "--join", one.address("node"), "--kafka", "127.0.0.1:0", "--node", "127.0.0.1:0", "--http", "127.0.0.1:0")
	t.Setenv("SLUICE_HTTP", one.address("http"))
	eventually(t, func(out string) bool { return strings.Count(out, " live ") == 2 }, "cluster", "status")
	ok(t, "", "topic", "create", "t", "-p", "2", "-r", "1")
	lost, left := "0", "1"
	for _, p := range asJSON[[]admin.DescribedTopic](t, "topic", "describe", "t")[0].Partitions {
		if p.Leader == 1 && p.Partition == 0 {
			lost, left = "1", "0"
		}
	}
	for _, p := range []string{"0", "1"} {
		ok(t, "in "+p+"\n", "produce", "t", "-p", p)
	}
	two.stop()
	eventually(t, has("dead"), "cluster", "status")
	r := sluice(t, "", "consume", "t", "--from", "earliest", "-e", "--timeout", "5s")
	if r.code != 1 || r.out != "in "+left+"\n" || !strings.Contains(r.err, "consume t: partition "+lost+": ") ||
		!strings.Contains(r.err, "its replicas are on node 2, and node 2 is offline") || !strings.Contains(r.err,
		"hint: restart node 2") {
		t.Errorf("all partitions: %+v", r)
	}
	if got := ok(t, "", "consume", "t", "--from", "earliest", "-n", "1", "-p", left); got != "in "+left+"\n" {
		t.Errorf("the other partition has %q", got)
	}
	if r := sluice(t, "", "consume", "t", "-p", "7", "-e"); r.code != 1 ||
		!strings.Contains(r.err, "partition 7 does not exist") {
		t.Errorf("a partition that there is not: %+v", r)
	}
}

// A member that comes to a group of others gets its share, and nothing that was read before.
func TestConsumeSharesAGroup(t *testing.T) { simulated(t, testConsumeSharesAGroup) }

func testConsumeSharesAGroup(t *testing.T) {
	startCore(t, t.TempDir())
	for _, strategy := range []string{"range", "roundrobin", "cooperative-sticky", "sticky"} {
		ok(t, "", "topic", "create", strategy, "-p", "2")
		both := func(value string) {
			ok(t, value+"\n", "produce", strategy, "-p", "0")
			ok(t, value+"\n", "produce", strategy, "-p", "1")
		}
		other := runs(t, "consume", strategy, "-g", strategy, "--strategies", strategy)
		both("old")
		if got := other.next(2); got != "old old" {
			t.Errorf("%s: alone it got %q", strategy, got)
		}
		mine := runs(t, "consume", strategy, "-g", strategy)
		eventually(t, func(out string) bool {
			var members []string
			for _, line := range strings.Split(strings.TrimSpace(out), "\n") {
				if f := strings.Fields(line); len(f) > 0 && strings.HasPrefix(f[len(f)-1], "sluice-") {
					members = append(members, f[len(f)-1])
				}
			}
			return len(members) == 2 && members[0] != members[1]
		}, "group", "describe", strategy)
		both("new")
		if a, b := other.next(1), mine.next(1); a != "new" || b != "new" {
			t.Errorf("%s: they got %q and %q", strategy, a, b)
		}
		for _, r := range []*running{other, mine} {
			if end := r.interrupt(); end.code != 0 {
				t.Errorf("%s: %+v", strategy, end)
			}
		}
	}
}

func TestConsumeWithAnotherStrategy(t *testing.T) {
	startCore(t, t.TempDir())
	ok(t, "", "topic", "create", "t", "-p", "1")
	other := runs(t, "consume", "t", "-g", "g", "--strategies", "sticky")
	eventually(t, has("Stable", "members 1"), "group", "describe", "g")
	if r := sluice(t, "", "consume", "t", "-g", "g", "--strategies", "range"); r.code != 1 || !strings.Contains(r.err,
		"INCONSISTENT_GROUP_PROTOCOL") || !strings.Contains(r.err, "hint: the group uses another") {
		t.Errorf("%+v", r)
	}
	other.interrupt()
}

// --until ends before a place that is named like the beginning.
func TestConsumeUntil(t *testing.T) {
	startCore(t, t.TempDir())
	ok(t, "", "topic", "create", "t", "-p", "1")
	ok(t, `{"value":"a","timestamp":"2026-01-30T23:00:00Z"}
{"value":"b","timestamp":"2026-01-31T12:00:00Z"}
{"value":"c","timestamp":"2026-02-01T12:00:00Z"}
`, "produce", "t", "--json")
	for args, want := range map[string]string{
		"--from earliest --until 2":                                       "a b",
		"--from earliest --until latest":                                  "a b c",
		"--from 2026-01-31T00:00:00Z --until 2026-02-01T00:00:00Z":        "b",
		"--from 2026-01-31T00:00:00Z --until 2036-02-01T00:00:00Z":        "b c",
		"--from 2026-01-31T00:00:00Z --until 2026-01-31T00:00:00Z":        "",
		"--from earliest --until -1":                                      "a b",
		"--from earliest --until 2026-01-31T13:00:00+01:00 -g until-time": "a",
	} {
		if got := strings.Join(strings.Fields(ok(t, "", append([]string{"consume", "t"}, strings.Fields(args)...)...)), " "); got != want {
			t.Errorf("%s: %q, want %q", args, got, want)
		}
	}
}
