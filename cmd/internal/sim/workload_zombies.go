package sim

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"sluice/core/wait"
	"sluice/loadtest/history"
	loads "sluice/loadtest/workload"
)

func init() { register("zombies", 0.25, newZombies) }

const (
	zombieTopic      = "zombies"
	zombiePartitions = 2
)

// zombies are producers of both protocols that share one transactional id. Each goes on after its successor has
// started, until it gets an error. Some let their transactions time out.
type zombies struct {
	w       *world
	options []kgo.Opt
	history *history.History
	log     *history.Transactions
	newest  int                   // the last producer that has been given the id
	seen    map[history.Read]bool // by a consumer of committed records during the faults
}

func newZombies(w *world) workload {
	h := history.New(nil)
	return &zombies{w: w, history: h, log: h.Transactions(), seen: map[history.Read]bool{}}
}

func (z *zombies) setup(ctx context.Context) error {
	z.options = append(z.w.kafkaOptions("zombies"), kgo.TransactionalID("zombies"), kgo.ProducerLinger(0),
		kgo.TransactionTimeout(3*time.Second), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return z.w.createTopic(ctx, zombieTopic, zombiePartitions, nil)
}

func (z *zombies) run(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { z.consume(ctx) })
	for ctx.Err() == nil {
		late := new(loads.LateRequests)
		client, err := z.start(ctx, late)
		if err != nil {
			wait.Sleep(ctx, 200*time.Millisecond)
			continue
		}
		life, end := context.WithTimeout(ctx, z.w.between(500*time.Millisecond, 8*time.Second))
		generation := z.newest
		all.Go(func() {
			defer end()
			z.produce(ctx, client, generation, late)
		})
		<-life.Done()
	}
}

// start returns a producer that has fenced all earlier ones.
func (z *zombies) start(ctx context.Context, late *loads.LateRequests) (*kgo.Client, error) {
	options := z.options[:len(z.options):len(z.options)]
	if z.w.chance(0.5) { // before KIP-890, a delayed EndTxn could end the next transaction
		options = append(options, kgo.MaxVersions(kversion.V3_7_0()), kgo.WithHooks(late))
	}
	client := must(kgo.NewClient(options...))
	if _, _, err := client.ProducerID(ctx); err != nil {
		client.Close()
		return nil, err
	}
	z.newest++
	return client, nil
}

func (z *zombies) produce(ctx context.Context, client *kgo.Client, generation int, late *loads.LateRequests) {
	defer client.Close()
	for number := int64(0); ctx.Err() == nil && !late.Load(); number++ {
		if err := z.transact(ctx, client, generation, number); err != nil {
			z.w.logf("zombie %d ends: %v", generation, err)
			if generation < z.newest {
				z.w.count("producer fenced")
			}
			return
		}
		z.w.progress("transactions of zombies")
	}
}

func (z *zombies) transact(ctx context.Context, client *kgo.Client, generation int, number int64) error {
	defer context.AfterFunc(ctx, client.Close)() // a record in flight ignores its context
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	writer := fmt.Sprint("zombie", generation)
	z.log.Begin(writer, number, zombiePartitions)
	for _, p := range z.w.rand.Perm(zombiePartitions) {
		r := &kgo.Record{Topic: zombieTopic, Partition: int32(p), Value: z.w.numbered(writer, number, 200)}
		if err := client.ProduceSync(ctx, r).FirstErr(); err != nil {
			return err
		}
		wait.Sleep(ctx, z.w.scaled(20*time.Millisecond, 500*time.Millisecond))
	}
	if z.w.chance(0.03) {
		wait.Sleep(ctx, z.w.between(2500*time.Millisecond, 3500*time.Millisecond))
	}
	commit, fenced := z.w.chance(0.6), generation < z.newest
	if err := client.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
		return err
	}
	if !commit {
		z.log.End(writer, number, history.Aborted)
		return nil
	}
	if fenced {
		z.w.failf("not fenced", "%s committed transaction %d after its successor had started", writer, number)
	}
	z.log.End(writer, number, history.Committed)
	return nil
}

func (z *zombies) consume(ctx context.Context) {
	client := z.w.kafka("reader of zombies", kgo.ConsumeTopics(zombieTopic), kgo.FetchMaxWait(time.Second),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	for ctx.Err() == nil {
		for r := range client.PollFetches(ctx).RecordsAll() {
			z.seen[parseNumbered(r)] = true
		}
	}
}

func (z *zombies) verify(ctx context.Context) error {
	records, err := z.w.readAll(ctx, zombieTopic) // an open transaction must time out
	if err != nil {
		return err
	}
	for _, r := range records {
		read := parseNumbered(r)
		z.log.Read(read.Writer, read.Number, int(read.Partition))
		delete(z.seen, read)
	}
	for read := range z.seen {
		z.w.failf(string(history.Unaborted), "%+v was read as committed, and is not in the end", read)
	}
	z.log.Judge()
	z.w.accept(z.history.Check())
	return nil
}
