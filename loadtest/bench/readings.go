package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/loadtest"
)

const (
	// readingsMade is how many readings there are; they come again after that, too far apart for any compression to see.
	readingsMade = 1 << 18
	// packBytes is the size that a pack of readings does not exceed.
	packBytes = 1024
	// producers are as many as the kit's load has.
	producers = 2
)

// payloads are what devices send: a reading, or a JSON array of several that were made one after the other.
type payloads struct{ single, packed [][]byte }

func makePayloads(readings func(int) [][]byte) payloads {
	p := payloads{single: readings(readingsMade)}
	pack := []byte{'['}
	for _, r := range p.single {
		if len(pack)+len(r) > packBytes-1 {
			pack[len(pack)-1] = ']'
			p.packed = append(p.packed, bytes.Clone(pack))
			pack = pack[:1]
		}
		pack = append(append(pack, r...), ',')
	}
	return p
}

func single(p payloads) [][]byte { return p.single }
func packed(p payloads) [][]byte { return p.packed }

// produceReadings does what the kit's load does, with payloads that are no random letters.
func produceReadings(which func(payloads) [][]byte, codec string) func(context.Context, *load) (Values, error) {
	return func(ctx context.Context, l *load) (Values, error) {
		values := which(l.payloads())
		p := loadtest.Produce{Duration: l.duration, Acks: "all", Idempotent: true, Compression: codec, Linger: 5 * time.Millisecond, BatchBytes: 1_000_000}
		p.Kafka = loadtest.Kafka{Brokers: l.to.brokers, Topic: l.topic,
			Partitions: partitionCount, ReplicationFactor: nodeCount,
			Options: []kgo.Opt{kgo.RecordPartitioner(kgo.UniformBytesPartitioner(64<<10, true, true, nil))}}
		before, err := busy(l.to.nodes)
		if err != nil {
			return nil, err
		}
		v, err := produceTogether(ctx, p, values)
		if err != nil {
			return nil, err
		}
		after, err := busy(l.to.nodes)
		v[cpuPerGB.key] = (after - before).Seconds() / (v["bytes"] / 1e9)
		return v, err
	}
}

// produceTogether runs several producers, each of which begins elsewhere among the values, and adds up what they did.
func produceTogether(ctx context.Context, p loadtest.Produce, values [][]byte) (Values, error) {
	results, errs := make([]loadtest.Result, producers), make([]error, producers)
	var all sync.WaitGroup
	for i := range producers {
		p := p
		p.Value = func(n int64) []byte { return values[(int(n)+i*len(values)/producers)%len(values)] }
		all.Go(func() { results[i], errs[i] = p.Run(ctx) })
	}
	all.Wait()
	if err := errors.Join(append(errs, ctx.Err())...); err != nil {
		return nil, err
	}
	v := Values{}
	for _, r := range results {
		if r.Errors > 0 || r.Operations == 0 {
			return nil, fmt.Errorf("%d errors, %d records: %s", r.Errors, r.Operations, r.FirstError)
		}
		v[records.key] += r.PerSecond
		v[megabytes.key] += r.MBPerS
		v["bytes"] += float64(r.Bytes)
	}
	return v, nil
}
