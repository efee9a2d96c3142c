package uplink

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/record"
)

// errNotTold is returned when the cluster does not answer such a question, now or later: it is too old for it, or the user may not ask.
var errNotTold = errors.New("the cluster's version does not support this request, " +
	"or the user is not authorized to send it")

// producersTag is the tagged field of a DescribeProducers request that limits Sluice's answer to the producers that it names. Kafka ignores it.
const producersTag = 0x536c

// producerSeen is what a partition's leader remembers of one producer.
type producerSeen struct {
	epoch     int16
	sequence  int32 // of the last record; -1: none under this epoch
	timestamp int64 // of the last record, in ms
}

// describeProducers asks t's leader what it remembers of a producer. A producer that is not found has written nothing, or has been forgotten: Kafka forgets
// by the records' timestamps. Errors: errNotTold, else the question can be asked again later.
func (c *cluster) describeProducers(ctx context.Context, leader int32, t target, producerID int64) (seen producerSeen, found bool, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("describe the producer: %w", notTold(err))
		}
	}()
	req := kmsg.NewPtrDescribeProducersRequest()
	req.UnknownTags.Set(producersTag, binary.BigEndian.AppendUint64(nil, uint64(producerID)))
	rt := kmsg.NewDescribeProducersRequestTopic()
	rt.Topic, rt.Partitions = t.Topic, []int32{t.Partition}
	req.Topics = append(req.Topics, rt)
	resp, err := c.broker(leader).Request(ctx, req)
	if err != nil {
		return seen, false, err
	}
	described := resp.(*kmsg.DescribeProducersResponse)
	if len(described.Topics) != 1 || len(described.Topics[0].Partitions) != 1 {
		return seen, false, errors.New("the response does not contain the partition")
	}
	p := &described.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
		return seen, false, err
	}
	for _, a := range p.ActiveProducers {
		if a.ProducerID == producerID {
			return producerSeen{epoch: int16(a.ProducerEpoch), sequence: a.LastSequence, timestamp: a.LastTimestamp}, true, nil
		}
	}
	return seen, false, nil
}

// notTold makes errNotTold of the errors that will not go away by themselves.
func notTold(err error) error {
	for _, final := range []error{errAnswerTooLong, kerr.TopicAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.UnsupportedVersion} {
		if errors.Is(err, final) {
			return fmt.Errorf("%w: %w", errNotTold, err)
		}
	}
	if strings.Contains(err.Error(), "broker is too old") { // the client library has no value for it
		return fmt.Errorf("%w: %w", errNotTold, err)
	}
	return err
}

// excerpt is a short piece of a partition's log.
type excerpt struct {
	start, end int64 // of the whole log, as its leader has it; end is -1 where it was not told
	// batches from the offset asked for: headers alone, record.HeaderBytes each, so that only their getters may be used.
	batches []record.Batch
}

// look reads the headers of the batches that lie from offset on, in bytesMax of the log, excerptBytesMax at most. An offset that the log does not hold
// gives no batches; start and end say on which side it lies. Errors are those of describeProducers.
func (c *cluster) look(ctx context.Context, leader int32, t target, id [16]byte, offset int64, bytesMax int32) (x excerpt, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("read the partition: %w", notTold(err))
		}
	}()
	req := fetchFrom(t, id, offset)
	req.MaxBytes, req.Topics[0].Partitions[0].PartitionMaxBytes = bytesMax, bytesMax
	resp, err := c.broker(leader).Request(ctx, req)
	if err != nil {
		return x, err
	}
	fetched := resp.(*kmsg.FetchResponse)
	if err := kerr.ErrorForCode(fetched.ErrorCode); err != nil {
		return x, err
	}
	if len(fetched.Topics) != 1 || len(fetched.Topics[0].Partitions) != 1 {
		return x, errors.New("the Fetch response does not contain the partition")
	}
	p := &fetched.Topics[0].Partitions[0]
	err = kerr.ErrorForCode(p.ErrorCode)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		x.end = -1
		x.start, err = c.logStart(ctx, leader, t)
		return x, err
	}
	if err != nil {
		return x, err
	}
	return excerpt{start: p.LogStartOffset, end: p.HighWatermark, batches: headers(p.RecordBatches)}, nil
}

// headers cuts the headers out of a piece of a log, also that of a last batch whose records are cut off.
func headers(data []byte) (all []record.Batch) {
	for {
		n, err := record.Size(data)
		if err != nil {
			return all
		}
		all = append(all, record.Batch(data[:record.HeaderBytes:record.HeaderBytes]))
		data = data[min(n, int64(len(data))):]
	}
}
