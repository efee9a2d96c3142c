//go:build !linux

package vfs

// NewHugeBuffer returns a buffer of n bytes.
func NewHugeBuffer(n int) *HugeBuffer { return &HugeBuffer{Aligned(n)} }
