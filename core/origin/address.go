package origin

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// IsLoopback reports whether only this machine can reach an address.
func IsLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil || host == "localhost" {
		return err == nil
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}

// NotInHosts are characters that lists, quoting and unfilled templates leave in an address.
const NotInHosts = " \t\r\n,;\"'${}()<>/*"

// CheckAddress accepts host:port with a port from 0 to 65535.
func CheckAddress(field, addr string) error {
	host, port, err := net.SplitHostPort(addr)
	switch {
	case strings.Contains(addr, "://"):
		return fmt.Errorf("%s: %q: must be host:port, without a protocol", field, addr)
	case err != nil && strings.Count(addr, ":") > 1 && !strings.Contains(addr, ","):
		return fmt.Errorf("%s: %q: must be host:port, with brackets around an IPv6 address: [::1]:9092", field, addr)
	case err != nil:
		return fmt.Errorf("%s: %q: must be host:port", field, addr)
	case strings.ContainsAny(host, NotInHosts):
		return fmt.Errorf("%s: %q: the host must be a name or an IP address", field, addr)
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return fmt.Errorf("%s: %q: the port must be a number up to 65535", field, addr)
	}
	return nil
}
