// Package origin detects HTTP requests that another site's page has made a browser send: cross-site requests and DNS
// rebinding. It also checks the addresses in settings. It does not authenticate anyone.
package origin

import (
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// IsSame reports whether a request comes from a page of the server itself, or from a program, which sends no origin.
// The arguments are its headers Origin, Sec-Fetch-Site and Host.
func IsSame(origin, site, host string) bool {
	if origin == "" || site == "same-origin" {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && u.Host != "" && strings.EqualFold(u.Host, host)
}

// privateSuffixes end the names that public DNS does not resolve.
var privateSuffixes = []string{".localhost", ".local", ".internal", ".home.arpa", ".test", ".svc"}

// IsOwnHost reports whether a Host header is an IP address, a private name, or one of the server's own names. The owner
// of any other name could make it resolve to this machine, and a browser would then treat the owner's pages as ours.
func IsOwnHost(host string, own func() []string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
	_, err := netip.ParseAddr(host)
	return err == nil || !strings.Contains(host, ".") ||
		slices.ContainsFunc(privateSuffixes, func(suffix string) bool { return strings.HasSuffix(host, suffix) }) ||
		slices.ContainsFunc(own(), func(name string) bool { return strings.EqualFold(name, host) })
}
