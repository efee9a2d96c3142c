package issuer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"time"

	"sluice/core/enrol"
	"sluice/core/revocation"
	"sluice/core/tlsfile"
)

const (
	// messageTimeout allows for a few KB on a slow link.
	messageTimeout = 30 * time.Second
	// decideTimeout includes an election, and the wait for other gateways' requests.
	decideTimeout = 30 * time.Second
)

// Server serves requests to join and to renew on one Kafka listener.
type Server struct {
	Update    func(context.Context, func(*Ledger) error) error // see [Store.Update]
	CA        *tlsfile.Source                                  // the gateway CA
	Listener  *tlsfile.Source                                  // its certificate, and the CAs of its clients
	CAFile    string                                           // of Listener
	Lists     *revocation.Guard
	Lifetime  time.Duration
	RemoteKey string
	Now       func() time.Time
	Brokers   func() []string // the advertised addresses of the listener on all nodes
	// Reported reports whether a gateway of the name has sent status reports.
	Reported func(ctx context.Context, name string) (bool, error)
	// Done is called with each response before it is sent. event describes a change of the ledger, if there was one.
	Done func(r enrol.Response, address, event string)
}

// Offer returns a configuration that negotiates the protocol with clients that ask for it, and is kafka for all others.
func (s *Server) Offer(kafka *tls.Config) *tls.Config {
	c := kafka.Clone()
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if !slices.Contains(hello.SupportedProtos, enrol.Protocol) {
			return kafka.GetConfigForClient(hello)
		}
		roots, err := revocation.Authorities(s.CAFile) // a token has only the digest of the root
		if err != nil {
			return nil, err
		}
		own := *s.Listener.KeyPair()
		for _, root := range roots {
			own.Certificate = append(slices.Clip(own.Certificate), root.Raw)
		}
		return &tls.Config{
			MinVersion: tls.VersionTLS13, NextProtos: []string{enrol.Protocol}, Certificates: []tls.Certificate{own},
			ClientAuth: tls.RequestClientCert, SessionTicketsDisabled: true,
		}, nil
	}
	return c
}

// Serve serves the one request of a connection whose handshake is done.
func (s *Server) Serve(ctx context.Context, conn *tls.Conn) {
	_ = conn.SetReadDeadline(time.Now().Add(messageTimeout)) // it fails only on a closed connection, as Read then does
	request, err := enrol.Read[enrol.Request](conn)
	if err != nil {
		return
	}
	address, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
	response, event := s.respond(ctx, request, conn.ConnectionState().PeerCertificates, address)
	s.Done(response, address, event)
	_ = conn.SetWriteDeadline(time.Now().Add(messageTimeout))
	_ = enrol.Write(conn, response) // the gateway repeats a request whose response it misses
}

func (s *Server) respond(
	ctx context.Context, request enrol.Request, chain []*x509.Certificate, address string,
) (response enrol.Response, event string) {
	ctx, cancel := context.WithTimeout(ctx, decideTimeout)
	defer cancel()
	s.CA.Look()
	first := decision{
		Request: request, lifetime: s.Lifetime, ca: s.CA.KeyPair(), address: address, chain: chain,
		usable: s.usable, listed: s.Lists.Revoked,
		reported: func(name string) (bool, error) { return s.Reported(ctx, name) },
	}
	if request.CSR != nil {
		var err error
		if first.csr, err = parseCSR(request.CSR); err != nil {
			return rejected("%v", err), ""
		}
	}
	var d decision
	if err := s.Update(ctx, func(l *Ledger) (err error) {
		d = first
		d.ledger, d.now = l, s.Now()
		response, err = d.decide()
		return err
	}); err != nil {
		response, d.event = enrol.Response{Outcome: enrol.Unavailable, Reason: err.Error()}, ""
	}
	if response.Outcome == enrol.Current && request.DeviceCSR != nil {
		var err error
		if response.DeviceChain, err = signForDevices(d.ca, chain[0], request.DeviceCSR); err != nil {
			response = enrol.Response{Outcome: enrol.Unavailable, Reason: err.Error()}
		}
	}
	if CheckName(d.Name) == nil {
		response.Name = d.Name
	}
	if request.Secret != "" && response.Outcome == enrol.Current {
		response.Brokers, response.RemoteKey = s.Brokers(), s.RemoteKey
	}
	return response, d.event
}

func (s *Server) usable(chain []*x509.Certificate) error {
	if leaf, ca := s.Lists.OnList(chain); leaf || ca {
		return fmt.Errorf("%w: %s", revocation.ErrRevoked, chain[0].Issuer)
	}
	return s.Listener.VerifyClient(chain)
}
