package topiclog

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/record"
)

// Batch is a record batch as it is stored.
type Batch struct {
	record.Batch
	Aborted bool // it belongs to an aborted transaction
	Open    bool // the response does not show how its transaction ends; only if the log is read Uncommitted
	Gap     bool // compaction has removed records from it, or between From and it
}

// Batches returns the whole batches that end after From, without decompressing them. Unlike Records, it includes
// aborted transactions.
func (f Fetched) Batches() (batches []Batch, err error) {
	for data, next := f.response.RecordBatches, f.From; len(data) > 0; {
		var b record.Batch
		if b, data, err = record.Next(data); errors.Is(err, record.ErrShort) {
			break // the protocol allows a truncated last batch
		} else if err == nil {
			err = b.CheckCRC()
		}
		if err != nil {
			return nil, fmt.Errorf("decode the batch at offset %d: %w", next, err)
		}
		if b.NextOffset() > next {
			batches = append(batches, Batch{Batch: b, Gap: b.BaseOffset() > next || b.Count() != b.LastOffsetDelta()+1})
			next = b.NextOffset()
		}
	}
	f.setOutcomes(batches)
	return batches, nil
}

// setOutcomes sets Aborted and Open. A batch belongs to the transaction that its producer's next marker ends. If that
// marker is not in the response, only a read_committed response has the outcome.
func (f Fetched) setOutcomes(batches []Batch) {
	lastMarker, aborts := map[int64]int64{}, map[int64]bool{} // by producer
	for _, b := range batches {
		if b.IsControl() {
			lastMarker[b.ProducerID()] = b.BaseOffset()
		}
	}
	for i, b := range slices.Backward(batches) {
		aborted, ended := aborts[b.ProducerID()]
		switch {
		case b.IsControl():
			aborts[b.ProducerID()] = isAbort(b.Batch)
		case !b.IsTransactional():
		case ended || f.log.Uncommitted:
			batches[i].Aborted, batches[i].Open = aborted, !ended
		default:
			previous, hasPrevious := lastMarker[b.ProducerID()]
			for _, a := range f.response.AbortedTransactions {
				if a.ProducerID == b.ProducerID() && a.FirstOffset <= b.LastOffset() &&
					(!hasPrevious || a.FirstOffset > previous) {
					batches[i].Aborted = true
				}
			}
		}
	}
}

func isAbort(marker record.Batch) (abort bool) {
	_ = marker.Each(func(r record.Record) error { // the leader wrote the batch, and its checksum is correct
		var key kmsg.ControlRecordKey
		abort = key.ReadFrom(r.Key) == nil && key.Type == kmsg.ControlRecordKeyTypeAbort
		return nil
	})
	return abort
}
