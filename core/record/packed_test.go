package record

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"testing"

	"github.com/klauspost/compress/s2"
	"pgregory.net/rapid"
)

// gatewayRecords has every kind of key, value and header that packing distinguishes.
func gatewayRecords() *Builder {
	const ms = 1790000000000
	b, key := NewBuilder(BuilderOptions{}), []byte("plant/7/temperature/in")
	b.Add(ms, key, []byte(`{"timestamp":"2026-09-21T14:13:20Z","value":21.5,"unit":"Cel"}`), []Header{
		{"sluice.to", []byte("mqtt")}, {"mqtt.topic", key}, {"gateway.time", []byte("1790000000003")},
	})
	b.Add(ms-5, nil, bytes.Repeat([]byte("x"), shortValueMax+1), []Header{{"own", nil}, {"", []byte{}}})
	b.Add(ms+1, []byte("sluice.journal"), nil, nil)
	return b
}

// Buffers hold packed batches for weeks and across upgrades, so neither the layout nor the tables may change.
func TestPackedFormatIsStable(t *testing.T) {
	stored, err := hex.DecodeString("762c0000062c706c616e742f372f1db90c2f696e7c3e3f003832362d30392d32315431343a31333a" +
		"325000b832312e352c22756e6974223a2243656c227d04086d7174740d160600090401810200066f776e01000000000c002901")
	if err != nil {
		t.Fatal(err)
	}
	want := gatewayRecords().Build(nil)
	long := append(binary.AppendVarint(nil, shortValueMax+1), bytes.Repeat([]byte("x"), shortValueMax+1)...)
	got, err := unpack(nil, append(long, stored...), want.FirstTimestamp())
	if err != nil || !bytes.Equal(got, want[HeaderBytes:]) {
		t.Errorf("got %q, error %v, want %q", got, err, want[HeaderBytes:])
	}
	if sum := crc32.ChecksumIEEE(fmt.Append(packedWords.Bytes(), packedNames)); sum != 0xd4dc4234 {
		t.Errorf("the names or words have changed: their checksum is %#x", sum)
	}
}

func TestPackingLosesNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		field := rapid.OneOf(
			rapid.SampledFrom([][]byte{nil, {}, []byte("a/b"), []byte("0790000000000"), []byte("+790000000000")}),
			rapid.Map(rapid.SampledFrom(packedNames[:]), func(s string) []byte { return []byte(s) }),
			rapid.Map(rapid.Int64Range(9e11, 11e12), func(ms int64) []byte { return strconv.AppendInt(nil, ms, 10) }),
			rapid.Map(rapid.IntRange(0, 70_000), func(n int) []byte { return bytes.Repeat([]byte{byte(n)}, n) }),
			rapid.SliceOfN(rapid.Byte(), 0, shortValueMax+2),
		)
		b := NewBuilder(BuilderOptions{})
		keeps := rapid.SliceOfN(rapid.Bool(), 1, 8).Draw(t, "keeps")
		for range keeps {
			var headers []Header
			for range rapid.IntRange(0, 3).Draw(t, "headers") {
				headers = append(headers, Header{string(field.Draw(t, "name")), field.Draw(t, "header")})
			}
			b.Add(rapid.Int64().Draw(t, "time"), field.Draw(t, "key"), field.Draw(t, "value"), headers)
		}
		plain, packed := b.Build(nil), b.BuildPacked(nil)
		same := func(packed, plain Batch) {
			got, err := packed.Unpacked()
			if err = errors.Join(err, packed.CheckCRC()); err != nil || packed.Codec() != Packed || !bytes.Equal(got, plain) {
				t.Fatalf("got %q, error %v, want %q", got, err, plain)
			}
		}
		same(packed, plain)

		keep := func(r Record) bool { return keeps[r.OffsetDelta] }
		want, wantErr := plain.Filter(nil, NoHorizon, keep)
		got, err := packed.Filter(nil, NoHorizon, keep)
		if err = errors.Join(err, wantErr); err != nil || got.Kept != want.Kept {
			t.Fatalf("kept %d records, error %v, want %d", got.Kept, err, want.Kept)
		}
		if got.Kept > 0 {
			same(got.Batch, want.Batch)
		}
	})
}

func TestPackedIsNotAKafkaCodec(t *testing.T) {
	packed := gatewayRecords().BuildPacked(nil)
	_, recompress := Recompress(gatewayRecords().Build(nil), Packed, DefaultLevel)
	_, decompress := Decompress(Packed, packed[HeaderBytes:], RecordsBytesMax)
	for i, err := range []error{packed.Validate(), recompress, decompress} {
		if !errors.Is(err, ErrCodec) {
			t.Errorf("error %d is %v", i, err)
		}
	}
}

func TestVeryLargeBatchStaysUnpacked(t *testing.T) {
	b := NewBuilder(BuilderOptions{})
	b.Add(0, nil, make([]byte, packedBytesMax), nil)
	if got := b.BuildPacked(nil).Codec(); got != None {
		t.Errorf("the codec is %v", got)
	}
}

// FuzzUnpack mutates the fields before their compression, which the mutations of FuzzBatch rarely get through.
func FuzzUnpack(f *testing.F) {
	d := decoder{body: gatewayRecords().BuildPacked(nil)[HeaderBytes:]}
	long := d.bytes("long values")
	fields, err := packedWords.Decode(nil, d.body)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(long, fields)
	f.Fuzz(func(t *testing.T, long, fields []byte) {
		//nolint:staticcheck // the format uses S2
		records, err := unpack(nil, append(appendBytes(nil, long), s2.Encode(nil, fields)...), 0)
		if err != nil {
			if !errors.Is(err, ErrInvalid) {
				t.Fatalf("error of no kind: %v", err)
			}
			return
		}
		again, err := pack(nil, records, 0)
		if err == nil {
			again, err = unpack(nil, again, 0)
		}
		if err != nil || !bytes.Equal(again, records) {
			t.Fatalf("got %q, error %v, want %q", again, err, records)
		}
	})
}
