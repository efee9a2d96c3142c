package vfs

import "unsafe"

// BlockBytes is the unit of direct writes. It is the largest sector of common disks.
const BlockBytes = 4096

// Direct takes over a file that has just been opened. Writes of whole blocks from [Aligned] memory to the returned file bypass the page cache where the
// file system allows that. They are durable after Sync, as all others. Reads and other writes use the page cache.
func Direct(f File) File {
	if d, ok := f.(interface{ direct() File }); ok {
		return d.direct()
	}
	return f
}

// direct is found by Direct.
func (f *faultFile) direct() File {
	f.File = Direct(f.File)
	return f
}

// Aligned returns n zeros at an address that is a multiple of BlockBytes.
func Aligned(n int) []byte { return alignedPart(make([]byte, n+BlockBytes), n, BlockBytes) }

// alignedPart returns n bytes of b whose address is a multiple of unit, a power of two.
func alignedPart(b []byte, n int, unit uintptr) []byte {
	skip := int(-address(b) % unit)
	return b[skip : skip+n : skip+n]
}

func address(b []byte) uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(b))) }

// HugeBuffer is aligned memory in huge pages, where the system has them. A direct write from it reaches the disk as one request and not as many small parts.
type HugeBuffer struct {
	// Bytes may lie outside the heap. They are valid only while the HugeBuffer is reachable.
	Bytes []byte
}
