package record

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"
)

// A batch that is copied with encoded headers equals the original, whether or not its records are decoded on the way.
func TestRawCopy(t *testing.T) {
	field := rapid.OneOf(rapid.Just([]byte(nil)), rapid.SliceOfN(rapid.Byte(), 0, 200))
	header := rapid.Custom(func(t *rapid.T) Header {
		return Header{rapid.SampledFrom([]string{"", "to", "topic"}).Draw(t, "key"), field.Draw(t, "value")}
	})
	rapid.Check(t, func(t *rapid.T) {
		original, copied := NewBuilder(BuilderOptions{}), NewBuilder(BuilderOptions{})
		want, shortened := NewBuilder(BuilderOptions{}), NewBuilder(BuilderOptions{})
		for range rapid.IntRange(1, 5).Draw(t, "records") {
			at, key, value := rapid.Int64Range(-1, 1<<42).Draw(t, "time"), field.Draw(t, "key"), field.Draw(t, "value")
			headers := rapid.SliceOfN(header, 0, 4).Draw(t, "headers")
			original.Add(at, key, value, headers)
			if len(headers) > 0 && headers[0].Key == "to" {
				value, headers = headers[0].Value, headers[1:]
			}
			want.Add(at, key, value, headers)
		}
		b := original.Build(nil)
		err := b.EachRaw(func(r Raw) error {
			at := b.FirstTimestamp() + r.TimestampDelta
			decoded, err := r.Decode()
			copied.AddRaw(at, r.Key, r.Value, decoded.Raw().Headers)
			if value, found := r.Headers.Cut("to"); found {
				r.Value = value
			}
			shortened.AddRaw(at, r.Key, r.Value, r.Headers)
			return err
		})
		if err != nil || !bytes.Equal(copied.Build(nil), b) || !bytes.Equal(shortened.Build(nil), want.Build(nil)) {
			t.Fatalf("the copies differ from %x; %v", b, err)
		}
	})
}
