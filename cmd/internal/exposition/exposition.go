// Package exposition gives the text of /metrics the form that Prometheus wants: the samples of a metric stand together, below its help text and type. Each
// component of a process writes only its own samples, without either, so a metric with the label shard comes in as many places as there are shards.
//
// The package also sets the buckets of all histograms.
package exposition

import (
	"bytes"
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/VictoriaMetrics/metrics"
)

// buckets are the upper bounds of all histograms, in seconds. A sync of a good disk takes 0.1 ms, and a long poll a little more than 10 s. The components make their
// histograms with the library's default buckets, which are these.
var buckets = []float64{
	0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 60,
}

func init() { metrics.PrometheusHistogramDefaultBuckets = buckets }

// familiesText is no Go file, so that a test can tell a metric that the code has from one that is only described.
//
//go:embed families.txt
var familiesText string

// families are all metrics by name.
var families = parse(familiesText)

// Family is one metric, whatever its labels.
type Family struct{ Type, Help string }

// Families returns the type and help text of all metrics, by name.
func Families() map[string]Family { return maps.Clone(families) }

func parse(text string) map[string]Family {
	all := map[string]Family{}
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		words := strings.SplitN(line, " ", 3)
		if len(words) < 3 || all[words[0]] != (Family{}) {
			panic(fmt.Sprintf("BUG: families.txt: the metric %q has no type or help text, or is a duplicate", line))
		}
		all[words[0]] = Family{Type: words[1], Help: plainText(words[2])}
	}
	return all
}

// plainText removes the links and code marks of a description, which is also the manual's.
func plainText(markdown string) string {
	text := strings.ReplaceAll(markdown, "`", "")
	for {
		before, rest, found := strings.Cut(text, "](")
		open := strings.LastIndexByte(before, '[')
		if !found || open < 0 {
			return text
		}
		_, after, _ := strings.Cut(rest, ")")
		text = before[:open] + before[open+1:] + after
	}
}

// Text sorts what the components have written by metric, and gives each its type and help text. Samples of one metric stay in their order.
func Text(written []byte) []byte {
	samples := map[string][][]byte{}
	for line := range bytes.Lines(written) {
		if len(line) > 1 && line[0] != '#' {
			name := familyOf(line)
			samples[name] = append(samples[name], line)
		}
	}
	var out bytes.Buffer
	out.Grow(len(written) + len(familiesText))
	for _, name := range slices.Sorted(maps.Keys(samples)) {
		if f, ok := described(name); ok {
			fmt.Fprintf(&out, "# HELP %s %s\n# TYPE %s %s\n", name, f.Help, name, f.Type)
		}
		for _, line := range samples[name] {
			out.Write(line)
		}
	}
	return out.Bytes()
}

// clients begins the names of what Kafka clients report of themselves. They choose the rest, so no list has it.
const clients = "kafka_client_"

// described returns the type and help text of a metric.
func described(name string) (Family, bool) {
	if strings.HasPrefix(name, clients) {
		return Family{Type: "untyped", Help: "Reported by Kafka clients."}, true
	}
	f, ok := families[name]
	return f, ok
}

// familyOf returns the metric that a sample belongs to: those of a histogram and of a summary have names of their own.
func familyOf(line []byte) string {
	name := string(line)
	if end := bytes.IndexAny(line, "{ "); end >= 0 {
		name = string(line[:end])
	}
	for _, part := range []string{"_bucket", "_sum", "_count"} {
		whole, ok := strings.CutSuffix(name, part)
		if f := families[whole]; ok && (f.Type == "histogram" || f.Type == "summary") {
			return whole
		}
	}
	return name
}
