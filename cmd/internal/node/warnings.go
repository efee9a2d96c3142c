package node

import (
	"fmt"
	"slices"

	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/coreconf"
	"sluice/core/acl"
	"sluice/core/tlsfile"
)

// SecurityWarnings returns the weaknesses of a configuration, each in the form "problem: fix".
func SecurityWarnings(c *coreconf.Core) (out []string) {
	warn := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	for _, err := range c.ACL.Lint() {
		warn("%v", err)
	}
	if _, ok := c.ACL.Roles[acl.RoleGateway]; ok && !c.ACL.VerifyGatewayNames {
		warn("any gateway can write readings, presence, command states and health reports in another's name: " +
			"check that each gateway's name matches its user (gateway/NAME), then set acl.verifyGatewayNames " +
			"to true on every node and restart the nodes one at a time")
	}
	for _, l := range c.AllListeners() {
		if l.Open() && !conf.IsLoopback(l.Listen) {
			warn("listener %s at %s accepts unauthenticated clients: require SASL or client certificates", l.Name, l.Listen)
		}
		if l.Protocol() == "SASL_PLAINTEXT" && !conf.IsLoopback(l.Listen) {
			warn("listener %s at %s is not encrypted: give it a TLS certificate", l.Name, l.Listen)
		}
		if c.TLS.Node.CA != "" && l.CertificateOfClients() != coreconf.ClientAuthNone &&
			tlsfile.Shared(c.TLS.Node.CA, l.TLS.CA) {
			warn("client certificates of listener %s are also valid on the node port, so a client can act as a node: "+
				"use a separate CA for tls.node", l.Name)
		}
	}
	if c.TLS.Node.Cert == "" && !conf.IsLoopback(c.Node) {
		warn("anyone who can reach %s can act as a node: set tls.node", c.Node)
	}
	if c.TLS.NodeOptional {
		warn("nodes without a certificate are accepted: remove tls.nodeOptional once all nodes have tls.node")
	}
	out = append(out, schemaRegistryWarnings(c)...)
	if c.HTTP == "" {
		return out
	}
	if c.TLS.HTTP.CA == "" && !slices.ContainsFunc(c.AllListeners(), acceptsWithoutCertificate) {
		warn("nobody can authenticate on the HTTP port, because all Kafka listeners require a client certificate: " +
			"set tls.http, with the clients' CA")
	}
	if conf.IsLoopback(c.HTTP) {
		return out
	}
	if !alwaysNeedsLogin(c) && (c.ACL.AllowEveryone || slices.Contains(c.ACL.SuperUsers, anonymous)) {
		warn("anyone who can reach the HTTP port %s can see and change the cluster while it has no users: "+
			"add a user, or set tls.http.ca", c.HTTP)
	}
	if c.TLS.HTTP.Cert == "" {
		warn("the HTTP port %s is not encrypted, which exposes passwords and tokens: set tls.http", c.HTTP)
	}
	return out
}

func acceptsWithoutCertificate(l coreconf.Listener) bool {
	return l.CertificateOfClients() != coreconf.ClientAuthRequired
}
