package broker

import (
	"errors"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/record"
)

// batchRules are what a topic asks of the batches that are produced to it.
type batchRules struct {
	settings     *meta.TopicSettings
	version      int16 // of the Produce request
	now          int64 // ms
	recompressed int   // batches that got another codec, counted by check
	transaction  transactionRule
}

// check returns the records of one partition as they are to be proposed. They are checked where they lie; the times may be changed there, and another codec
// makes a copy. Kafka takes exactly one batch from version 3 on; several are taken here, as they are appended together or not at all.
func (r *batchRules) check(records []byte) ([]byte, *kcode.Refusal) {
	if len(records) == 0 {
		return nil, kcode.Refuse(kcode.InvalidRecord, "Produce requests with version %d must have at least one record batch per partition", r.version)
	}
	if r.version < 3 {
		return r.convert(records)
	}
	var out []byte // nil while nothing had to be copied
	for rest := records; len(rest) > 0; {
		if why := checkMagic(rest); why != nil {
			return nil, why
		}
		b, after, err := record.Next(rest)
		if err != nil {
			return nil, kcode.Refuse(kcode.CorruptMessage, "%v", err)
		}
		done, why := r.batch(b)
		if why != nil {
			return nil, why
		}
		if out == nil && &done[0] != &b[0] {
			out = append(make([]byte, 0, len(records)), records[:len(records)-len(rest)]...)
		}
		if out != nil {
			out = append(out, done...)
		}
		rest = after
	}
	if out != nil {
		return out, nil
	}
	return records, nil
}

// checkMagic refuses the old formats where they are not taken any more.
func checkMagic(b []byte) *kcode.Refusal {
	const magicAt = 16
	if len(b) > magicAt && b[magicAt] < 2 {
		return kcode.Refuse(kcode.InvalidRecord,
			"Produce requests with version 3 or later require record batches with magic value 2, not %d", b[magicAt])
	}
	return nil
}

// convert turns a message set of the old formats into a batch.
func (r *batchRules) convert(set []byte) ([]byte, *kcode.Refusal) {
	b, err := record.FromMessageSet(set)
	if err != nil {
		return nil, &kcode.Refusal{Code: recordCode(err), Message: err.Error()}
	}
	return r.batch(b)
}

// batch checks one batch and makes it what the topic stores.
func (r *batchRules) batch(b record.Batch) (record.Batch, *kcode.Refusal) {
	if err := b.Validate(); err != nil {
		return nil, &kcode.Refusal{Code: recordCode(err), Message: err.Error()}
	}
	if err := r.setTime(b); err != nil {
		return nil, &kcode.Refusal{Code: recordCode(err), Message: err.Error()}
	}
	if why := r.checkHead(b); why != nil {
		return nil, why
	}
	if r.settings.Compact {
		if why := checkKeys(b); why != nil {
			return nil, why
		}
	}
	b, why := r.codec(b)
	if why != nil {
		return nil, why
	}
	if why := r.checkSize(b); why != nil {
		return nil, why
	}
	return b, nil
}

// recordCode maps what core/record found to Kafka's code.
func recordCode(err error) int16 {
	if code := errorCode(err); code != kcode.UnknownServerError {
		return code
	}
	return kcode.CorruptMessage
}

// checkHead checks what the head of a batch says: that a client may write it, that it is not too large, and its times.
func (r *batchRules) checkHead(b record.Batch) *kcode.Refusal {
	switch {
	case b.IsControl():
		return kcode.Refuse(kcode.InvalidRecord, "clients may not write control batches")
	case b.Count() <= 0:
		return kcode.Refuse(kcode.InvalidRecord, "a record batch must contain at least one record")
	case b.ProducerID() >= 0 && (b.ProducerEpoch() < 0 || b.BaseSequence() < 0):
		return kcode.Refuse(kcode.InvalidRecord, "a batch of producer %d has epoch %d and sequence %d: neither "+
			"may be negative", b.ProducerID(), b.ProducerEpoch(), b.BaseSequence())
	}
	if why := r.transaction.check(b); why != nil {
		return why
	}
	if why := r.checkSize(b); why != nil {
		return why
	}
	return r.checkTime(b)
}

