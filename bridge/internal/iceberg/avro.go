package iceberg

import (
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"sluice/core/serde"
	"sluice/core/serde/avro"
)

const (
	avroMagic = "Obj\x01"
	syncBytes = 16
	// blockRecords keeps a block far below the limits of package avro.
	blockRecords = 256
	// blockBytesMax limits a decompressed block. It allows 256 KiB for the bounds and properties of each file.
	blockBytesMax = blockRecords << 18
)

var errContainer = errors.New("it is not a valid Avro file")

// recordsOf returns the schema of an array of records. Without its count and its end, an array is a block of a file.
func recordsOf(record string) func() serde.Schema {
	return sync.OnceValue(func() serde.Schema {
		s, err := avro.Parse(`{"type":"array","items":`+record+`}`, nil)
		if err != nil {
			panic("BUG: " + err.Error())
		}
		return s
	})
}

func appendBytes(out, data []byte) []byte {
	return append(binary.AppendVarint(out, int64(len(data))), data...)
}

// deflaters saves the megabyte that each compressor allocates.
var deflaters = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.BestSpeed)
	return w
}}

// encodeContainer returns an Avro object container file. The JSON form of a record must match the schema.
func encodeContainer[T any](schema serde.Schema, header map[string]string, records []T) ([]byte, error) {
	header["avro.codec"] = "deflate"
	out := binary.AppendVarint([]byte(avroMagic), int64(len(header)))
	for _, key := range slices.Sorted(maps.Keys(header)) {
		out = appendBytes(appendBytes(out, []byte(key)), []byte(header[key]))
	}
	marker := sha256.Sum256(out)
	out = append(append(out, 0), marker[:syncBytes]...)
	deflater := deflaters.Get().(*flate.Writer)
	defer deflaters.Put(deflater)
	for block := range slices.Chunk(records, blockRecords) {
		array, err := schema.Encode("", mustJSON(block))
		if err != nil {
			return nil, err
		}
		if len(array) > blockBytesMax {
			return nil, fmt.Errorf("the bounds and properties of %d files exceed %d bytes", len(block), blockBytesMax)
		}
		_, countBytes := binary.Varint(array)
		var packed bytes.Buffer
		deflater.Reset(&packed)
		_, err = deflater.Write(array[countBytes : len(array)-1])
		if err = errors.Join(err, deflater.Close()); err != nil {
			return nil, err
		}
		out = append(appendBytes(append(out, array[:countBytes]...), packed.Bytes()), marker[:syncBytes]...)
	}
	return out, nil
}

// cursor reads the framing of a container file. After an error it returns zeros.
type cursor struct {
	rest   []byte
	failed bool
}

func (c *cursor) long() int64 {
	v, n := binary.Varint(c.rest)
	if c.failed = c.failed || n <= 0 || v < 0; c.failed {
		return 0
	}
	c.rest = c.rest[n:]
	return v
}

func (c *cursor) take(n int64) (taken []byte) {
	if c.failed = c.failed || n > int64(len(c.rest)); !c.failed {
		taken, c.rest = c.rest[:n], c.rest[n:]
	}
	return taken
}

// decodeContainer reads a file of encodeContainer. It also returns the size of the records in Avro's encoding.
func decodeContainer[T any](schema serde.Schema, data []byte) (records []T, size int, err error) {
	rest, ok := bytes.CutPrefix(data, []byte(avroMagic))
	c := cursor{rest, !ok}
	for n := c.long(); n > 0 && !c.failed; n-- {
		c.take(c.long())
		c.take(c.long())
	}
	c.long()
	marker := c.take(syncBytes)
	for len(c.rest) > 0 && !c.failed {
		array := binary.AppendVarint(nil, c.long())
		raw, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(c.take(c.long()))), blockBytesMax))
		if err != nil || !bytes.Equal(c.take(syncBytes), marker) {
			return nil, 0, errContainer
		}
		value, err := schema.Decode(append(append(array, raw...), 0))
		var block []T
		if err != nil || json.Unmarshal(serde.AppendJSON(nil, value.Data), &block) != nil {
			return nil, 0, errContainer
		}
		records, size = append(records, block...), size+len(raw)
	}
	if c.failed {
		return nil, 0, errContainer
	}
	return records, size, nil
}
