package uplink

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"testing"

	"sluice/core/record"
	"sluice/core/vfs"
)

// twelve gives every topic twelve partitions.
type twelve struct{}

func (twelve) partitionCount(string) int32 { return 12 }
func (twelve) onlyDeadLetters(string) bool { return false }
func (twelve) whyNot(string) string        { return "" }
func (twelve) isAside(target) bool         { return false }

// BenchmarkRound plans and builds a round of JSON readings from 1,000 devices.
func BenchmarkRound(b *testing.B) {
	const readings = 4000
	r := rand.New(rand.NewPCG(1, 2))
	builder := record.NewBuilder(record.BuilderOptions{})
	for i := range int64(readings) {
		device := fmt.Appendf(nil, "city/zone-%d/meter-%d", r.IntN(10), r.IntN(100))
		value := fmt.Appendf(nil, `{"ts":%d,"temperature":%.1f,"humidity":%d}`, 1.7e12+i, 30*r.Float64(), r.IntN(100))
		builder.Add(i, device, value, []record.Header{
			{Key: HeaderTo, Value: []byte("mqtt")}, {Key: "mqtt.client", Value: device[5:]},
			{Key: "mqtt.topic", Value: device}, {Key: "mqtt.qos", Value: []byte("1")},
			{Key: "sluice.time", Value: fmt.Append(nil, 1.7e12+i)},
			{Key: "sluice.gateway", Value: []byte("depot/816c501b")},
		})
	}
	s := span{to: readings, batches: []record.Batch{builder.Build(nil)}}
	for _, codec := range []record.Codec{record.None, record.Gzip, record.Zstd} {
		b.Run(codec.String(), func(b *testing.B) {
			b.ReportAllocs()
			size := 0
			for b.Loop() {
				p, err := plan(s, 1, DefaultDeadLetter, twelve{}, batchBytesMax)
				if err != nil {
					b.Fatal(err)
				}
				batches, err := build(s, &p, codec)
				if err != nil {
					b.Fatal(err)
				}
				for _, made := range batches {
					size += len(made.wire)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*readings), "ns/reading")
			b.ReportMetric(float64(size)/float64(b.N*readings), "bytes/reading")
		})
	}
}

// Journals of earlier releases hold checksums of open rounds, so the function must not change.
func TestChecksumIsStable(t *testing.T) {
	r := record.Record{Value: []byte("21.5"), Headers: []record.Header{{Key: "a", Value: []byte("b")}, {Key: "null"}}}
	want := crc32.Checksum([]byte("\xd0\x0f"+"\x01"+"\x0821.5"+"\x02a\x02b"+"\x08null\x01"), castagnoli)
	if got, _ := checksum(0, nil, 1000, r.Raw()); got != want {
		t.Errorf("got %x, want %x", got, want)
	}
}

// A round's memory is bounded by the size of its records, not by the space that they take in the buffer.
func TestReadSpanCountsUnpackedBytes(t *testing.T) {
	b := newBuffer(t, vfs.NewMem())
	builder := record.NewBuilder(record.BuilderOptions{})
	builder.Add(0, make([]byte, 10_000), nil, []record.Header{{Key: HeaderTo, Value: []byte("t")}})
	for range 10 {
		if _, err := b.log.Append(builder.BuildPacked(nil), 0); err != nil {
			t.Fatal(err)
		}
	}
	s, err := readSpan(b.log, 2, 10, 25_000)
	if err != nil || s.to != 5 || s.averageBytes() != builder.Bytes() {
		t.Errorf("read up to offset %d, %d bytes each, error %v", s.to, s.averageBytes(), err)
	}
}
