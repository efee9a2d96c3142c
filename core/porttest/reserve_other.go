//go:build !linux

package porttest

import "net"

// reserve only finds a free port, because other systems do not let a server share it with a bound socket.
func reserve() (port int, release func(), err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, nil, err
	}
	return l.Addr().(*net.TCPAddr).Port, func() {}, l.Close()
}
