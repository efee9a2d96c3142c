package proxy

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"

	"github.com/pires/go-proxyproto"
)

const (
	// lineBytesMax is the specification's limit for version 1.
	lineBytesMax = 107
	// fixedBytes is the part of a version 2 header that ends with the length of the rest.
	fixedBytes = 16
)

var errNoHeader = errors.New("no PROXY protocol header")

// readHeader returns the client, or nil if the connection is the balancer's own, and the bytes that it has read.
func readHeader(r io.Reader) (client net.Addr, read []byte, err error) {
	for need := 1; need > 0; {
		more := make([]byte, need)
		n, err := io.ReadFull(r, more)
		read = append(read, more[:n]...)
		if err != nil {
			return nil, read, err
		}
		need, err = missingBytes(read)
		if err != nil {
			return nil, read, err
		}
	}
	header, err := proxyproto.Read(bufio.NewReaderSize(bytes.NewReader(read), len(read)))
	if err != nil {
		return nil, read, err
	}
	// The gateway trusts loopback clients, and one on the balancer's machine need not be on the gateway's.
	source, ok := header.SourceAddr.(*net.TCPAddr)
	if !ok || header.Command.IsLocal() || source.IP.IsLoopback() {
		return nil, read, nil
	}
	return source, read, nil
}

// missingBytes returns how much can be read without passing the end of a header that begins with read.
func missingBytes(read []byte) (int, error) {
	v1, v2 := proxyproto.SIGV1, proxyproto.SIGV2
	switch {
	case bytes.HasPrefix(read, v1) && (read[len(read)-1] == '\n' || len(read) == lineBytesMax):
		return 0, nil
	case bytes.HasPrefix(read, v2) && len(read) < fixedBytes:
		return fixedBytes - len(read), nil
	case bytes.HasPrefix(read, v2):
		return fixedBytes + int(binary.BigEndian.Uint16(read[fixedBytes-2:])) - len(read), nil
	case bytes.HasPrefix(read, v1), bytes.HasPrefix(v1, read), bytes.HasPrefix(v2, read):
		return 1, nil
	}
	return 0, errNoHeader
}

func explain(err error) string {
	if errors.Is(err, errNoHeader) || errors.Is(err, os.ErrDeadlineExceeded) {
		return "the address is in proxyProtocol.from, but sent no PROXY protocol header: " +
			"enable the protocol on the load balancer, also for health checks"
	}
	return "the PROXY protocol header is invalid or incomplete: " + err.Error()
}
