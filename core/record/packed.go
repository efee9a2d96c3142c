package record

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/klauspost/compress/s2"
)

// Packed is the codec of a gateway's buffer, whose batches often have too few records for Kafka's codecs to gain
// anything. It is not part of Kafka's format: Validate rejects it, so no partition stores it. FORMAT.md has the layout.
const Packed Codec = 7

const (
	// shortValueMax is the longest value of a message that is compressed. Longer ones are copied: they take little more
	// than their own size anyway, and the CPU time would delay acknowledgements.
	shortValueMax = 128
	// packedBytesMax is the largest batch that BuildPacked packs, because that needs memory for two more copies.
	packedBytesMax = 16 << 20
)

// packedNames are the keys and header names that take one byte. The list is part of the format and must not change.
var packedNames = [...]string{
	"sluice.to", "mqtt.client", "mqtt.topic", "mqtt.qos", "gateway.time", "gateway.name", "gateway.user",
	"content-type", "sluice.lane", "mqtt.retain", "ingest.format", "ingest.primary", "ingest.decoded",
	"ingest.measure", "ingest.sparkplug", "ingest.precision", "ingest.error", "gateway.interval", "sluice.gap",
	"sluice.journal", "sluice.journal.optional", "sluice.local", "sluice.publish",
}

// packedWords precede each compressed block, so that a batch of one reading finds matches too: the fields of canonical
// readings and SenML, and common words of topics and payloads. They are part of the format and must not change.
var packedWords = s2.NewDict([]byte("\x00" + // the initial repeat offset
	`application/senml+json application/json text/plain application/cbor spBv1.0/ zigbee2mqtt/ homeassistant/ ` +
	`/telemetry /status/ /state/ /devices/ /sensors/ /humidity/ /pressure/ /temperature/ ` +
	`[{"bn":"urn:dev:","bt":1,"n":"","u":"","v":},{"n":"` +
	`{"device_id":"","deviceId":"","status":"","state":"","battery":,"voltage":,"current":,"power":,"energy":` +
	`,"pressure":,"humidity":,"temperature":,"linkquality":,"latitude":,"longitude":` +
	`{"time":"20","device":"","measure":"","type":"float","zone":"","name":"","quality":"` +
	`{"timestamp":"20Z","value":,"unit":"`))

// How a header's value is stored; the low bits of its tag.
const (
	valueInline = iota
	valueIsKey
	valueIsTime
	valueKindBits = 2
)

// timeDigits is the length of a time in milliseconds from 2001 to 2286.
const timeDigits = 13

// BuildPacked is Build with the codec Packed, unless the batch is very large.
func (b *Builder) BuildPacked(dst []byte) Batch {
	same := *b
	if b.Bytes() <= packedBytesMax {
		same.o.Codec = Packed
	}
	return same.Build(dst)
}

// Unpacked returns a packed batch without a codec, in new memory, and any other batch as it is. Errors wrap ErrInvalid.
func (b Batch) Unpacked() (Batch, error) {
	if b.Codec() != Packed {
		return b, nil
	}
	buf := buffers.get()
	defer buffers.put(buf)
	out, err := unpack(append((*buf)[:0], b[:HeaderBytes]...), b[HeaderBytes:], b.FirstTimestamp())
	if err != nil {
		return nil, err
	}
	*buf = out
	plain := Batch(bytes.Clone(out))
	binary.BigEndian.PutUint16(plain[offAttributes:], uint16(b.Attributes())&^attrCodec)
	plain.seal(int(b.Count()))
	return plain, nil
}

// encode appends records in a codec. firstMs is the first timestamp of their batch.
func encode(dst []byte, c Codec, level int, records []byte, firstMs int64) ([]byte, error) {
	if c == Packed {
		return pack(dst, records, firstMs)
	}
	return compress(dst, c, level, records)
}

// packing is the state of pack and unpack between two records.
type packing struct {
	firstMs, timestampDelta int64
	offsetDelta             int32 // the next, unless records were filtered out
	fields, long            []byte
}

func pack(dst, records []byte, firstMs int64) ([]byte, error) {
	fields, long := buffers.get(), buffers.get()
	defer buffers.put(long)
	defer buffers.put(fields)
	p := packing{firstMs: firstMs, fields: (*fields)[:0], long: (*long)[:0]}
	for d := (decoder{}); len(records) > 0; {
		var err error
		if records, err = d.frame(records); err != nil {
			return nil, err
		}
		if p.add(&d); d.err != nil {
			return nil, d.err
		}
	}
	*fields, *long = p.fields, p.long
	dst = slices.Grow(append(binary.AppendVarint(dst, int64(len(p.long))), p.long...), s2.MaxEncodedLen(len(p.fields)))
	//nolint:staticcheck // the successor of S2 has no dictionaries
	return append(dst, packedWords.Encode(dst[len(dst):cap(dst)], p.fields)...), nil
}

