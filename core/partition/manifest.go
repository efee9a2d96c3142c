package partition

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"sluice/core/meta"
)

// A manifest is the body of a checkpoint: it names records and holds none.
//
//	offset  size  field
//	0       8     "SLUICEPM"
//	8       ...   frames: a header, then one per partition, ordered by key
//
// and each frame, integers big-endian:
//
//	0       4     n, bytes of the body
//	4       4     CRC32C of the body
//	8       n     body, CBOR
//
// FORMAT.md lists the bodies.
const (
	manifestMagic   = "SLUICEPM"
	manifestVersion = 6 // an earlier one is written unless a partition needs this one: see FORMAT.md

	frameHeaderBytes = 8
	// frameBytesMax refuses lengths that no partition's section has. What grows
	// without another bound are the aborted transactions within the retention
	// time of a topic: this is room for 40 million.
	frameBytesMax = 1 << 30
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// manifestHeader is the body of the first frame.
type manifestHeader struct {
	_          struct{} `cbor:",toarray"`
	Version    uint16
	Shard      meta.ShardID
	Origin     []byte // of the data directory that it was taken in: see Dirs
	Partitions int64
	Deleted    []savedKey // the oldest first

	moves     []savedMove // of version 2
	compacted bool        // some section has 11 elements: version 3
	arrivals  bool        // some section has 12 elements: version 4
	// some section has 13 elements: version 5
	coordinators bool
	tiered       bool // some section has 14 elements: version 6
}

type manifestWriter struct{ w *bufio.Writer }

func newManifestWriter(w io.Writer) manifestWriter {
	return manifestWriter{w: bufio.NewWriterSize(w, 64<<10)}
}

func (m manifestWriter) header(h manifestHeader) error {
	body := h.encode()
	if _, err := m.w.WriteString(manifestMagic); err != nil {
		return fmt.Errorf("write manifest: %w", err)
	}
	return m.frame(body)
}

func (m manifestWriter) frame(body []byte) error {
	if len(body) > frameBytesMax { // the checkpoint before is better than one that nobody can read
		return fmt.Errorf("write the shard's checkpoint: a partition's state has %d bytes, and the limit is %d",
			len(body), frameBytesMax)
	}
	var head [frameHeaderBytes]byte
	binary.BigEndian.PutUint32(head[:], uint32(len(body)))
	binary.BigEndian.PutUint32(head[4:], crc32.Checksum(body, castagnoli))
	_, err := m.w.Write(head[:])
	if err == nil {
		_, err = m.w.Write(body)
	}
	if err != nil {
		return fmt.Errorf("write manifest: %w", err)
	}
	return nil
}

func (m manifestWriter) flush() error {
	if err := m.w.Flush(); err != nil {
		return fmt.Errorf("write manifest: %w", err)
	}
	return nil
}

// readManifest reads and checks all of a manifest before anything is adopted.
func readManifest(r io.Reader, shard meta.ShardID) (manifestHeader, []*section, error) {
	br := bufio.NewReaderSize(r, 64<<10)
	h, err := readManifestHeader(br)
	if err != nil {
		return h, nil, err
	}
	if h.Shard != shard {
		return h, nil, fmt.Errorf("%w: the checkpoint belongs to shard %d, not shard %d", ErrCorruptManifest, h.Shard, shard)
	}
	var sections []*section
	for i := int64(0); i < h.Partitions; i++ {
		body, err := readFrame(br)
		if err != nil {
			return h, nil, fmt.Errorf("read the shard's checkpoint (%d of %d partitions read so far): %w",
				i, h.Partitions, err)
		}
		sec, err := decodeSection(body)
		if err != nil {
			return h, nil, err
		}
		sections = append(sections, sec)
	}
	loadMoves(sections, h.moves)
	return h, sections, nil
}

func readManifestHeader(r io.Reader) (h manifestHeader, err error) {
	magic := make([]byte, len(manifestMagic))
	if _, err := io.ReadFull(r, magic); err != nil {
		return h, cutShort(err)
	}
	if string(magic) != manifestMagic {
		return h, fmt.Errorf("%w: the shard's checkpoint begins with the invalid magic number %q", ErrCorruptManifest, magic)
	}
	body, err := readFrame(r)
	if err != nil {
		return h, err
	}
	if err := h.decode(body); err != nil {
		return h, fmt.Errorf("%w: decode header: %w", ErrCorruptManifest, err)
	}
	if h.Version > manifestVersion {
		return h, fmt.Errorf("the checkpoint manifest has format version %d: %w", h.Version, ErrVersion)
	}
	return h, nil
}

func readFrame(r io.Reader) ([]byte, error) {
	var head [frameHeaderBytes]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, cutShort(err)
	}
	n := int64(binary.BigEndian.Uint32(head[:]))
	if n > frameBytesMax {
		return nil, fmt.Errorf("%w: a frame of %d bytes in the checkpoint manifest exceeds the maximum frame size",
			ErrCorruptManifest, n)
	}
	body, err := readExactly(r, n)
	if err != nil {
		return nil, cutShort(err)
	}
	if crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(head[4:]) {
		return nil, fmt.Errorf("%w: checksum mismatch in a frame of %d bytes in the checkpoint manifest",
			ErrCorruptManifest, n)
	}
	return body, nil
}

// readExactly reads n bytes and trusts n only as far as bytes come.
func readExactly(r io.Reader, n int64) ([]byte, error) {
	const step = 1 << 20
	body := make([]byte, 0, min(n, step))
	for int64(len(body)) < n {
		have := len(body)
		body = append(body, make([]byte, min(n-int64(have), step))...)
		if _, err := io.ReadFull(r, body[have:]); err != nil {
			return nil, err
		}
	}
	return body, nil
}

func cutShort(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: truncated", ErrCorruptManifest)
	}
	return fmt.Errorf("read manifest: %w", err)
}
