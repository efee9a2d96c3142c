package vfs

import "golang.org/x/sys/unix"

// writeBack is sync_file_range(2). It must not use the flags that wait: they would take the report of a failed write away from the next Sync.
func (f osFile) writeBack(off, n int64) {
	conn, err := f.SyscallConn()
	if err != nil {
		return
	}
	_ = conn.Control(func(fd uintptr) { _ = unix.SyncFileRange(int(fd), off, n, unix.SYNC_FILE_RANGE_WRITE) })
}
