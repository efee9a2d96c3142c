package main

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sluice/cmd/internal/exposition"
	firmwaresim "sluice/firmware-sim"
)

// What every process serves at /metrics is in order, and stands on the manual's page.
func TestMetricsOfEveryProcess(t *testing.T) {
	page := documents(t)["docs/reference/metrics.md"]
	core := startCore(t, t.TempDir())
	ok(t, "a\nb\n", "produce", "kept") // shards and partitions have metrics, too
	ok(t, "", "consume", "kept", "--group", "readers", "--from", "earliest", "-n", "1")
	gateway := start(t, "edge", "--data", t.TempDir(), "--mqtt", "127.0.0.1:0", "--websocket", "", "--http", "127.0.0.1:0", "--core", core.address("kafka"))
	live := start(t, "bridge", "--core", core.address("kafka"), "--page", "127.0.0.1:0", "--data", t.TempDir())
	for address, least := range map[string]int{core.address("http"): 100, gateway.address("http"): 50, live.address("page"): 3, serveFleet(t): 10} {
		code, text := httpGet(t, "http://"+address+"/metrics")
		served, err := parseExposition(text)
		if err != nil {
			t.Errorf("%s/metrics: %v", address, err)
		}
		ours := slices.DeleteFunc(served, func(name string) bool { return !strings.HasPrefix(name, "sluice_") })
		if code != 200 || len(ours) < least || !strings.Contains(text, "\nprocess_") || !strings.Contains(text, "\ngo_") {
			t.Errorf("%s/metrics answered %d with %d metrics", address, code, len(ours))
		}
		for _, name := range ours {
			if !strings.Contains(page, "`"+name+"`") {
				t.Errorf("docs/reference/metrics.md lacks %s", name)
			}
		}
	}
}

