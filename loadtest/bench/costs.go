package bench

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/loadtest"
	"sluice/loadtest/internal/wait"
)

// memoryInterval separates two samples of the servers' memory.
const memoryInterval = 500 * time.Millisecond

// costs calls run, which returns a number of messages, and returns what they cost the servers.
func (l *load) costs(ctx context.Context, run func() (float64, error)) (Values, error) {
	before, err := l.totals(ctx)
	if err != nil {
		return nil, err
	}
	sampling, stop := context.WithCancel(ctx)
	defer stop()
	peak := make(chan int64, 1)
	go func() { peak <- peakMemory(sampling, slices.Concat(l.to.nodes, l.to.others.PIDs())) }()
	count, err := run()
	if err != nil {
		return nil, err
	}
	stop()
	after, err := l.totals(ctx)
	if err != nil {
		return nil, err
	}
	v := Values{memory.key: float64(<-peak) / 1e6}
	for key, total := range after {
		v[key] = (total - before[key]) / count
	}
	return v, nil
}

// cpuTimes returns the microseconds that the servers have used, by the figures that they count towards.
func (l *load) cpuTimes() (Values, error) {
	v := Values{}
	groups := map[figure][]int{cpuPerMessage: slices.Concat(l.to.nodes, l.to.others.PIDs()), nodeCPU: l.to.nodes}
	if l.to.bridge != nil {
		groups[bridgeCPU] = []int{l.to.bridge.PID()}
	}
	if l.to.broker != nil {
		groups[cpuPerAck] = []int{l.to.broker.PID()}
	}
	for f, pids := range groups {
		used, err := busy(pids)
		if err != nil {
			return nil, err
		}
		v[f.key] = float64(used.Microseconds())
	}
	v[nodeCPU.key] /= nodeCount
	return v, nil
}

// totals reads the counters behind the figures that are given per message.
func (l *load) totals(ctx context.Context) (Values, error) {
	v, err := l.cpuTimes()
	if err != nil {
		return nil, err
	}
	if len(l.to.brokers) == 0 {
		return v, nil
	}
	stored, err := l.storedBytes(ctx)
	if err != nil {
		return nil, err
	}
	v[nodeDisk.key] = float64(stored) / nodeCount
	if l.to.gateway != nil {
		for f, name := range map[figure]string{
			bufferBytes: "sluice_buffer_written_bytes_total", uplinkBytes: "sluice_uplink_sent_bytes_total",
		} {
			if v[f.key], err = l.to.gateway.Metric(ctx, name); err != nil {
				return nil, err
			}
		}
	}
	return v, nil
}

// storedBytes returns the size of all replicas of the topic.
func (l *load) storedBytes(ctx context.Context) (sum int64, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(l.to.brokers...))
	if err != nil {
		return 0, fmt.Errorf("configure client: %w", err)
	}
	defer client.Close()
	dirs, err := kadm.NewClient(client).DescribeAllLogDirs(ctx, nil)
	if err != nil {
		return 0, fmt.Errorf("read the size of topic %s: %w", l.topic, err)
	}
	for _, node := range dirs {
		node.EachPartition(func(p kadm.DescribedLogDirPartition) {
			if p.Topic == l.topic {
				sum += p.Size
			}
		})
	}
	return sum, nil
}

// peakMemory returns the largest sum of the processes' resident memory until ctx ends.
func peakMemory(ctx context.Context, pids []int) (peak int64) {
	for more := true; more; {
		more = wait.Sleep(ctx, memoryInterval)
		var sum int64
		for _, pid := range pids {
			resident, _ := loadtest.ResidentBytes(pid) // totals reports a process that has exited
			sum += resident
		}
		peak = max(peak, sum)
	}
	return peak
}