// add packs the record that d has framed.
func (p *packing) add(d *decoder) {
	r := d.raw()
	out := binary.AppendVarint(p.fields, int64(r.OffsetDelta-p.offsetDelta))
	out = binary.AppendVarint(out, r.TimestampDelta-p.timestampDelta)
	p.offsetDelta, p.timestampDelta = r.OffsetDelta+1, r.TimestampDelta
	out = binary.AppendVarint(out, int64(r.Headers.Count))
	if i := nameIndex(r.Key); i >= 0 {
		out = binary.AppendVarint(out, int64(-2-i))
	} else {
		out = appendBytes(out, r.Key)
	}
	if r.Headers.Count > 0 && len(r.Value) > shortValueMax {
		out, p.long = binary.AppendVarint(out, -int64(len(r.Value))), append(p.long, r.Value...)
	} else {
		out = appendBytes(out, r.Value)
	}
	for range r.Headers.Count {
		name, value := d.headerKey(), d.bytes("header value")
		i := nameIndex(name)
		tag := len(out)
		if out = append(out, byte(i+1)<<valueKindBits); i < 0 {
			out = appendBytes(out, name)
		}
		if len(value) > 0 && bytes.Equal(value, r.Key) {
			out[tag] |= valueIsKey
		} else if ms, ok := parseTime(value); ok {
			out[tag] |= valueIsTime
			out = binary.AppendVarint(out, ms-p.firstMs-r.TimestampDelta)
		} else {
			out = appendBytes(out, value)
		}
	}
	d.end()
	p.fields = out
}

func nameIndex(name []byte) int {
	for i := range packedNames {
		if packedNames[i] == string(name) {
			return i
		}
	}
	return -1
}

// parseTime accepts only text that formatting the result restores.
func parseTime(text []byte) (ms int64, ok bool) {
	if len(text) != timeDigits || text[0] == '0' {
		return 0, false
	}
	for _, c := range text {
		if c < '0' || c > '9' {
			return 0, false
		}
		ms = 10*ms + int64(c-'0')
	}
	return ms, true
}

// unpack appends the records in Kafka's format.
func unpack(dst, src []byte, firstMs int64) ([]byte, error) {
	if len(src) == 0 {
		return dst, nil
	}
	d := decoder{body: src}
	p := packing{firstMs: firstMs, long: d.bytes("long values")}
	size, err := s2.DecodedLen(d.body)
	if err == nil && size > RecordsBytesMax {
		return nil, ErrTooLarge
	}
	fields, headers := buffers.get(), buffers.get()
	defer buffers.put(fields)
	defer buffers.put(headers)
	if err == nil {
		d.body, err = packedWords.Decode((*fields)[:cap(*fields)], d.body)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: decompress packed records: %w", ErrInvalid, err)
	}
	*fields = d.body
	for limit := len(dst) + RecordsBytesMax; len(d.body) > 0; {
		r, count := p.front(&d)
		out := (*headers)[:0]
		for i := 0; i < count && len(dst)+len(out) <= limit; i++ {
			out = p.header(out, &d, r)
		}
		if *headers = out; len(dst)+len(r.Key)+len(r.Value)+len(out) > limit {
			return nil, ErrTooLarge
		}
		dst = append(appendFront(dst, r, count, len(out)), out...)
	}
	if len(p.long) > 0 {
		d.fail("unused long values")
	}
	return dst, d.err
}

// front reads a record up to its headers.
func (p *packing) front(d *decoder) (r Record, headers int) {
	r.OffsetDelta = p.offsetDelta + d.varint32("offset delta")
	r.TimestampDelta = p.timestampDelta + d.varint("timestamp delta")
	p.offsetDelta, p.timestampDelta = r.OffsetDelta+1, r.TimestampDelta
	if headers = int(d.varint32("header count")); headers < 0 || headers > len(d.body) {
		d.fail("header count")
		return r, 0
	}
	if n := d.varint("key"); n < -1 && n >= int64(-1-len(packedNames)) {
		r.Key = []byte(packedNames[-2-n])
	} else {
		r.Key = d.take(n, "key")
	}
	if n := d.varint("value"); n < -1 && n >= -int64(len(p.long)) {
		r.Value, p.long = p.long[:-n], p.long[-n:]
	} else {
		r.Value = d.take(n, "value")
	}
	return r, headers
}

// header appends the next header of r in Kafka's format.
func (p *packing) header(dst []byte, d *decoder, r Record) []byte {
	if len(d.body) == 0 || int(d.body[0]>>valueKindBits) > len(packedNames) {
		d.fail("header tag")
		return dst
	}
	name, kind := d.body[0]>>valueKindBits, d.body[0]&(1<<valueKindBits-1)
	if d.body = d.body[1:]; name == 0 {
		dst = appendBytes(dst, d.headerKey())
	} else {
		dst = append(binary.AppendVarint(dst, int64(len(packedNames[name-1]))), packedNames[name-1]...)
	}
	switch kind {
	case valueInline:
		return appendBytes(dst, d.bytes("header value"))
	case valueIsKey:
		return appendBytes(dst, r.Key)
	case valueIsTime:
		var digits [20]byte
		return appendBytes(dst, strconv.AppendInt(digits[:0], p.firstMs+r.TimestampDelta+d.varint("header time"), 10))
	}
	d.fail("header tag")
	return dst
}
