package vfs

// WriteBack asks the system to begin writing a part of the file to the disk, so that a later Sync has less to do. It makes nothing durable, and Sync reports
// a write that has failed. Where the system cannot, nothing happens.
func WriteBack(f File, off, n int64) {
	if w, ok := f.(interface{ writeBack(off, n int64) }); ok {
		w.writeBack(off, n)
	}
}

// writeBack is found by WriteBack.
func (f *faultFile) writeBack(off, n int64) { WriteBack(f.File, off, n) }
