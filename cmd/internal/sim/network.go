package sim

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/sim/simnet"
	"sluice/core/wait"
)

const (
	kafkaPort, nodePort, httpPort = 9092, 9093, 9644
	// nodeUserTimeout is the TCP_USER_TIMEOUT that package shard sets on real sockets.
	nodeUserTimeout = 2 * time.Second
)

func address(h *simnet.Host, port int) string { return fmt.Sprintf("%s:%d", h.IP(), port) }

func (w *world) openNetwork() {
	w.net = simnet.New(simnet.Options{
		Latency: w.latency, UserTimeouts: map[uint16]time.Duration{nodePort: nodeUserTimeout},
	})
	go w.net.Run(context.Background())
}

// delay holds back the next write that matches.
type delay struct {
	matches func(simnet.Write) bool
	by      time.Duration
}

// clientRateMin is the lowest rate at which a machine sends to a client, in bytes per second. The workloads' clients
// wait only 500 ms for a response, so at 1 kB/s they would not even receive that of ApiVersions.
const clientRateMin = 4000

// lastingLatencyMax limits the latency of a slow link while the workloads must make progress. A request to a
// coordinator crosses that link up to six times, and must still get its response within the clients' 500 ms.
const lastingLatencyMax = 60 * time.Millisecond

func (w *world) addedLatency(m *machine) time.Duration {
	if w.mustProgress {
		return min(m.latency, lastingLatencyMax)
	}
	return m.latency
}

// bytesPerSecond returns the limit of a machine's connections, or 0 for none. Clients have none while the workloads
// must make progress: a consumer whose backlog takes longer than its timeout to fetch would retry forever.
func (w *world) bytesPerSecond(from *machine, toClient bool) int {
	switch {
	case !toClient || from.bytesPerSecond == 0:
		return from.bytesPerSecond
	case w.mustProgress:
		return 0
	}
	return max(from.bytesPerSecond, clientRateMin)
}

func (w *world) latency(write simnet.Write) time.Duration {
	w.trace.mix(len(write.Data))
	d := w.between(w.settings.latency/2, 2*w.settings.latency)
	if from := w.machines[write.From]; from != nil {
		d += w.addedLatency(from)
		if rate := w.bytesPerSecond(from, w.machines[write.To] == nil); rate > 0 {
			d += time.Duration(len(write.Data)) * time.Second / time.Duration(rate)
		}
	}
	if to := w.machines[write.To]; to != nil {
		d += w.addedLatency(to)
	}
	if i := slices.IndexFunc(w.delays, func(d *delay) bool { return d.matches(write) }); i >= 0 {
		d += w.delays[i].by
		w.logf("delay %d bytes from %s to %s by %v", len(write.Data), write.From.IP(), write.To.IP(), d)
		w.count("request delayed")
		w.delays = slices.Delete(w.delays, i, i+1)
	}
	return d
}

// apiKey returns the key of the Kafka request that a write begins with, or -1.
func apiKey(write simnet.Write) int16 {
	if write.Port != kafkaPort || !write.Request || len(write.Data) < 6 {
		return -1
	}
	return int16(binary.BigEndian.Uint16(write.Data[4:]))
}

// host adds a client machine, which network faults can hit.
func (w *world) host(name string) *simnet.Host {
	n := len(w.clients)
	h := w.net.Host(fmt.Sprintf("10.1.%d.%d", n/250, n%250+1))
	w.logf("client %s is %s", name, h.IP())
	w.clients = append(w.clients, h)
	return h
}

// nodeIPs returns the addresses of the cluster's current members.
func (w *world) nodeIPs() (ips []string) {
	for _, m := range w.nodes {
		ips = append(ips, m.host.IP())
	}
	return ips
}

// addresses returns the address of a port on each member.
func (w *world) addresses(port int) (list []string) {
	for _, m := range w.nodes {
		list = append(list, address(m.host, port))
	}
	return list
}

// kafkaOptions returns the options of a Kafka client on a new machine. Its timeouts are short, as runs are.
func (w *world) kafkaOptions(name string) []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(w.addresses(kafkaPort)...), kgo.ClientID(name), kgo.Dialer(dialer(w.host(name), time.Second)),
		kgo.RequestTimeoutOverhead(time.Second), kgo.ProduceRequestTimeout(time.Second),
		kgo.MetadataMinAge(250 * time.Millisecond), kgo.MetadataMaxAge(10 * time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
		kgo.DisableClientMetrics(), kgo.AlwaysRetryEOF(), kgo.WithLogger(clientLogger{w, name}),
	}
}

// kafka returns a Kafka client on a new machine.
func (w *world) kafka(name string, options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(w.kafkaOptions(name), options...)...))
}

// httpClient returns an HTTP client on a new machine.
func (w *world) httpClient(name string) *http.Client {
	transport := &http.Transport{DialContext: w.host(name).Dial, DisableKeepAlives: true}
	return &http.Client{Transport: transport, Timeout: 5 * time.Second}
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

func dialer(h *simnet.Host, timeout time.Duration) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		conn, err := h.Dial(ctx, network, addr)
		if err != nil {
			wait.Sleep(ctx, 20*time.Millisecond) // franz-go repeats some requests without a pause
		}
		return conn, err
	}
}

// clientLogger writes the warnings of a Kafka client to the trace.
type clientLogger struct {
	w    *world
	name string
}

func (clientLogger) Level() kgo.LogLevel { return kgo.LogLevelWarn }

func (l clientLogger) Log(_ kgo.LogLevel, message string, pairs ...any) {
	for i := 0; i+1 < len(pairs); i += 2 {
		message += fmt.Sprint(" ", pairs[i], "=", printable(slog.AnyValue(pairs[i+1])))
	}
	l.w.trace.write("client", l.name+": "+message)
}
