package gateway

import (
	"sluice/bridge/fleet"
	"sluice/core/record"
	"sluice/edge/buffer"
	"sluice/edge/clock"
)

// backlog measures what the buffer holds from an offset on. Its age does not follow a clock that was wrong meanwhile.
func backlog(b *buffer.Buffer, c *clock.Clock, confirmed, records int64) fleet.Backlog {
	out := fleet.Backlog{Records: records}
	if out.Records == 0 {
		return out
	}
	if bytes, err := b.Log().BytesFrom(max(confirmed, b.Log().Start())); err == nil { // a segment may just have gone
		out.Bytes = bytes
	}
	if written, ok := writtenAt(b, confirmed); ok {
		if ms, ok := c.At(confirmed, written); ok {
			out.Age = max(0, (c.Now().UnixMilli()-ms)/1000)
		}
	}
	return out
}

// unsent returns the number of records for the core from an offset on, in all lanes.
func unsent(b *buffer.Buffer, from int64) (total int64) {
	for _, n := range b.Unsent(from) {
		total += n
	}
	return total
}

// writtenAt is the time of the batch that holds an offset, in ms.
func writtenAt(b *buffer.Buffer, offset int64) (int64, bool) {
	chunk, err := b.Log().Read(max(offset, b.Log().Start()), 1, b.Synced())
	if err != nil || chunk == nil {
		return 0, false
	}
	defer chunk.Release()
	text, err := chunk.Bytes()
	if err != nil {
		return 0, false
	}
	batch, _, err := record.Next(text)
	if err != nil {
		return 0, false
	}
	return batch.MaxTimestamp(), true
}
