package coreconf

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// defaultGatewayValidity lets a gateway be offline for at least 44 days without an approval.
	defaultGatewayValidity = 90 * 24 * time.Hour
	// gatewayValidityMin is above the resolution of a certificate's dates. Such lifetimes are for tests.
	gatewayValidityMin = 5 * time.Second
)

// Enrolment lets gateways join with a token and renew their certificates.
type Enrolment struct {
	// Certificate (PEM) of the gateway CA, with which the node signs the certificates of
	// [gateways that join](../devices/join.md). If empty, the node neither issues nor accepts them.
	Cert string `yaml:"cert"`
	// Private key of the gateway CA (PEM).
	Key string `yaml:"key"`
	// Lifetime of a gateway's certificate. The gateway renews it when half has passed.
	Validity time.Duration `yaml:"validity"`
	// Public key for remote configurations, which `sluice-edge join` writes to `remote.publicKey`.
	RemoteKey string `yaml:"remoteKey"`
}

// ServesGateways reports whether a client certificate alone authenticates on the listener.
func (l Listener) ServesGateways() bool {
	return l.CertificateOfClients() != ClientAuthNone && len(l.LoginMechanisms()) == 0
}

func (c *Core) validateEnrolment() error {
	switch e := c.Enrolment; {
	case (e.Cert == "") != (e.Key == ""), e.Cert == "" && e.RemoteKey != "":
		return errors.New("enrolment: cert and key must both be set")
	case e.Cert == "":
	case e.Validity < gatewayValidityMin:
		return fmt.Errorf("enrolment.validity: %v: must be at least %v", e.Validity, gatewayValidityMin)
	case !slices.ContainsFunc(c.AllListeners(), Listener.ServesGateways):
		return errors.New("enrolment.cert: requires a Kafka listener with client certificates and without SASL: " +
			"set tls.kafka.ca")
	}
	return nil
}
