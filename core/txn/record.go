package txn

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/coordinator"
)

// Versions of keys and values that are written, those of Kafka 4.2 with transaction.version 2.
const (
	keyVersion   = 0
	valueVersion = 1
)

func key(id string) []byte {
	k := kmsg.TxnMetadataKey{Version: keyVersion, TransactionalID: id}
	return k.AppendTo(nil)
}

// write records what is known of a transactional id now.
func (c *Coordinator) write(t *transaction, now time.Time) {
	t.updateMs = now.UnixMilli()
	c.out.Records = append(c.out.Records, t.record())
}

func (t *transaction) record() Record {
	v := kmsg.NewTxnMetadataValue()
	v.Version, v.ProducerID, v.ProducerEpoch, v.TimeoutMillis = valueVersion, t.producer.ProducerID, t.producer.Epoch, int32(t.timeout.Milliseconds())
	v.State, v.LastUpdateTimestamp, v.StartTimestamp = kmsg.TransactionState(t.state), t.updateMs, t.startMs
	v.PreviousProducerID, v.NextProducerID, v.ClientTransactionVersion = t.previous, t.next, t.version
	for _, p := range t.sorted() {
		if n := len(v.Topics); n == 0 || v.Topics[n-1].Topic != p.Topic {
			v.Topics = append(v.Topics, kmsg.TxnMetadataValueTopic{Topic: p.Topic})
		}
		last := &v.Topics[len(v.Topics)-1]
		last.Partitions = append(last.Partitions, p.Index)
	}
	return Record{Entity: t.id, Key: key(t.id), Value: v.AppendTo(nil)}
}

// Replay takes one record of the log, in order. A nil value is a tombstone. Keys of kinds that this release does not know are skipped, as in Kafka. Key
// and value are not kept. The error wraps coordinator.ErrRecord.
func (c *Coordinator) Replay(r Record) error {
	if len(r.Key) < 2 {
		return fmt.Errorf("%w: the record key is too short (%d bytes)", coordinator.ErrRecord, len(r.Key))
	}
	if version := int16(r.Key[0])<<8 | int16(r.Key[1]); version != keyVersion {
		return nil
	}
	var k kmsg.TxnMetadataKey
	if err := k.ReadFrom(r.Key); err != nil {
		return fmt.Errorf("%w: key: %w", coordinator.ErrRecord, err)
	}
	t := c.byID[k.TransactionalID]
	if r.Value == nil {
		if t != nil {
			c.forget(t)
		}
		return nil
	}
	v := kmsg.NewTxnMetadataValue()
	if err := v.ReadFrom(r.Value); err != nil {
		return fmt.Errorf("%w: transactional id %q: %w", coordinator.ErrRecord, k.TransactionalID, err)
	}
	if v.State < 0 || int(v.State) >= states {
		return fmt.Errorf("%w: transactional id %q has the unknown state %d",
			coordinator.ErrRecord, k.TransactionalID, v.State)
	}
	if t == nil {
		t = c.create(k.TransactionalID)
	}
	c.restore(t, &v)
	return nil
}

// restore gives a transactional id what its record says.
func (c *Coordinator) restore(t *transaction, v *kmsg.TxnMetadataValue) {
	c.setState(t, State(v.State))
	t.producer = Producer{ProducerID: v.ProducerID, Epoch: v.ProducerEpoch}
	t.previous, t.next, t.version = v.PreviousProducerID, v.NextProducerID, v.ClientTransactionVersion
	t.timeout = time.Duration(v.TimeoutMillis) * time.Millisecond
	t.updateMs, t.startMs, t.partitions = v.LastUpdateTimestamp, v.StartTimestamp, nil
	for _, topic := range v.Topics {
		for _, index := range topic.Partitions {
			if t.partitions == nil {
				t.partitions = map[Partition]struct{}{}
			}
			t.partitions[Partition{topic.Topic, index}] = struct{}{}
		}
	}
}

// snapshot writes down all transactional ids; see coordinator.Snapshot.
type snapshot struct {
	c   *Coordinator
	ids []string // that are not written down yet
}

// Snapshot begins with the ids that there are. What comes later is written later.
func (c *Coordinator) Snapshot() coordinator.Snapshot { return &snapshot{c: c, ids: c.ids()} }

// Next returns records of the next ids.
func (s *snapshot) Next(bytesMax int) (records []Record) {
	for bytes := 0; len(s.ids) > 0 && bytes < bytesMax; s.ids = s.ids[1:] {
		if t := s.c.byID[s.ids[0]]; t != nil {
			r := t.record()
			records, bytes = append(records, r), bytes+len(r.Key)+len(r.Value)
		}
	}
	return records
}

// Done tells whether all ids are written down.
func (s *snapshot) Done() bool { return len(s.ids) == 0 }
