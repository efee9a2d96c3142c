package loadtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/loadtest/internal/wait"
	"sluice/loadtest/mqttwire"
	"sluice/loadtest/relay"
)

const (
	// drainWithin bounds the wait for the backlog, and for one alarm.
	drainWithin = 30 * time.Minute
	// alarmEvery separates an alarm's arrival from the next alarm.
	alarmEvery = 5 * time.Second

	backlogGauge      = "sluice_uplink_backlog_records"
	sentCounter       = "sluice_uplink_sent_bytes_total"
	syncsCounter      = "sluice_buffer_commits_total"
	drainRoutingLanes = `uplink:
  lanes: [{name: alarms}]
routing:
  - {filter: "alarm/#", topic: alarms, lane: alarms}
  - {filter: "#", topic: readings}
`
)

// Drain measures how a gateway brings what it has taken during an outage to a core: it starts a gateway, publishes, and only then starts the core.
type Drain struct {
	Nodes
	MQTT           // the readings: Clients, Window, Messages, Rate
	Kbit       int // what the link to the core carries, in kbit/s; 0: as much as the machine
	Alarms     int // published one after the other while the backlog drains; the run ends with the last one
	drainRelay *relay.Relay
}

// DrainResult is what a run prints.
type DrainResult struct {
	Result // of the readings, until the gateway has acknowledged them
	// SyncsPerReading and DiskBytesPerReading are what the gateway needed to acknowledge one.
	SyncsPerReading     float64 `json:"syncs_per_reading"`
	DiskBytesPerReading float64 `json:"disk_bytes_per_reading"`
	// DrainSeconds is from the moment at which the core serves to the last reading's confirmation. It is missing where the run ended with an alarm.
	DrainSeconds     float64 `json:"drain_seconds,omitempty"`
	DrainedPerSecond float64 `json:"drained_per_second,omitempty"`
	SentPerReading   float64 `json:"sent_bytes_per_reading,omitempty"` // on the uplink's connections, without the headers of TCP and IP
	// AlarmSeconds are from an alarm's publication to its arrival at a consumer, in their order; BacklogLeft is what still waited after the last one.
	AlarmSeconds []float64 `json:"alarm_seconds,omitempty"`
	BacklogLeft  int64     `json:"backlog_left,omitempty"`
}

func (l *Drain) port(n int) string { return l.Nodes.port(0, n) }

// Run runs it, with processes of its own.
func (l *Drain) Run(ctx context.Context) (r DrainResult, err error) {
	defer l.Stop()
	gateway, core, err := l.nodes()
	if err != nil {
		return r, err
	}
	if err := start(ctx, gateway); err != nil {
		return r, err
	}
	l.Broker, l.QoS, l.Topic, l.Size, l.Value = l.port(0), 1, "plant/pump", len(pumpReading(0)), pumpReading
	l.note("publishing readings while the core is down")
	if r.Result, err = l.MQTT.Run(ctx); err != nil {
		return r, err
	}
	r.Load = "drain"
	syncs, _ := metric(ctx, gateway, syncsCounter)
	written, err := diskBytes(gateway.PID())
	if err != nil {
		return r, err
	}
	n := float64(r.Operations)
	r.SyncsPerReading, r.DiskBytesPerReading = syncs/n, float64(written)/n

	l.note("starting the core")
	var running sync.WaitGroup
	defer running.Wait()
	linked, cut := context.WithCancel(ctx)
	defer cut()
	if l.drainRelay != nil {
		running.Go(func() { l.drainRelay.Run(linked) })
	}
	if err := start(ctx, core); err != nil {
		return r, err
	}
	if l.Alarms > 0 {
		return r, l.alarms(ctx, gateway, &r)
	}
	return r, l.drained(ctx, gateway, &r)
}

func start(ctx context.Context, n *Node) error {
	if err := n.Start(); err != nil {
		return err
	}
	return n.Ready(ctx)
}

func (l *Drain) note(text string) {
	if l.Progress != nil {
		fmt.Fprintf(l.Progress, "%s  %s\n", time.Now().Format(time.TimeOnly), text)
	}
}

// nodes prepares a gateway and a core. With Kbit the core is known by the address of a link that carries so much.
func (l *Drain) nodes() (gateway, core *Node, err error) {
	if err := os.MkdirAll(l.Data, 0o755); err != nil {
		return nil, nil, fmt.Errorf("create data directory: %w", err)
	}
	config := filepath.Join(l.Data, "edge.yaml")
	if err := os.WriteFile(config, []byte(drainRoutingLanes), 0o644); err != nil {
		return nil, nil, fmt.Errorf("write the gateway's configuration: %w", err)
	}
	core = &Node{Name: "core", Kafka: l.port(10), HTTP: l.port(12), dir: l.Data}
	advertised := core.Kafka
	if l.Kbit > 0 {
		advertised = l.port(13)
		if l.drainRelay, err = relay.NewNarrow(advertised, core.Kafka, relay.NewRate(l.Kbit), relay.NewRate(l.Kbit)); err != nil {
			return nil, nil, err
		}
	}
	core.args = []string{l.Binary, "core", "--data", filepath.Join(l.Data, "core"), "--kafka", core.Kafka, "--advertise", advertised, "--node", l.port(11), "--http", core.HTTP}
	gateway = &Node{Name: "edge", HTTP: l.port(2), dir: l.Data}
	gateway.args = []string{l.Binary, "edge", "-c", config, "--data", filepath.Join(l.Data, "edge"), "--mqtt", l.port(0), "--websocket", l.port(1), "--http", gateway.HTTP, "--core", advertised}
	l.list = []*Node{gateway, core}
	return gateway, core, nil
}

