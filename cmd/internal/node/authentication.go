package node

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/coreconf"
	"sluice/core/acl"
	"sluice/core/auth/principal"
	"sluice/core/broker"
)

const (
	anonymous = acl.Anonymous
	// unnamed is the principal of a certificate without a subject, as in Kafka.
	unnamed = "User:"
)

var clientAuthTypes = map[string]tls.ClientAuthType{
	coreconf.ClientAuthRequired: tls.RequireAndVerifyClientCert, coreconf.ClientAuthRequested: tls.VerifyClientCertIfGiven,
	coreconf.ClientAuthNone: tls.NoClientCert,
}

// authenticates reports whether clients of a listener can have an identity.
func authenticates(l coreconf.Listener) bool {
	return len(l.LoginMechanisms()) > 0 || l.CertificateOfClients() != coreconf.ClientAuthNone
}

// configureTLS sets up the listener's certificate, if it has one, and the mapping of client certificates to principals.
func (n *instance) configureTLS(l *clientListener) (err error) {
	if l.certificate, err = n.openCertificate(l.Name, l.config.TLS); l.certificate == nil {
		return err
	}
	l.TLS = l.certificate.ServerAsking(clientAuthTypes[l.config.CertificateOfClients()])
	rules, err := principal.Parse(l.config.Login.PrincipalRules)
	var warn sync.Once
	l.Identify = func(state tls.ConnectionState) (string, error) {
		who, err := certificatePrincipal(rules, state)
		if who == unnamed {
			warn.Do(func() {
				n.logger.Warn("client certificates without a subject all map to one user and share its permissions",
					"user", unnamed, "listener", l.Name, "see", "docs/operate/certificates.md")
			})
		}
		return who, err
	}
	return err
}

// certificatePrincipal returns the principal of a TLS client.
func certificatePrincipal(rules principal.Rules, state tls.ConnectionState) (string, error) {
	if len(state.PeerCertificates) == 0 {
		return anonymous, nil
	}
	name, err := principal.Name(state.PeerCertificates[0].RawSubject)
	if err != nil {
		return "", err
	}
	user, err := rules.Apply(name)
	if err != nil && name == "" {
		err = fmt.Errorf("the client's certificate has no subject: %w", err)
	}
	return "User:" + user, err
}

// firstUser reads the password of the cluster's first user. Operators may delete the file once the user exists, so only
// a node that has never run requires it.
func (n *instance) firstUser() (broker.FirstUser, error) {
	user := n.config.FirstUser
	conf.LogBOM(n.logger, user.PasswordFile)
	password, err := user.Secret()
	if err == nil {
		return broker.FirstUser{Name: user.Name, Password: password}, nil
	}
	if _, missing := os.Stat(filepath.Join(n.config.Data, "node.json")); missing != nil {
		return broker.FirstUser{}, err
	}
	n.logger.Warn("cannot read the password of the cluster's initial user; ignoring the firstUser setting",
		"error", err)
	return broker.FirstUser{}, nil
}
