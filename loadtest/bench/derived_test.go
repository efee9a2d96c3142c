package bench

import (
	"flag"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "recompute the tables of README.md and docs/operate/sizing.md")

func TestDerivedPagesMatchTheManual(t *testing.T) {
	const page = "../../docs/reference/performance.md"
	_, tables, _, err := generated(page)
	if err != nil {
		t.Fatal(err)
	}
	for path, text := range map[string]func(published) string{
		"../../README.md": published.headlines, "../../docs/operate/sizing.md": published.sizing,
	} {
		if *update {
			if err := derive(page, path, text); err != nil {
				t.Fatal(err)
			}
		}
		if _, got, _, err := generated(path); err != nil || got != text(published(tables)) {
			t.Errorf("%s differs from %s; run this test with -update: %v", path, page, err)
		}
	}
}

func TestDerivedFigures(t *testing.T) {
	r := &Report{Turns: 3}
	runs := map[string][3]Values{
		"log-rate":  {{acks.key: 90_000}, {acks.key: 30_000}, {acks.key: 20_000}},
		"path-rate": {{messages.key: 120_000}, {messages.key: 30_000}},
		"path-2000": {{nodeCPU.key: 30, nodeDisk.key: 7}},
		"path-200": {{nodeCPU.key: 150, gatewayCPU.key: 600, nodeDisk.key: 200, bufferBytes.key: 125,
			uplinkBytes.key: 250}},
		"produce-1k": {{megabytes.key: 90}, {megabytes.key: 80}, {megabytes.key: 45}},
	}
	for _, x := range rows {
		if values, ok := runs[x.name]; ok {
			result := &Row{Name: x.name, Protocol: x.protocol, finished: true}
			for column, v := range values {
				*result.runs(column) = []Values{v}
			}
			result.summarize(x.figures)
			r.Rows = append(r.Rows, result)
		}
	}
	p := published(r.tables(""))
	text := p.headlines() + p.sizing()
	for _, want := range []string{
		"sustained | 120,000 messages/s | Mosquitto, Telegraf and Kafka: 30,000 messages/s |\n",
		"`acks=all` | 90.0 MB/s | Kafka: 80.0 MB/s; with fsync: 45.0 MB/s |\n",
		"full rate | 90,000 acks/s | NATS: 30,000 acks/s; with fsync: 20,000 acks/s |\n",
		"60 s | 167 | 1,670 | 16,700 |\n",
		"per message × 2 | 0.20 | 0.20 | 0.20 |\n",
		"buffer bytes × 1 day | 1.80 GB |", "sent × 1 day | 3.60 GB |",
		"node × 2 | 0.05 | 0.50 | 5.00 |\n",
		"disk bytes × 1 day | 2.88 GB | 28.8 GB | 288 GB |\n",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}
