package record

import (
	"encoding/binary"
	"fmt"
)

// Raw is a record whose headers stay encoded. Copying it to another batch is several times faster than copying a
// Record with a few headers.
type Raw struct {
	OffsetDelta    int32
	TimestampDelta int64
	Key, Value     []byte // nil = null
	Headers        RawHeaders
}

// RawHeaders are the headers of a record in their wire format.
type RawHeaders struct {
	Count int
	Bytes []byte // without the count
}

// EachRaw is like Each, but neither decodes nor validates headers. It is meant for batches that a Builder wrote.
func (b Batch) EachRaw(fn func(Raw) error) error {
	return each(b, (*decoder).raw, fn)
}

// EachHeader calls fn with the value of every header that has the given key, and the index of its record. The value is
// valid during the call only. It validates the records like Each, but builds none, and does not allocate.
func (b Batch) EachHeader(key string, fn func(index int32, value []byte)) (err error) {
	if b, err = b.Unpacked(); err != nil {
		return err
	}
	records := []byte(b[HeaderBytes:])
	if b.Codec() != None && len(records) > 0 {
		buf := buffers.get()
		defer buffers.put(buf)
		if records, err = decompress((*buf)[:0], b.Codec(), records); err != nil {
			return err
		}
		*buf = records
	}
	var d decoder
	for i := range b.Count() {
		if records, err = d.frame(records); err != nil {
			return fmt.Errorf("record %d: %w", i, err)
		}
		for range d.raw().Headers.Count {
			if name, value := d.headerKey(), d.bytes("header value"); string(name) == key {
				fn(i, value)
			}
		}
		if d.end(); d.err != nil {
			return fmt.Errorf("record %d: %w", i, d.err)
		}
	}
	if len(records) != 0 {
		return fmt.Errorf("%w: %d unexpected bytes after the last record", ErrInvalid, len(records))
	}
	return nil
}

func (d *decoder) raw() Raw {
	d.attributes()
	r := Raw{TimestampDelta: d.varint("timestamp delta"), OffsetDelta: d.varint32("offset delta")}
	r.Key, r.Value = d.bytes("key"), d.bytes("value")
	r.Headers.Count = d.headerCount()
	r.Headers.Bytes = d.body
	return r
}

// Cut removes the first header if it has the given key, and returns its value.
func (h *RawHeaders) Cut(key string) (value []byte, found bool) {
	d := decoder{body: h.Bytes}
	if h.Count == 0 || string(d.headerKey()) != key {
		return nil, false
	}
	if value = d.bytes("header value"); d.err != nil {
		return nil, false
	}
	h.Count, h.Bytes = h.Count-1, d.body
	return value, true
}

// Decode returns the record with its headers, which alias r. Errors wrap ErrInvalid.
func (r Raw) Decode() (Record, error) {
	d := decoder{body: r.Headers.Bytes}
	headers := d.decodeHeaders(r.Headers.Count)
	d.end()
	return Record{r.OffsetDelta, r.TimestampDelta, r.Key, r.Value, headers}, d.err
}

// Raw returns the record with its headers encoded.
func (r Record) Raw() Raw {
	headers := RawHeaders{len(r.Headers), appendHeaders(nil, r.Headers)}
	return Raw{r.OffsetDelta, r.TimestampDelta, r.Key, r.Value, headers}
}

// AddRaw is like Add for encoded headers.
func (b *Builder) AddRaw(timestampMs int64, key, value []byte, headers RawHeaders) {
	r := b.next(timestampMs, key, value)
	b.records = append(appendFront(b.records, r, headers.Count, len(headers.Bytes)), headers.Bytes...)
}

func appendHeaders(dst []byte, headers []Header) []byte {
	for _, h := range headers {
		dst = binary.AppendVarint(dst, int64(len(h.Key)))
		dst = append(dst, h.Key...)
		dst = appendBytes(dst, h.Value)
	}
	return dst
}
