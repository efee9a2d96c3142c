package conf

import (
	"strings"

	"sluice/core/origin"
)

const DefaultBootstrap = "127.0.0.1:9092"

// IsLoopback reports whether only this machine can reach an address.
func IsLoopback(addr string) bool { return origin.IsLoopback(addr) }

// NotInHosts are characters that lists, quoting and unfilled templates leave in an address.
const NotInHosts = origin.NotInHosts

// TrimAddresses returns a flag's list without the spaces around its commas.
func TrimAddresses(list []string) (out []string) {
	for _, addr := range list {
		out = append(out, strings.TrimSpace(addr))
	}
	return out
}

// CheckAddress accepts host:port with a port from 0 to 65535.
func CheckAddress(field, addr string) error { return origin.CheckAddress(field, addr) }
