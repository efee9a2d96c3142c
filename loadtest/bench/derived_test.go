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
		"gateways":  {{cpuPerMessage.key: 300, nodeDisk.key: 250}},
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
		"120 devices each | Cores per node | 0.40 |\n", "node and day | 43.2 GB |\n",
		"10,000 devices | Cores per node | 0.05 |\n", "the gateway | 0.20 |\n",
		"node and day | 2.88 GB |\n", "offline | 1.80 GB |\n", "Uplink per day | 3.60 GB |\n",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}
