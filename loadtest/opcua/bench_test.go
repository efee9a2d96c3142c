package opcua_test

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	items    = 10_000
	measured = 20 * time.Second
)

// sluiceConfig has no uplink: the gateway only stores.
const sluiceConfig = `dataDir: %q
uplink: {core: []}
opcua: [{name: plant, url: %q, points: %q, trust: %q, security: sign, timeout: 1m}]
`

// telegrafConfig has the gateway's security, intervals and queues. Both only sign, because this release of Telegraf
// cannot encrypt a request for so many items. It writes to a file without a sync, and buffers two flush intervals.
const telegrafConfig = `[agent]
  flush_interval = "1s"
  metric_buffer_limit = 20000
  omit_hostname = true
  quiet = true
  skip_processors_after_aggregators = true

[[outputs.file]]
  files = [%q]
  use_batch_format = true

[[inputs.opcua_listener]]
  endpoint = %q
  security_policy = "Basic256Sha256"
  security_mode = "Sign"
  subscription_interval = "1s"
  request_timeout = "1m"
  timestamp = "source"
`

const telegrafNode = `[[inputs.opcua_listener.nodes]]
  name = "v%d"
  namespace = "2"
  identifier_type = "s"
  identifier = "v%[1]d"
  monitoring_params = {sampling_interval = "100ms", queue_size = 300}
`

// BenchmarkMonitoredItems subscribes to 10,000 values that change every second, first with the gateway and then with
// Telegraf's listener, each on a new server.
func BenchmarkMonitoredItems(b *testing.B) {
	if *servers == "" {
		b.Skip("run `make opcua-bench`")
	}
	ours := measure(rig{b, b.TempDir()}, "sluice", startSluice)
	theirs := measure(rig{b, b.TempDir()}, "telegraf", startTelegraf)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(ours.cpu/theirs.cpu, "cpu-ratio")
	b.ReportMetric(ours.memory/theirs.memory, "memory-ratio")
}

// cost is CPU time in µs per value, and peak resident memory in MB.
type cost struct{ cpu, memory float64 }

// collector starts a program, and returns a function that counts the values that it has stored.
type collector func(r rig, url string) (p process, values func() int)

func measure(r rig, name string, start collector) cost {
	address := r.freeAddresses(1)[0]
	server := r.startServer("node-opcua", address, 0, strconv.Itoa(items))
	defer server.kill()
	p, values := start(r, "opc.tcp://"+address)
	defer p.kill()
	r.await(name+" receives all items", func() bool { return values() > 3*items })
	began, before, used := time.Now(), values(), cpuSeconds(r, p)
	<-time.After(measured)
	n, elapsed := float64(values()-before), time.Since(began)
	c := cost{(cpuSeconds(r, p) - used) * 1e6 / n, peakMegabytes(r, p)}
	b := r.TB.(*testing.B)
	b.ReportMetric(n/elapsed.Seconds(), name+"-values/s")
	b.ReportMetric(c.cpu, name+"-cpu-µs/value")
	b.ReportMetric(c.memory, name+"-MB")
	return c
}

func startSluice(r rig, url string) (process, func() int) {
	var list strings.Builder
	for i := range items {
		_, _ = fmt.Fprintf(&list, "v%d,nsu=urn:sluice:test;s=v%[1]d\n", i)
	}
	r.write("plant.csv", "name,node\n"+list.String())
	r.write("edge.yaml", fmt.Sprintf(sluiceConfig, r.path("edge"), url, r.path("plant.csv"), r.fingerprint(url)))
	address := r.freeAddresses(1)[0]
	p := r.start("edge", bin+"sluice-edge", "-c", r.path("edge.yaml"),
		"--http", address, "--mqtt", "127.0.0.1:0", "--websocket", "")
	return p, func() int { return metric(address, "readings_total") }
}

func startTelegraf(r rig, url string) (process, func() int) {
	var config strings.Builder
	_, _ = fmt.Fprintf(&config, telegrafConfig, r.path("values"), url)
	for i := range items {
		_, _ = fmt.Fprintf(&config, telegrafNode, i)
	}
	r.write("telegraf.conf", config.String())
	r.write("values", "")
	p := r.start("telegraf", tools+"telegraf", "--config", r.path("telegraf.conf"))
	return p, func() int { return strings.Count(r.read("values"), "\n") }
}

// field returns a number from a file of the process in /proc: the one at an index after a marker.
func field(r rig, p process, file, marker string, index int) float64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", p.pid, file))
	r.must(err)
	_, rest, _ := strings.Cut(string(text), marker)
	n, err := strconv.ParseFloat(strings.Fields(rest)[index], 64)
	r.must(err)
	return n
}

func cpuSeconds(r rig, p process) float64 {
	const ticksPerSecond, user, system = 100, 11, 12
	return (field(r, p, "stat", ") ", user) + field(r, p, "stat", ") ", system)) / ticksPerSecond
}

func peakMegabytes(r rig, p process) float64 { return field(r, p, "status", "VmHWM:", 0) * 1024 / 1e6 }