// drained waits until nothing waits on the gateway any more.
func (l *Drain) drained(ctx context.Context, gateway *Node, r *DrainResult) error {
	for began := time.Now(); time.Since(began) < drainWithin; {
		if backlog, ok := metric(ctx, gateway, backlogGauge); ok && backlog == 0 {
			r.DrainSeconds = time.Since(began).Seconds()
			r.DrainedPerSecond = float64(r.Operations) / r.DrainSeconds
			sent, _ := metric(ctx, gateway, sentCounter)
			r.SentPerReading = sent / float64(r.Operations)
			return nil
		}
		if !wait.Sleep(ctx, 50*time.Millisecond) {
			return ctx.Err()
		}
	}
	return fmt.Errorf("the backlog has not drained in %v", drainWithin)
}

// alarms publishes one alarm after the other and waits for each at the core, past the link.
func (l *Drain) alarms(ctx context.Context, gateway *Node, r *DrainResult) error {
	core := l.list[1].Kafka
	direct := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, core)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(core), kgo.Dialer(direct), kgo.ConsumeTopics("alarms"), kgo.AllowAutoTopicCreation(), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return fmt.Errorf("read alarms: %w", err)
	}
	defer client.Close()
	device, _, err := mqttwire.Dial(ctx, l.Broker, mqttwire.Options{ID: "alarm", Clean: true, Acked: func(uint16) {}})
	if err != nil {
		return err
	}
	defer device.Close()
	for n := range l.Alarms {
		if n > 0 && !wait.Sleep(ctx, alarmEvery) {
			return ctx.Err()
		}
		text, began := fmt.Sprint("alarm ", n), time.Now()
		if err := errors.Join(device.Publish("alarm/pump", []byte(text), 1, uint16(n+1), false), device.Flush()); err != nil {
			return fmt.Errorf("publish an alarm: %w", err)
		}
		if err := arrives(ctx, client, text); err != nil {
			return err
		}
		r.AlarmSeconds = append(r.AlarmSeconds, time.Since(began).Seconds())
		l.note(fmt.Sprintf("%s arrived after %.1f s", text, time.Since(began).Seconds()))
	}
	left, _ := metric(ctx, gateway, backlogGauge)
	r.BacklogLeft = int64(left)
	return nil
}

func arrives(ctx context.Context, client *kgo.Client, text string) error {
	ctx, cancel := context.WithTimeout(ctx, drainWithin)
	defer cancel()
	for ctx.Err() == nil {
		if slices.ContainsFunc(client.PollFetches(ctx).Records(), func(r *kgo.Record) bool { return string(r.Value) == text }) {
			return nil
		}
	}
	return fmt.Errorf("%s has not arrived: %w", text, ctx.Err())
}

// pumpReading is a reading as a pump sends it, always of the same length, with values that change: a link sees how well they compress.
func pumpReading(n int64) []byte {
	r := rand.New(rand.NewPCG(uint64(n), 0))
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(n) * 100 * time.Millisecond)
	return fmt.Appendf(nil, `{"time":%q,"pressure":%.2f,"temperature":%.1f,"flow":%.3f}`, at.Format(time.RFC3339), 3+r.Float64(), 40+5*r.Float64(), 10+2*r.Float64())
}

// diskBytes is what a process has caused to be written to disks.
func diskBytes(pid int) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		return 0, fmt.Errorf("read I/O statistics of process %d: %w", pid, err)
	}
	for line := range strings.SplitSeq(string(text), "\n") {
		if n, ok := strings.CutPrefix(line, "write_bytes: "); ok {
			return strconv.ParseInt(n, 10, 64)
		}
	}
	return 0, fmt.Errorf("process %d: the kernel provides no I/O accounting", pid)
}

// Text is a result for people.
func (r *DrainResult) Text(w io.Writer) {
	fmt.Fprintf(w, "ingested: %d readings of %d bytes, %.0f/s, %.3f syncs and %.0f disk bytes per reading\n",
		r.Operations, r.Bytes/max(r.Operations, 1), r.PerSecond, r.SyncsPerReading, r.DiskBytesPerReading)
	if r.DrainSeconds > 0 {
		fmt.Fprintf(w, "drained: %.1f s, %.0f/s, %.1f bytes sent per reading\n",
			r.DrainSeconds, r.DrainedPerSecond, r.SentPerReading)
	}
	if len(r.AlarmSeconds) > 0 {
		fmt.Fprintf(w, "alarms: latency %.1f to %.1f s; %d readings were still in the backlog after the last alarm\n",
			slices.Min(r.AlarmSeconds), slices.Max(r.AlarmSeconds), r.BacklogLeft)
	}
}
