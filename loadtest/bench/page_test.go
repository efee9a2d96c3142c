package bench

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// measured is a report with these rows, in which Sluice gave v and the peer 4.
func measured(peer System, day int, v float64, names ...string) *Report {
	r := &Report{Begun: time.Date(2026, 3, day, 0, 0, 0, 0, time.UTC), Machine: "2 processors", Turns: 3, Seconds: 10}
	for _, x := range rows {
		for _, name := range names {
			if x.name == name {
				one := &Row{Name: name, Load: x.title, Protocol: x.protocol, Systems: [2]System{{"Sluice", "v" + time.Duration(day).String()}, peer}}
				for range r.Turns {
					one.Runs[0], one.Runs[1] = append(one.Runs[0], Values{x.figures[0].key: v, x.figures[1].key: 1}), append(one.Runs[1], Values{x.figures[0].key: 4, x.figures[1].key: 2})
				}
				one.summarize(x.figures)
				one.finished = true
				r.Rows = append(r.Rows, one)
			}
		}
	}
	return r
}

func TestPage(t *testing.T) {
	page := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(page, []byte("# Figures\n"+pageBegin+pageEnd+"## More\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	kafka43, kafka44, mosquitto2 := System{"Apache Kafka", "4.3.1"}, System{"Apache Kafka", "4.4.0"}, System{"Mosquitto", "2"}
	interrupted := measured(kafka43, 5, 99, "e2e-500")
	interrupted.Rows[0].finished = false
	caption := func(day int, peer string) string {
		return fmt.Sprintf("\nMeasured on 2026-03-0%d with Sluice v%[1]dns and %s; "+
			"medians of 3 runs on 2 processors.\n\n", day, peer)
	}
	const (
		old, next  = "Apache Kafka 4.3.1", "Apache Kafka 4.4.0"
		kafkaTitle = "### Compared with Apache Kafka\nProducers use `acks=all` and 12 partitions.\n"
		kafkaHead  = "| Workload | Metric | Sluice | Apache Kafka | Apache Kafka with fsync |\n|---|---|---|---|---|\n"
		e2e        = "| end-to-end latency at 500 records/s, 1 KB | p50 latency, ms | 2.00 | 4.00 | – |\n" +
			"| end-to-end latency at 500 records/s, 1 KB | p99 latency, ms | 1.00 | 2.00 | – |\n"
		produce = "| produce 1 KB, random letters | Throughput, MB/s | 2.00 | 4.00 | – |\n"
		later   = "| produce 1 KB, random letters | Throughput, MB/s | 8.00 | 4.00 | – |\n"
	)
	first := kafkaTitle + caption(1, old) + kafkaHead + produce + e2e
	split := kafkaTitle + caption(3, old) + kafkaHead + later + caption(1, old) + kafkaHead + e2e
	acks := "\n### Compared with Mosquitto\n" +
		"Messages have 256 bytes and no subscribers. Mosquitto keeps them in memory and forwards none.\n" +
		caption(2, "Mosquitto 2") + "| Workload | Metric | Sluice | Mosquitto |\n|---|---|---|---|\n" +
		"| QoS 1, 1,000 connections, 1 in flight each | Acknowledgements per second | 2.00 | 4.00 |\n"
	for _, step := range []struct {
		what   string
		report *Report
		want   string
	}{
		{"two rows, and one that is not shown", measured(kafka43, 1, 2, "produce-1k", "produce-zstd", "e2e-500"), first},
		{"the other peer", measured(mosquitto2, 2, 2, "acks-1000"), first + acks},
		{"one row on a later day", measured(kafka43, 3, 8, "produce-1k"), split + acks},
		{"a row that did not come to its end", interrupted, split + acks},
		{"the other row on that day", measured(kafka43, 3, 2, "e2e-500"),
			kafkaTitle + caption(3, old) + kafkaHead + later + e2e + acks},
		{"another Kafka", measured(kafka44, 3, 2, "produce-1k"),
			kafkaTitle + caption(3, next) + kafkaHead + produce + caption(3, old) + kafkaHead + e2e + acks},
	} {
		if err := step.report.WritePage(page); err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(page)
		if want := "# Figures\n" + pageBegin + step.want + pageEnd + "## More\n"; err != nil || string(got) != want {
			t.Errorf("%s: %v\n%s\ninstead of\n%s", step.what, err, got, want)
		}
	}
}

func TestPageShowsLostMessages(t *testing.T) {
	r := measured(System{stackName, "1"}, 1, 2, "path-rate") // its second figure is the lost messages
	const line = "| MQTT to consumer, full rate | Lost messages | 3 | 6 |\n"
	withLosses := r.tables("")
	if !strings.Contains(withLosses, line) {
		t.Errorf("no %q in\n%s", line, withLosses)
	}
	for _, run := range slices.Concat(r.Rows[0].Runs[:]...) {
		run[lost.key] = 0
	}
	if text := r.tables(withLosses); strings.Contains(text, lost.metric) {
		t.Errorf("the next run lost nothing, but the page has\n%s", text)
	}
}

func TestPageIsLeftAlone(t *testing.T) {
	page := filepath.Join(t.TempDir(), "page.md")
	const text = "no place for figures\n"
	if err := os.WriteFile(page, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	peer := System{"Apache Kafka", "4.3.1"}
	short, few, against := measured(peer, 1, 2, "e2e-500"), measured(peer, 1, 2, "e2e-500"), measured(peer, 1, 2, "e2e-500")
	custom := measured(peer, 1, 2, "e2e-500")
	short.Seconds, few.Turns, against.Against, custom.Custom = 4, 1, true, true
	for _, r := range []*Report{short, few, against, custom} {
		if err := r.WritePage(page); !errors.Is(err, ErrNotForPage) {
			t.Error(err)
		}
	}
	if err := measured(peer, 1, 2, "e2e-500").WritePage(page); err == nil {
		t.Error("written without a place")
	}
	if got, err := os.ReadFile(page); err != nil || string(got) != text {
		t.Errorf("%v: %s", err, got)
	}
}

// The manual's tables have the generator's wording, so that a partial run keeps the other rows.
func TestPageOfTheManual(t *testing.T) {
	_, text, _, err := generated("../../docs/reference/performance.md")
	if err != nil {
		t.Fatal(err)
	}
	if got := new(Report).tables(text); got != text {
		t.Errorf("a run without rows would change the tables to\n%s", got)
	}
	for name, figures := range pageFigures {
		x, err := choose([]string{name})
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range figures {
			if !slices.Contains(x[0].figures, f) || lineOf(text, x[0].label(f)) == "" {
				t.Errorf("the workload or the page lacks %q", x[0].label(f))
			}
		}
	}
}
