package doctor

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"path/filepath"
	"time"

	"sluice/core/vfs"
)

// Machine is what runs here, or shall run, as its configuration has it.
type Machine struct {
	FS           vfs.FS
	Data         string // the data directory
	WriteTo      string // the directory whose disk is measured; "" for the data directory
	ReserveBytes int64  // of the disk that stay free; 0 for what a core node chooses by the size of the disk
	Files        uint64 // how many files it needs to have open
	Listen       []Address
	Certificates []Certificate
	// Answers says whether it answers here. What it holds may belong to another user, whose processes cannot be looked into.
	Answers func(context.Context) bool
	// Dial connects to the cluster through a proxy; nil for direct connections.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// Standby is the setting of the only address on which the standby of a replicated gateway listens.
	Standby string

	// UnknownCertificates is set if TLS is in use, but no configuration file names the server certificates.
	UnknownCertificates bool
}

// Address is one that is listened on, with the setting that names it.
type Address struct{ Setting, Addr string }

// Begun tells whether the data directory has anything in it, as far as this user may know.
func (m *Machine) Begun() bool {
	names, err := m.FS.List(m.Data)
	return len(names) > 0 || err != nil && !isMissing(err)
}

// existing returns dir, or the nearest directory above it that is there.
func existing(fsys vfs.FS, dir string) string {
	for {
		if _, err := fsys.Stat(dir); err == nil || !isMissing(err) || filepath.Dir(dir) == dir {
			return dir
		}
		dir = filepath.Dir(dir)
	}
}

// lookupTimeout bounds the search for a name.
const lookupTimeout = 2 * time.Second

// Here tells whether a host, a name or an IP address, is this machine. Names that are not known are elsewhere.
func Here(ctx context.Context, host string) bool {
	ip, err := netip.ParseAddr(host)
	if err != nil {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil || len(found) == 0 {
			return false
		}
		ip = found[0]
	}
	ip = ip.Unmap().WithZone("")
	if ip.IsLoopback() || ip.IsUnspecified() {
		return true
	}
	own, _ := net.InterfaceAddrs()
	for _, a := range own {
		if n, ok := a.(*net.IPNet); ok {
			if o, ok := netip.AddrFromSlice(n.IP); ok && o.Unmap() == ip {
				return true
			}
		}
	}
	return false
}

// loopback tells a host that is another machine for everybody.
func loopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.Unmap().IsLoopback()
}

// Dialled turns an address to listen on into one to connect to on the same machine.
func Dialled(listen string) string {
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return listen
	}
	switch ip, err := netip.ParseAddr(host); {
	case host == "":
		host = "localhost"
	case err == nil && ip == netip.IPv6Unspecified():
		host = "::1"
	case err == nil && ip.IsUnspecified():
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}

func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }
