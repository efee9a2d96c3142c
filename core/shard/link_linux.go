package shard

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// deliveryOf asks the kernel about a connection. Kernels before 4.1 do not count acknowledged bytes.
func deliveryOf(c *net.TCPConn) (d delivery, ok bool) {
	if c == nil {
		return d, false
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return d, false
	}
	_ = raw.Control(func(fd uintptr) { // a closed connection tells nothing
		// In this order an acknowledgement between the two calls makes written too low, and never too high.
		info, infoErr := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		queued, queueErr := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		if ok = infoErr == nil && queueErr == nil && info.Bytes_acked > 0; ok {
			d = delivery{
				acked: info.Bytes_acked, written: info.Bytes_acked + uint64(queued),
				refused: time.Duration(info.Rwnd_limited) * time.Microsecond, roundTrip: time.Duration(info.Min_rtt) * time.Microsecond,
			}
		}
	})
	return d, ok
}