func (r *batchRules) checkSize(b record.Batch) *kcode.Refusal {
	if int64(len(b)) > r.settings.MaxMessageBytes {
		return kcode.Refuse(kcode.MessageTooLarge, "the record batch has %d bytes, more than the topic's max.message.bytes of %d", len(b), r.settings.MaxMessageBytes)
	}
	return nil
}

// checkTime keeps create times within message.timestamp.before.max.ms and message.timestamp.after.max.ms of now (KIP-937).
func (r *batchRules) checkTime(b record.Batch) *kcode.Refusal {
	if r.settings.LogAppendTime {
		return nil
	}
	if ts := b.MaxTimestamp(); r.settings.TimestampAfterMaxMs >= 0 && ts-r.now > r.settings.TimestampAfterMaxMs {
		return kcode.Refuse(kcode.InvalidTimestamp, "timestamp %d is more than %d ms after the broker's time "+
			"(message.timestamp.after.max.ms)", ts, r.settings.TimestampAfterMaxMs)
	}
	if ts := b.FirstTimestamp(); ts >= 0 && r.now-ts > r.settings.TimestampBeforeMaxMs && r.settings.TimestampBeforeMaxMs >= 0 {
		return kcode.Refuse(kcode.InvalidTimestamp, "timestamp %d is more than %d ms before the broker's time "+
			"(message.timestamp.before.max.ms)", ts, r.settings.TimestampBeforeMaxMs)
	}
	return nil
}

// errorRecordsMax bounds how many refused records an answer names.
const errorRecordsMax = 1000

// checkKeys finds records without a key, which a compacted topic cannot keep.
func checkKeys(b record.Batch) *kcode.Refusal {
	var bad []kcode.Record
	index := int32(0)
	err := b.Each(func(rec record.Record) error {
		if rec.Key == nil && len(bad) < errorRecordsMax {
			bad = append(bad, kcode.Record{Index: index, Message: "Compacted topic cannot accept message without key in topic partition."})
		}
		index++
		return nil
	})
	switch {
	case err != nil:
		return &kcode.Refusal{Code: recordCode(err), Message: err.Error()}
	case len(bad) > 0:
		return &kcode.Refusal{Code: kcode.InvalidRecord, Message: "One or more records have been rejected", Records: bad}
	}
	return nil
}

// codecs are the values of compression.type that name a codec; "producer" is not among them.
var codecs = map[string]record.Codec{
	"uncompressed": record.None, "gzip": record.Gzip, "snappy": record.Snappy, "lz4": record.LZ4, "zstd": record.Zstd,
}

// codec gives a batch the codec that the topic asks for.
func (r *batchRules) codec(b record.Batch) (record.Batch, *kcode.Refusal) {
	want, fixed := codecs[r.settings.CompressionType]
	if !fixed || b.Codec() == want {
		return b, nil
	}
	out, err := record.Recompress(b, want, r.settings.CompressionLevel())
	if err != nil {
		return nil, &kcode.Refusal{Code: recordCode(errors.Join(err, record.ErrInvalid)), Message: err.Error()}
	}
	r.recompressed++
	return out, nil
}

// setTime gives a batch the topic's kind of time. It is done before proposing, as the times lie within the batch's CRC. Where the topic has create times and the
// header cannot be true, it is corrected from the records: Sarama before 1.45.1 says that the max timestamp is -1, and some producers set the bit for log append time.
func (r *batchRules) setTime(b record.Batch) error {
	switch {
	case r.settings.LogAppendTime:
		b.SetLogAppendTime(r.now)
	case b.MaxTimestamp() < b.FirstTimestamp() || b.TimestampType() != record.CreateTime:
		return b.SetCreateTime()
	}
	return nil
}
