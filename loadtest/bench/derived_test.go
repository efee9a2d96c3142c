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
		"path-rate": {{messages.key: 120_000, nodeCPU.key: 1, nodeDisk.key: 20, uplinkBytes.key: 20},
			{messages.key: 30_000}},
		"path-2000":    {{nodeCPU.key: 50, nodeDisk.key: 200, bufferBytes.key: 250, uplinkBytes.key: 300}},
		"path-history": {{messages.key: 16_000}},
		"forward-1000": {{acks.key: 50_000}},
		"produce-1k":   {{megabytes.key: 90}, {megabytes.key: 80}, {megabytes.key: 45}},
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
		"| Gateway | 25,000 | 20,000 | 21.6 GB, during an outage only |\n",
		"three | 60,000 | 600,000 | 17.3 GB with small batches; 1.73 GB with large ones |\n",
		"| Bridge | 8,000 | 80,000 | 300 MB |\n",
		"per gateway | 50 | 50 |\n", "per bridge | 13 | 13 |\n",
		"nodes needs 0.20 cores:\n", "| 1,730 GB | 173 GB |\n", "| 240 Mbit/s | 16.0 Mbit/s |\n",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}
