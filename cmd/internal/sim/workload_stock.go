package sim

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/wait"
	"sluice/loadtest/history"
	loads "sluice/loadtest/workload"
)

// These workloads are the clients of `make chaos`, in random numbers and at random rates.
func init() {
	register("idempotent", 0.3, stock("idempotent", func(w *world, c *loads.Config) {
		c.Writers, c.Readers, c.NoWatcher = 1+w.rand.IntN(2), 2, false
	}))
	register("occasional", 0.1, stock("occasional", func(w *world, c *loads.Config) {
		c.Writers, c.Partitions, c.Rate = 16, 1, 32 // they write at the same moments, so some wait for a shared commit
	}))
	register("classic-group", 0.15, stock("classic", func(w *world, c *loads.Config) { c.Members = 1 + w.rand.IntN(3) }))
	register("consumer-group", 0.15, stock("consumer", func(w *world, c *loads.Config) {
		c.Members, c.Options = 1+w.rand.IntN(3), append(c.Options, kgo.ServerSideBalancer())
	}))
	register("share-group", 0.15, stock("share", func(w *world, c *loads.Config) { c.Sharers = 1 + w.rand.IntN(2) }))
	register("transactions", 0.3, stock("transactions", func(w *world, c *loads.Config) {
		c.Writers, c.Readers, c.Transactors, c.NoCopiers = -1, -1, 2, w.chance(0.5)
	}))
	register("topics", 0.15, stock("topics", func(_ *world, c *loads.Config) {
		c.Writers, c.Readers, c.Admins = -1, -1, 2
	}))
	register("devices", 0.25, stock("devices", func(w *world, c *loads.Config) {
		c.Writers, c.Gateways = -1, []string{w.useGateway().mqttAddr()}
		c.Devices, c.DeviceRate = 1+w.rand.IntN(3), c.Rate
	}))
}

// stockClients runs a set of package loadtest/workload.
type stockClients struct {
	w      *world
	config loads.Config
	set    *loads.Set
}

func stock(prefix string, configure func(*world, *loads.Config)) func(*world) workload {
	return func(w *world) workload {
		c := loads.Config{
			Prefix: prefix, Brokers: w.addresses(kafkaPort), Dial: dialer(w.host(prefix), loads.DialTimeout),
			History: history.New(nil), Logger: slog.New(handler{m: &machine{w: w, name: "client"}}),
			ReplicationFactor: int16(w.settings.replicas), Partitions: pick[int32](w, 1, 2, 4), GatewayTopic: "mqtt",
			Writers: 1, Readers: 1, Members: -1, Admins: -1, NoWatcher: true, AvoidLateRequests: true,
			Rate: pick[float64](w, 5, 10, 30), Size: pick(w, 50, 300, 2000), Slowdown: pick(w, 3, 5, 8),
			Lag: time.Hour, // a node that is cut off describes topics from its memory
			Options: []kgo.Opt{
				kgo.DisableClientMetrics(), kgo.AlwaysRetryEOF(), kgo.WithLogger(clientLogger{w, prefix}),
				kgo.ProducerBatchCompression(pick(w, kgo.NoCompression(), kgo.SnappyCompression())),
				kgo.MetadataMinAge(250 * time.Millisecond),
			},
		}
		configure(w, &c)
		return &stockClients{w: w, config: c, set: must(loads.New(c))}
	}
}

func (s *stockClients) setup(ctx context.Context) error {
	topics := map[string]int32{s.set.Topic(): s.config.Partitions} // created here, with small segments
	if len(s.config.Gateways) > 0 {
		topics[s.config.GatewayTopic] = s.config.Partitions
	}
	if s.config.Transactors > 0 {
		for _, name := range s.set.TransactionTopics() {
			topics[name] = loads.TransactionPartitions
		}
	}
	for name, partitions := range topics {
		if err := s.w.createTopic(ctx, name, partitions, nil); err != nil {
			return err
		}
	}
	return s.set.Setup(ctx)
}

// activities returns the counters that must keep rising.
func (s *stockClients) activities() map[string]*atomic.Int64 {
	stats := s.set.Stats()
	return map[string]*atomic.Int64{
		"idempotent writes": &stats.Acked, "offset commits": &stats.Commits, "share acknowledgements": &stats.Accepted,
		"transactions": &stats.Transactions, "records copied in transactions": &stats.Copies,
		"MQTT acknowledgements": &stats.DeviceAcked, "topic operations": &stats.MetadataOperations,
	}
}

func (s *stockClients) run(ctx context.Context) {
	go func() {
		counters, seen := s.activities(), map[string]int64{}
		for wait.Sleep(ctx, 500*time.Millisecond) {
			for name, counter := range counters {
				if n := counter.Load(); n > seen[name] {
					seen[name] = n
					s.w.progress(name + " of " + s.config.Prefix)
				}
			}
		}
	}()
	if err := s.set.Run(ctx); err != nil {
		s.w.failf("client", "%s: %v", s.config.Prefix, err)
	}
}

func (s *stockClients) verify(ctx context.Context) error {
	err := s.set.Finish(ctx)
	if err == nil || s.config.History.Found() > 0 {
		s.w.accept(s.config.History.Check())
	}
	for name, counter := range s.activities() {
		s.w.result.Counts[name] += int(counter.Load())
	}
	return err
}
