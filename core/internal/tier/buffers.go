package tier

import "sync"

// blockBuffers are reused, because clearing and collecting a new one for each block costs as much as its download.
var blockBuffers = sync.Pool{New: func() any { return new([blockBytes]byte) }}

// bufferBytes returns the memory that newBuffer uses for a length.
func bufferBytes(length int64) int64 {
	if length > blockBytes*3/4 {
		return max(length, blockBytes)
	}
	return length
}

// newBuffer returns a buffer with any contents.
func newBuffer(length int64) []byte {
	if bufferBytes(length) == blockBytes {
		return blockBuffers.Get().(*[blockBytes]byte)[:length]
	}
	return make([]byte, length)
}

// recycle offers a buffer for reuse. Nothing may refer to it any more.
func recycle(data []byte) {
	if cap(data) == blockBytes {
		blockBuffers.Put((*[blockBytes]byte)(data[:blockBytes]))
	}
}
