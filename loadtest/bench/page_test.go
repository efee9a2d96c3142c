package bench

import (
	"errors"
	"os"
	"path/filepath"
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

const (
	kafkaHead = "### Compared with Apache Kafka 4.3.1\n" +
		"Three nodes each, replication factor 3, 12 partitions, `acks=all`.\n" +
		"Sluice acknowledges a record after syncing it on a majority of replicas; " +
		"by default, Kafka does not sync first.\n" +
		"Kafka with fsync has `flush.messages=1`, the topic-level equivalent of `log.flush.interval.messages=1`.\n" +
		"Medians of 3 alternating runs on 2 processors.\nThe load generator uses the same CPUs. " +
		"The ratio is Sluice divided by the other system.\n\n" +
		"| Workload | Metric | Sluice | Apache Kafka | Ratio to Kafka | Kafka with fsync | " +
		"Ratio to Kafka with fsync | Date, commit |\n" +
		"|---|---|---|---|---|---|---|---|\n"
	mqttHead = "### Compared with Mosquitto 2\n" +
		"256-byte messages with QoS 1 and no subscribers. " +
		"The gateway is connected to a three-node cluster only in the forwarding rows.\n" +
		"The gateway acknowledges a message after syncing it to disk; " +
		"Mosquitto keeps messages in memory and forwards none.\n" +
		"Medians of 3 alternating runs on 2 processors.\nThe load generator uses the same CPUs. " +
		"The ratio is Sluice divided by the other system.\n\n" +
		"| Workload | Metric | Sluice | Mosquitto | Ratio | Date, commit |\n" +
		"|---|---|---|---|---|---|\n"
)

func TestPage(t *testing.T) {
	page := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(page, []byte("# Figures\n"+pageBegin+pageEnd+"## More\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	kafka43, kafka44, mosquitto2 := System{"Apache Kafka", "4.3.1"}, System{"Apache Kafka", "4.4.0"}, System{"Mosquitto", "2"}
	interrupted := measured(kafka43, 5, 99, "e2e-500")
	interrupted.Rows[0].finished = false
	const (
		e2e     = "| end-to-end latency at 500 records/s, 1 KB | "
		e2eLine = e2e + "p50 latency, ms | 2.00 | 4.00 | 0.50 | – | – | 2026-03-01, v1ns |\n" +
			e2e + "p99 latency, ms | 1.00 | 2.00 | 0.50 | – | – | 2026-03-01, v1ns |\n"
		produce     = "| produce 1 KB, random letters | "
		produceLine = produce + "Throughput, MB/s | 2.00 | 4.00 | 0.50 | – | – | 2026-03-01, v1ns |\n" +
			produce + "CPU seconds per GB | 1.00 | 2.00 | 0.50 | – | – | 2026-03-01, v1ns |\n"
		later = produce + "Throughput, MB/s | 8.00 | 4.00 | 2.00 | – | – | 2026-03-03, v3ns |\n" +
			produce + "CPU seconds per GB | 1.00 | 2.00 | 0.50 | – | – | 2026-03-03, v3ns |\n"
		qos1     = "| QoS 1, 1,000 connections, 1 in flight each | "
		acksLine = qos1 + "Acknowledgements per second | 2.00 | 4.00 | 0.50 | 2026-03-02, v2ns |\n" +
			qos1 + "CPU µs per acknowledgement | 1.00 | 2.00 | 0.50 | 2026-03-02, v2ns |\n"
	)
	for _, step := range []struct {
		what   string
		report *Report
		want   string
	}{
		{"two rows", measured(kafka43, 1, 2, "produce-1k", "e2e-500"), kafkaHead + produceLine + e2eLine},
		{"the other peer", measured(mosquitto2, 2, 2, "acks-1000"), kafkaHead + produceLine + e2eLine + "\n" + mqttHead + acksLine},
		{"one row again", measured(kafka43, 3, 8, "produce-1k"), kafkaHead + later + e2eLine + "\n" + mqttHead + acksLine},
		{"a row that did not come to its end", interrupted, kafkaHead + later + e2eLine + "\n" + mqttHead + acksLine},
		{"another Kafka", measured(kafka44, 1, 2, "produce-1k"), "### Compared with Apache Kafka 4.4.0" + kafkaHead[len(
			"### Compared with Apache Kafka 4.3.1"):] + produceLine + "\n" + mqttHead + acksLine},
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
	text, err := os.ReadFile("../../docs/reference/performance.md")
	if err != nil {
		t.Fatal(err)
	}
	page := filepath.Join(t.TempDir(), "performance.md")
	if err := os.WriteFile(page, text, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := measured(System{"Mosquitto", "2"}, 1, 2, "acks-1").WritePage(page); err != nil {
		t.Error(err)
	}
	for _, s := range sections {
		if !strings.Contains(s.find(string(text)), s.about) {
			t.Errorf("the page has no section %q with %q", s.title(), s.about)
		}
	}
	for _, x := range rows {
		for _, f := range x.figures {
			if lineOf(string(text), x.label(f)) == "" {
				t.Errorf("the page has no row %q", x.label(f))
			}
		}
	}
}
