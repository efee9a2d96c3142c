package bench

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/loadtest"
	"sluice/loadtest/internal/wait"
)

const (
	// fillPerSecond is how many records of 1 KB the readers find for each second of a run: as many as are written in that time.
	fillPerSecond = 100_000
	// forgetWithin bounds the deletion of a topic, also after an interrupt.
	forgetWithin = 10 * time.Second
)

// A load is one that a row puts on one system.
type load struct {
	kit      kit
	to       *target
	duration time.Duration
	topic    string
	payloads func() payloads
}

// Values are what a load tells of itself, and what it has cost the servers.
type Values map[string]float64

// kafka runs the kit's load for Kafka.
func (l *load) kafka(ctx context.Context, args ...string) (Values, error) {
	var pids []string
	for _, pid := range l.to.nodes {
		pids = append(pids, strconv.Itoa(pid))
	}
	common := []string{"-b", strings.Join(l.to.brokers, ","), "-topic", l.topic, "-pids", strings.Join(pids, ",")}
	return l.kit.load(ctx, "load/kafka-load", append(common, args...)...)
}

func (l *load) seconds() string { return strconv.FormatFloat(l.duration.Seconds(), 'f', -1, 64) }

func produce(args ...string) func(context.Context, *load) (Values, error) {
	return func(ctx context.Context, l *load) (Values, error) {
		return l.kafka(ctx, append([]string{"-seconds", l.seconds()}, args...)...)
	}
}

// fill writes what the readers read.
func fill(ctx context.Context, l *load) error {
	_, err := l.kafka(ctx, "-size", "1024", "-records", strconv.Itoa(int(l.duration.Seconds()*fillPerSecond)))
	return err
}

func read(ctx context.Context, l *load) (Values, error) {
	return l.kafka(ctx, "-mode", "consume", "-size", "1024", "-clients", "4")
}

// deliver produces at a rate, without waiting for company, and reads.
func deliver(rate string) func(context.Context, *load) (Values, error) {
	return func(ctx context.Context, l *load) (Values, error) {
		return l.kafka(ctx, "-mode", "e2e", "-size", "1024", "-rate", rate, "-linger", "0", "-seconds", l.seconds())
	}
}

// publish runs the kit's load for MQTT. The CPU time per acknowledgement is that of the gateway or Mosquitto alone.
func publish(connections, window int, args ...string) func(context.Context, *load) (Values, error) {
	return func(ctx context.Context, l *load) (Values, error) {
		first, err := l.startForwarding(ctx)
		if err != nil {
			return nil, err
		}
		before, err := l.cpuTimes()
		if err != nil {
			return nil, err
		}
		v, err := l.kit.load(ctx, "load/mqtt-load", append([]string{"-addr", l.to.mqtt, "-seconds", l.seconds(),
			"-conns", strconv.Itoa(connections), "-window", strconv.Itoa(window)}, args...)...)
		if err != nil {
			return nil, err
		}
		after, err := l.cpuTimes()
		if err != nil {
			return nil, err
		}
		for key, total := range after {
			v[key] = (total - before[key]) / max(v["acks"], 1)
		}
		if first > 0 {
			// A gateway could raise its rate of acknowledgements by forwarding less.
			delivered, err := l.to.gateway.Metric(ctx, deliveredCounter)
			v[forwarded.key] = 100 * (delivered - first) / max(v["acks"], 1)
			return v, err
		}
		return v, nil
	}
}

const deliveredCounter = "sluice_uplink_delivered_records_total"

// startForwarding has a gateway deliver a few messages, so that its uplink is connected when the measurement begins.
// It returns their number, which is 0 if there is no gateway or no core.
func (l *load) startForwarding(ctx context.Context) (float64, error) {
	if l.to.gateway == nil || len(l.to.brokers) == 0 {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, firstWithin)
	defer cancel()
	if _, err := connectAll(ctx, l, newFlow()); err != nil {
		return 0, err
	}
	for wait.Sleep(ctx, pollInterval) {
		if n, err := l.to.gateway.Metric(ctx, deliveredCounter); err != nil || n >= connections*firstMessages {
			return n, err
		}
	}
	return 0, fmt.Errorf("the first messages were not forwarded: %w: %s", ctx.Err(), l.to.logs())
}

// busy is the processor time that processes have used.
func busy(pids []int) (sum time.Duration, err error) {
	for _, pid := range pids {
		used, err := loadtest.BusyTime(pid)
		if err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}

// forget deletes the load's topic, so that the disk does not fill. A topic that stays does no harm beyond that.
func (l *load) forget(ctx context.Context) {
	if ctx.Err() != nil || len(l.to.brokers) == 0 {
		return // the whole cluster goes, or there is none
	}
	ctx, cancel := context.WithTimeout(ctx, forgetWithin)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(l.to.brokers...))
	if err != nil {
		panic(fmt.Sprintf("BUG: invalid client options: %v", err))
	}
	defer client.Close()
	_, _ = kadm.NewClient(client).DeleteTopics(ctx, l.topic)
}