// serveFleet serves the metrics of a simulator whose devices never connect.
func serveFleet(t *testing.T) string {
	fleet, err := firmwaresim.NewFleet(firmwaresim.Default(), nil)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- fleet.ServeHTTP(ctx, l, exposition.Text) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

// What has a type and a help text exists, and stands on the manual's page.
func TestDescribedMetricsExist(t *testing.T) {
	code, page := sources(t), documents(t)["docs/reference/metrics.md"]
	prefixed := linesWith(code, "sluice_")
	for name := range exposition.Families() {
		if !strings.HasPrefix(name, "sluice_") {
			continue
		}
		if !metricExists(code, prefixed, name) {
			t.Errorf("families.txt: there is no metric %s", name)
		}
		if !strings.Contains(page, "`"+name+"`") {
			t.Errorf("docs/reference/metrics.md lacks %s", name)
		}
	}
}

func TestBadExpositionsAreRefused(t *testing.T) {
	const head = "# HELP a Text.\n# TYPE a histogram\n"
	for text, want := range map[string]string{
		"# HELP a Text.\n# TYPE a gauge\na 1\na{b=\"c\"} 2\n":                        "",
		head + "a_bucket{le=\"1\"} 1\na_bucket{le=\"+Inf\"} 2\na_sum 3\na_count 2\n": "",
		"a 1\n":                                                "without type",
		"# TYPE a gauge\na 1\n":                                "without help",
		"# HELP a \n# TYPE a gauge\na 1\n":                     "help",
		"# HELP a Text.\n# TYPE a gauge\na 1\na 2\n":           "twice",
		"# HELP a Text.\n# TYPE a gauge\na{b=\"\\x01\"} 1\n":   "no sample",
		"# HELP a Text.\n# TYPE a gauge\na 1":                  "end of line",
		"# HELP a Text.\n# TYPE a gauge\n":                     "no samples",
		"# HELP a Text.\n# TYPE a gauge\na_bucket 1\n":         "without type",
		head + "a_bucket{vmrange=\"1...2\"} 1\n":               "le",
		head + "a_bucket{le=\"2\"} 1\na_bucket{le=\"1\"} 2\n":  "rise",
		head + "a_bucket{le=\"1\"} 2\na_bucket{le=\"2\"} 1\n":  "rise",
		head + "a_bucket{le=\"1\"} 2\na_sum 1\na_count 2\n":    "+Inf",
		head + "a_bucket{le=\"+Inf\"} 2\na_sum 1\na_count 3\n": "count",
		"# HELP a Text.\n# TYPE a gauge\na 1\n# HELP b Text.\n# TYPE b gauge\nb 1\n# HELP a Text.\n# TYPE a gauge\na{c=\"d\"} 1\n": "twice",
	} {
		if _, err := parseExposition(text); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

var (
	sampleLine = regexp.MustCompile(`^([a-zA-Z_:][a-zA-Z0-9_:]*)(?:\{((?:[a-zA-Z_][a-zA-Z0-9_]*="(?:[^"\\]|\\[\\"n])*",? ?)+)\})? (\S+)$`)
	boundLabel = regexp.MustCompile(`,?le="([^"]*)"`)
)

// expositionParser reads Prometheus' text format, stricter than Prometheus: the samples of a metric follow its help text and its type, and each metric comes once.
type expositionParser struct {
	name, kind string // of the metric that is being read
	help       string // whose help text was read last
	names      []string
	series     map[string]bool
	buckets    map[string]bucket // the last one of each series of a histogram
}

type bucket struct{ bound, count float64 }

// parseExposition returns the metrics of a text.
func parseExposition(text string) ([]string, error) {
	p := expositionParser{series: map[string]bool{}}
	for line := range strings.Lines(text) {
		if err := p.line(line); err != nil {
			return p.names, fmt.Errorf("%q: %w", line, err)
		}
	}
	return p.names, p.end()
}

func (p *expositionParser) line(line string) error {
	line, whole := strings.CutSuffix(line, "\n")
	if !whole {
		return fmt.Errorf("no end of line")
	}
	if rest, ok := strings.CutPrefix(line, "# HELP "); ok {
		name, help, _ := strings.Cut(rest, " ")
		if p.help = name; help == "" {
			return fmt.Errorf("the help text is empty")
		}
		return p.end()
	}
	if rest, ok := strings.CutPrefix(line, "# TYPE "); ok {
		name, kind, _ := strings.Cut(rest, " ")
		return p.begin(name, kind)
	}
	return p.sample(line)
}

func (p *expositionParser) begin(name, kind string) error {
	switch {
	case p.help != name:
		return fmt.Errorf("%s is without help", name)
	case slices.Contains(p.names, name):
		return fmt.Errorf("%s comes twice", name)
	}
	p.names = append(p.names, name)
	p.name, p.kind, p.buckets = name, kind, map[string]bucket{}
	return nil
}

// end checks a metric whose samples have all been read.
func (p *expositionParser) end() error {
	if p.name != "" && !p.series[p.name] {
		return fmt.Errorf("%s has no samples", p.name)
	}
	for labels, last := range p.buckets {
		if last.bound != inf {
			return fmt.Errorf("%s{%s} has no bucket +Inf", p.name, labels)
		}
	}
	return nil
}

var inf, _ = strconv.ParseFloat("+Inf", 64)

func (p *expositionParser) sample(line string) error {
	m := sampleLine.FindStringSubmatch(line)
	if m == nil {
		return fmt.Errorf("this is no sample")
	}
	value, err := strconv.ParseFloat(m[3], 64)
	if err != nil {
		return err
	}
	if series := m[1] + "{" + m[2]; p.series[series] {
		return fmt.Errorf("the series comes twice")
	} else {
		p.series[series], p.series[p.name] = true, true
	}
	part, ok := strings.CutPrefix(m[1], p.name)
	switch {
	case !ok || p.name == "":
	case part == "" && p.kind != "histogram":
		return nil
	case p.kind == "summary" && (part == "_sum" || part == "_count"):
		return nil
	case p.kind == "histogram" && part == "_bucket":
		return p.bucket(m[2], value)
	case p.kind == "histogram" && part == "_sum":
		return nil
	case p.kind == "histogram" && part == "_count":
		if last := p.buckets[m[2]]; last.bound == inf && last.count != value {
			return fmt.Errorf("the count is not that of the last bucket")
		}
		return nil
	}
	return fmt.Errorf("the sample is without type")
}

// bucket checks that the buckets of a series rise in bound and count.
func (p *expositionParser) bucket(labels string, count float64) error {
	m := boundLabel.FindStringSubmatch(labels)
	if m == nil {
		return fmt.Errorf("the bucket has no le")
	}
	bound, err := strconv.ParseFloat(m[1], 64)
	if err != nil {
		return err
	}
	others := boundLabel.ReplaceAllString(labels, "")
	if last, ok := p.buckets[others]; ok && (bound <= last.bound || count < last.count) {
		return fmt.Errorf("the buckets do not rise")
	}
	p.buckets[others] = bucket{bound, count}
	return nil
}
