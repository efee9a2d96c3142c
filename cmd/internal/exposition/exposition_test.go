package exposition

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/VictoriaMetrics/metrics"
	"github.com/google/go-cmp/cmp"
)

// Two shards write the same metrics, each its own: they come together, and what is no metric of ours stays as it is.
func TestSamplesOfAMetricComeTogether(t *testing.T) {
	written := `sluice_shard_serving{shard="1"} 1
sluice_shard_commit_seconds_bucket{shard="1",le="+Inf"} 2
sluice_shard_commit_seconds_sum{shard="1"} 0.5
sluice_shard_commit_seconds_count{shard="1"} 2
foreign_count 7
kafka_client_latency_count{client_id="a"} 3
# TYPE of another text
sluice_shard_serving{shard="2"} 0
sluice_shard_commit_seconds_bucket{shard="2",le="+Inf"} 0
sluice_shard_commit_seconds_sum{shard="2"} 0
sluice_shard_commit_seconds_count{shard="2"} 0
`
	want := `foreign_count 7
# HELP kafka_client_latency_count Reported by Kafka clients.
# TYPE kafka_client_latency_count untyped
kafka_client_latency_count{client_id="a"} 3
# HELP sluice_shard_commit_seconds Time from a write to its commit by a majority.
# TYPE sluice_shard_commit_seconds histogram
sluice_shard_commit_seconds_bucket{shard="1",le="+Inf"} 2
sluice_shard_commit_seconds_sum{shard="1"} 0.5
sluice_shard_commit_seconds_count{shard="1"} 2
sluice_shard_commit_seconds_bucket{shard="2",le="+Inf"} 0
sluice_shard_commit_seconds_sum{shard="2"} 0
sluice_shard_commit_seconds_count{shard="2"} 0
# HELP sluice_shard_serving 1 on the replica that leads the shard and serves clients.
# TYPE sluice_shard_serving gauge
sluice_shard_serving{shard="1"} 1
sluice_shard_serving{shard="2"} 0
`
	if diff := cmp.Diff(want, string(Text([]byte(written)))); diff != "" {
		t.Error(diff)
	}
}

func TestFamiliesAreDescribed(t *testing.T) {
	types := []string{"counter", "gauge", "histogram", "summary"}
	for name, f := range Families() {
		if !slices.Contains(types, f.Type) || !strings.HasSuffix(f.Help, ".") || strings.Contains(f.Help, `\`) {
			t.Errorf("%s: type %q, help %q", name, f.Type, f.Help)
		}
		if strings.HasSuffix(name, "_total") && f.Type != "counter" {
			t.Errorf("%s is a %s", name, f.Type)
		}
	}
}

// A histogram that names no bounds has ours, from the fastest sync to a long poll.
func TestHistogramsHaveOurBuckets(t *testing.T) {
	set := metrics.NewSet()
	h := set.NewPrometheusHistogram("seconds")
	h.Update(0.00008)
	h.Update(10.01)
	var text bytes.Buffer
	set.WritePrometheus(&text)
	for _, want := range []string{`le="0.0001"} 1`, `le="10"} 1`, `le="25"} 2`, `le="+Inf"} 2`} {
		if !strings.Contains(text.String(), want+"\n") {
			t.Errorf("%s is missing in\n%s", want, text.String())
		}
	}
	if n := strings.Count(text.String(), "_bucket"); n != len(buckets)+1 {
		t.Errorf("there are %d buckets", n)
	}
}

// The names of these metrics suggest a different meaning, so their help texts must be as exact as the manual.
func TestHelpTextsMatchManual(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{
		"sluice_controller_command_errors_total", "sluice_devices_client_id_takeovers_total",
		"sluice_devices_refusals_total", "sluice_gateway_refused_devices_total",
		"sluice_shard_forgotten_confirmations_total",
	} {
		f := Families()[name]
		if row := "| " + name + " | " + f.Type + " | " + f.Help; !strings.Contains(plainText(string(manual)), row) {
			t.Errorf("docs/reference/metrics.md has no row that starts with %q", row)
		}
	}
}

func TestHelpIsPlainText(t *testing.T) {
	got := parse("a gauge Lag of `x` (in [records](a.md#b)), see [c](d.md).")["a"].Help
	if want := "Lag of x (in records), see c."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
