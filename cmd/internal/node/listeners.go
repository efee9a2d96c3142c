package node

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"sluice/cmd/internal/coreconf"
	"sluice/core/kafka"
	"sluice/core/meta"
	"sluice/core/tlsfile"
)

// clientListener is an open listener for Kafka clients.
type clientListener struct {
	kafka.Listener
	config      coreconf.Listener
	certificate *tlsfile.Source // nil without TLS
	advertised  string          // host:port
	port        *clientPort
}

func (n *instance) openListeners() (err error) {
	for _, config := range n.config.AllListeners() {
		l := clientListener{config: config, advertised: config.Advertise, Listener: kafka.Listener{
			Name: config.Name, Mechanisms: config.LoginMechanisms(), Revocations: n.revocations.guard,
		}}
		if err := n.configureTLS(&l); err != nil {
			return err
		}
		n.offerEnrolment(&l)
		if l.Listener.Listener, err = n.machine.listen(config.Listen); err != nil {
			return fmt.Errorf("listen for Kafka clients (%s): %w", l.Name, err)
		}
		l.port = &clientPort{l.Listener.Listener, l.Addr()}
		l.Listener.Listener = l.port
		if l.advertised == "" {
			var cert *x509.Certificate
			if l.certificate != nil {
				cert = l.certificate.Certificate()
			}
			l.advertised = advertisedAddress(nameOrIP(config.Listen, l.Addr().String(), cert), n.config.Join)
		}
		n.listeners = append(n.listeners, l)
	}
	return nil
}

// nameOrIP chooses between the configured host of a listener and the IP address that it is bound to. The IP address is
// preferred, because clients need not resolve it, unless the certificate is valid only for the name.
func nameOrIP(listen, bound string, cert *x509.Certificate) string {
	name, _, _ := net.SplitHostPort(listen) // validated with the configuration
	ip, port, _ := net.SplitHostPort(bound)
	if cert != nil && cert.VerifyHostname(name) == nil && cert.VerifyHostname(ip) != nil {
		return net.JoinHostPort(name, port)
	}
	return bound
}

// registration returns the addresses under which clients and other nodes find this node.
func (n *instance) registration() meta.Node {
	var clients []meta.Listener
	for _, l := range n.listeners {
		host, text, _ := net.SplitHostPort(l.advertised) // validated with the configuration, or from a socket
		port, _ := strconv.ParseUint(text, 10, 16)
		clients = append(clients, meta.Listener{Name: l.Name, Host: host, Port: int32(port)})
	}
	c := &n.config
	self := meta.Node{
		ID: meta.NodeID(c.ID), Rack: c.Rack, KafkaHost: clients[0].Host, KafkaPort: clients[0].Port, HTTPAddr: c.HTTP,
	}
	if len(clients) > 1 {
		self.Listeners = clients
	}
	advertised := cmp.Or(c.AdvertiseNode, c.Node)
	host, port, _ := net.SplitHostPort(advertised)
	switch ip, err := netip.ParseAddr(host); {
	case host == "" || err == nil && ip.IsUnspecified():
		self.Addr = advertisedAddress(advertised, c.Join)
	case err != nil && (host != "localhost" || c.AdvertiseNode != ""): // localhost is a different machine on each node
		self.Name = advertised
		if c.AdvertiseNode != "" {
			self.Addr = net.JoinHostPort(resolve(host, c.Join), port)
		}
	case c.AdvertiseNode != "":
		self.Addr = advertised
	}
	return self
}

// lookupTimeout limits how long the start waits for DNS.
const lookupTimeout = 2 * time.Second

// resolve returns an IP address of host, or this machine's if the name does not resolve.
func resolve(host string, join []string) string {
	if ip, err := net.ResolveIPAddr("ip", host); err == nil {
		return ip.String()
	}
	return outboundIP(join)
}

// advertisedAddress replaces the wildcard in a listen address by the address of the interface that faces other nodes.
func advertisedAddress(listen string, join []string) string {
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return listen
	}
	if ip, err := netip.ParseAddr(host); host == "" || err == nil && ip.IsUnspecified() {
		host = outboundIP(join)
	}
	return net.JoinHostPort(host, port)
}

// defaultRoute is an unassigned address (RFC 5737), which is therefore reached by the default route.
const defaultRoute = "192.0.2.1:9"

// outboundIP returns this machine's address on the route to the other nodes, or else on the default route.
func outboundIP(join []string) string {
	d := net.Dialer{Timeout: lookupTimeout}
	for _, to := range append(slices.Clone(join), defaultRoute) {
		if c, err := d.Dial("udp", to); err == nil { // selects a route and sends nothing
			_ = c.Close()
			return c.LocalAddr().(*net.UDPAddr).IP.String()
		}
	}
	addrs, _ := net.InterfaceAddrs()
	for _, a := range addrs {
		if ip, ok := a.(*net.IPNet); ok && ip.IP.IsGlobalUnicast() {
			return ip.IP.String()
		}
	}
	return "127.0.0.1"
}
