package letter

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/topics"
	"sluice/core/leader"
	"sluice/core/record"
	"sluice/core/systopic"
)

const (
	// groupBytes is how much is produced together. A batch of this size fits a topic with the default limit.
	groupBytes = 512 << 10
	// partBytesMin ends the search for a part size that the topic accepts. The headers alone can be half as large.
	partBytesMin = 4 << 10
	// framingBytes is more than a letter's own headers need apart from the names and the reason.
	framingBytes = 256
)

// ProducerOptions returns the options that the client of Write and Replay needs. With them the cluster, not the
// client, decides what is too large, and a write ends with its context even if the cluster never responds. Such a
// letter may have been written.
func ProducerOptions() []kgo.Opt {
	const bytesMax = record.RecordsBytesMax + 1<<20
	return []kgo.Opt{kgo.ProducerBatchMaxBytes(bytesMax), kgo.BrokerMaxWriteBytes(2 * bytesMax), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.AllowIdempotentProduceCancellation()}
}

// Write appends letters to the dead-letter topic, which it creates if necessary.
func Write(ctx context.Context, client *kgo.Client, letters []Letter) error {
	if err := topics.Ensure(ctx, kadm.NewClient(client), systopic.DeadLetter); err != nil {
		return err
	}
	for len(letters) > 0 {
		group := map[*kgo.Record]Letter{}
		var records []*kgo.Record
		for size := 0; len(letters) > 0; letters = letters[1:] {
			if size += letters[0].size(); size > groupBytes && len(records) > 0 {
				break
			}
			r := letters[0].whole(systopic.DeadLetter)
			records, group[r] = append(records, r), letters[0]
		}
		for _, result := range leader.ProduceSync(ctx, client, records...) {
			err := result.Err
			if tooLarge(err) {
				err = writeAlone(ctx, client, group[result.Record])
			}
			if err != nil {
				return fmt.Errorf("write to %s: %w", systopic.DeadLetter, err)
			}
		}
	}
	return nil
}

func (l Letter) size() int {
	r := l.Record
	size := framingBytes + len(l.Connector) + len(l.Reason) + len(r.Topic) + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value)
	}
	return size
}

func tooLarge(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
}

// writeAlone writes a letter in a batch of its own, or else in ever smaller parts until the topic accepts them.
func writeAlone(ctx context.Context, client *kgo.Client, l Letter) error {
	err := leader.ProduceSync(ctx, client, l.whole(systopic.DeadLetter)).FirstErr()
	for size := groupBytes; tooLarge(err) && size >= partBytesMin; size /= 2 {
		for _, part := range l.split(systopic.DeadLetter, size) {
			if err = leader.ProduceSync(ctx, client, part).FirstErr(); err != nil {
				break
			}
		}
	}
	if tooLarge(err) {
		return fmt.Errorf("%w: raise the topic's max.message.bytes to at least %d", err, 2*partBytesMin)
	}
	return err
}

// ReplayTopic returns the topic from which a connector reads the letters that are replayed to it.
func ReplayTopic(connector string) string { return systopic.ConnectReplayPrefix + connector }

// Replay hands a letter to the connector that rejected it. The connector need not be running. If it rejects the
// record again, it writes a new dead letter. The first call for a connector creates its ReplayTopic.
func Replay(ctx context.Context, client *kgo.Client, l Letter) error {
	topic := ReplayTopic(l.Connector)
	if err := topics.Ensure(ctx, kadm.NewClient(client), topic); err != nil {
		return err
	}
	if err := leader.ProduceSync(ctx, client, l.whole(topic)).FirstErr(); err != nil {
		return fmt.Errorf("write to %s: %w", topic, err)
	}
	return nil
}
