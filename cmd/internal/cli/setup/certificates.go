package setup

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sluice/cmd/internal/authority"
	"sluice/core/acl"
)

// In this file, base is the name of a certificate and its key in the output directory, without .pem and .key.

func (g *generator) loadOrCreateCA(name string, keyType authority.KeyType) (*authority.Authority, error) {
	base := filepath.Join(authorityDir, name)
	if g.exists(base + ".pem") {
		return authority.Load(g.path(base+".pem"), g.path(base+".key"))
	}
	ca, err := authority.NewWithKey("Sluice "+name, keyType)
	if err != nil {
		return nil, err
	}
	pair, err := ca.Pair()
	g.fail(err)
	g.writePair(base, pair)
	return ca, g.err
}

// issue writes a certificate unless it exists. The nodes derive the principal UNIT/NAME, and its role, from the
// subject.
func (g *generator) issue(base string, ca *authority.Authority, name, unit string, hosts ...string) {
	if g.exists(base + ".pem") {
		return
	}
	subject := pkix.Name{CommonName: name}
	if unit != "" && !g.legacy {
		subject.OrganizationalUnit = []string{unit}
	}
	request := authority.Request{Subject: subject, Validity: g.validity, Hosts: hosts}
	if unit == acl.RoleGateway {
		request.KeyType, request.ForDevices = authority.RSA, true
	}
	pair, err := ca.Issue(request)
	g.fail(err)
	g.writePair(base, pair)
	g.record(base)
}

// record keeps a copy of a certificate, so that it can be revoked after its file was replaced or deleted.
func (g *generator) record(base string) {
	cert, err := ReadCertificate(g.path(base + ".pem"))
	if err != nil {
		g.fail(err)
		return
	}
	copies := writer{dir: g.path(issuedDir), err: g.err} // the command's output does not list the copies
	copies.write(fmt.Sprintf("%s-%X.pem", base, cert.SerialNumber.Bytes()),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}))
	g.fail(copies.err)
	for _, name := range copies.written { // after a run as root, the owner of the CAs still needs them for --revoke
		g.inheritOwner(issuedDir, filepath.Join(issuedDir, filepath.Dir(name)), filepath.Join(issuedDir, name))
	}
}

// writePair writes the certificate last, so that its existence implies that of its key.
func (g *generator) writePair(base string, pair authority.Pair) {
	g.replace(base+".key", pair.Key)
	g.replace(base+".pem", pair.Cert)
}

// certificatesIn returns the bases of the certificates in a directory, except that of the gateway CA.
func (g *generator) certificatesIn(dir string) (bases []string) {
	entries, _ := os.ReadDir(g.path(dir)) // the caller reports a directory without certificates
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), ".key")
		if ok && name != gatewayCA && g.exists(filepath.Join(dir, name+".pem")) {
			bases = append(bases, filepath.Join(dir, name))
		}
	}
	return bases
}

// renewAll reissues the certificates that are not revoked, except those that revokeAll has just reissued.
func (g *generator) renewAll() {
	isRevoked := g.readCRLs()
	for _, dir := range g.subdirs("") {
		if dir == authorityDir || slices.Contains(g.revoke, dir) {
			continue
		}
		for _, base := range g.certificatesIn(dir) {
			if cert, err := ReadCertificate(g.path(base + ".pem")); err == nil && isRevoked(cert) {
				g.notRenewed = append(g.notRenewed, base+".pem")
				continue
			}
			g.reissue(base)
		}
	}
}

// reissue replaces a certificate and its key. The subject is kept, and with it the principal and its permissions.
func (g *generator) reissue(base string) {
	old, err := ReadCertificate(g.path(base + ".pem"))
	if err != nil {
		g.fail(err)
		return
	}
	g.record(base) // earlier releases kept no copy
	ca := g.clientCA
	if filepath.Base(base) == "node" {
		ca = g.nodeCA
	}
	pair, err := ca.Issue(authority.Request{
		Subject: old.Subject, Validity: g.validity, Hosts: hostsIn(old), KeyType: authority.KeyTypeOf(old),
		ForDevices: filepath.Base(base) == acl.RoleGateway,
	})
	g.fail(err)
	g.writePair(base, pair)
	g.record(base)
}

// predatesRoles reports whether the directory has a component whose certificate carries no role.
func (g *generator) predatesRoles() bool {
	files := []string{g.path(bridgeDir, "bridge.pem")}
	for _, dir := range g.subdirs(gatewayPrefix) {
		files = append(files, g.path(dir, "gateway.pem"))
	}
	if nodes := g.subdirs(nodePrefix); len(nodes) > 0 { // the nodes decide, if there are any
		files = []string{g.path(nodes[0], "kafka.pem")}
	}
	return slices.ContainsFunc(files, func(file string) bool {
		cert, err := ReadCertificate(file)
		return err == nil && len(cert.Subject.OrganizationalUnit) == 0
	})
}

// HostsOf returns the host names and IP addresses of a certificate file, the loopback ones last.
func HostsOf(file string) ([]string, error) {
	cert, err := ReadCertificate(file)
	if err != nil {
		return nil, err
	}
	return hostsIn(cert), nil
}

func hostsIn(cert *x509.Certificate) []string {
	hosts := slices.DeleteFunc(slices.Clone(cert.DNSNames), func(name string) bool { return net.ParseIP(name) != nil })
	for _, ip := range cert.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	var remote, local []string
	for _, host := range hosts {
		if slices.Contains(loopback, host) {
			local = append(local, host)
		} else {
			remote = append(remote, host)
		}
	}
	return append(remote, local...)
}

// ReadCertificate returns the first certificate of a PEM file.
func ReadCertificate(file string) (*x509.Certificate, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read certificate: %w", err)
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("read certificate: %s is not a PEM file", file)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("read certificate %s: %w", file, err)
	}
	return cert, nil
}
