package meta

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

// ParseHostLimits reads max.connections.per.ip.overrides: address:number pairs. The address of an IPv6 host may stand in brackets.
// The result has the addresses as package net writes them.
func ParseHostLimits(v string) (map[string]int, error) {
	out := make(map[string]int)
	for _, e := range SplitList(v) {
		at := strings.LastIndexByte(e, ':')
		if at < 0 {
			return nil, fmt.Errorf("%s is not an IP address followed by a connection limit, such as 10.0.0.7:20", e)
		}
		addr, err := netip.ParseAddr(strings.Trim(e[:at], "[]"))
		if err != nil {
			return nil, fmt.Errorf("%s is not an IP address", e[:at])
		}
		n, err := strconv.ParseInt(e[at+1:], 10, 32)
		if err != nil || n < 0 {
			return nil, fmt.Errorf("%s is not a valid number of connections", e[at+1:])
		}
		out[addr.Unmap().String()] = int(n)
	}
	return out, nil
}

func hostLimits(v string) string {
	if _, err := ParseHostLimits(v); err != nil {
		return err.Error()
	}
	return ""
}
