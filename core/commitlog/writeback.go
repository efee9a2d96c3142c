package commitlog

import "sluice/core/vfs"

const (
	// writeBackBytes of a segment go to the disk together, a few milliseconds of its time. Left to the next sync, the segments of a busy node would take the
	// disk away from the Raft logs for seconds.
	writeBackBytes = 2 << 20
	// uncacheBytes before the newest part are dropped from the page cache. The kernel keeps pages that it is still writing, so each is asked for several times.
	uncacheBytes = 8 * writeBackBytes
)

// writeBack is called when a segment has grown from one size to another. It hands each completed part to the disk. A follower's log that nobody reads also
// gives up the cached pages of earlier parts, so that the node's memory serves the partitions that it leads.
func (l *Log) writeBack(s *segment, file vfs.File, from, to int64) {
	from, to = from-from%writeBackBytes, to-to%writeBackBytes
	if from == to {
		return
	}
	vfs.WriteBack(file, from, to-from)
	if from > 0 && l.follows != nil && l.follows() && l.releaseUnread(s, from) {
		start := max(from-uncacheBytes, 0)
		vfs.Uncache(file, start, from-start)
	}
}

// releaseUnread tells whether the log has had no reader since the last call. Bytes before end may come from the disk then, so reads check them again.
func (l *Log) releaseUnread(s *segment, end int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.read {
		l.mu.read = false
		return false
	}
	s.own = max(s.own, end)
	return true
}
