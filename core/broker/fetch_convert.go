package broker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"sluice/core/record"
)

// conversionsMax answers are converted at once. Each may hold a batch decompressed, and again as messages: up to record.RecordsBytesMax each.
const conversionsMax = 2

// messageFormat is the format of records that the clients of a Fetch version read (Kafka's message.format.version).
func messageFormat(version int16) int8 {
	switch {
	case version < 2:
		return 0
	case version < 4:
		return 1
	}
	return 2
}

// collectConverted is collect for clients that read old formats only. What they have no place for, such as the markers of transactions, is passed over: an answer
// without records would leave them where they are. The answer stays small, since the connection's window grows by what is sent from files.
func (f *fetch) collectConverted(ctx context.Context, format int8) {
	late := time.Now().Add(time.Duration(f.req.MaxWaitMillis) * time.Millisecond)
	for {
		f.collect(ctx)
		if f.bytes == 0 || f.convert(ctx, format) || ctx.Err() != nil {
			return
		}
		f.req.MaxWaitMillis = int32(max(0, time.Until(late)+time.Millisecond-1) / time.Millisecond)
		if slices.ContainsFunc(f.reads, (*fetchRead).tiered) {
			f.req.MaxWaitMillis = 0 // selects awaitTiered: an empty response would undo what was skipped
		}
	}
}

// convert puts message sets in the place of all chunks, and tells whether there is anything to answer.
func (f *fetch) convert(ctx context.Context, format int8) bool {
	select {
	case f.b.converting <- struct{}{}:
		defer func() { <-f.b.converting }()
	case <-ctx.Done():
		return false
	}
	defer f.b.quotas.working(f.conn)()
	f.bytes = 0
	for _, r := range f.reads {
		if r.chunk == nil {
			continue
		}
		if err := r.convert(format); err != nil {
			f.conn.Warn(
				"cannot convert records to the message format of an old client",
				"topic", r.topic.Name, "partition", r.want.key.index, "offset", r.want.offset, "err", err)
			r.fail(recordCode(err))
		}
		f.bytes += r.converted.Len()
		f.urgent = f.urgent || r.urgent()
	}
	f.b.metrics.converted.Add(int(f.bytes))
	return f.bytes > 0 || f.urgent
}

// convert turns the chunk into a message set of at most what the client wants, but for one batch. Without records the next read begins behind the chunk.
func (r *fetchRead) convert(format int8) error {
	defer r.drop()
	next := r.chunk.Next()
	batches, err := r.chunk.Bytes()
	if err != nil {
		return err
	}
	var set []byte
	for len(batches) > 0 {
		b, rest, err := record.Next(batches)
		if err != nil {
			return fmt.Errorf("cut batch: %w", err)
		}
		longer, err := b.AppendMessageSet(set, format, r.want.offset)
		switch {
		case err != nil && len(set) == 0:
			return fmt.Errorf("convert the record batch at offset %d to an older message format: %w", b.BaseOffset(), err)
		case err != nil, len(set) > 0 && len(longer) > int(r.want.maxBytes): // the next answer begins with it
			batches = nil
			continue
		}
		set, batches = longer, rest
	}
	if len(set) == 0 {
		r.want.offset = next
		return nil
	}
	r.converted = set
	return nil
}
