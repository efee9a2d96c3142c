package partition

import (
	"slices"

	"sluice/core/record"
)

// skippedBatchesMax bounds how many batches NextReadable looks at. Each costs a read of its header.
const skippedBatchesMax = 1000

// NextReadable returns the first offset from offset on whose record a consumer of committed records gets, End when there is none. Many consumers commit the
// offset behind the last record that they got: the markers and aborted records that follow it never move that, and are nothing to wait for.
func (p *Partition) NextReadable(offset int64) (int64, error) {
	end := p.End()
	for range skippedBatchesMax {
		if offset >= end {
			return end, nil
		}
		if p.Removed() {
			return offset, ErrRemoved
		}
		head, aborted, err := p.head(offset)
		switch {
		case err != nil:
			return offset, err
		case head == nil:
			return end, nil
		case readable(head, aborted):
			return max(offset, head.BaseOffset()), nil
		}
		offset = head.NextOffset()
	}
	return offset, nil
}

// readable tells whether a consumer of committed records gets something of a batch.
func readable(head record.Batch, aborted []AbortedTxn) bool {
	switch {
	case head.IsControl(), head.Count() == 0: // compaction leaves empty batches
		return false
	case !head.IsTransactional():
		return true
	}
	return !slices.ContainsFunc(aborted, func(a AbortedTxn) bool { return a.Producer == head.ProducerID() })
}
