// Package enrol defines the messages with which a gateway joins a cluster and renews its certificate, and the join
// token. It decides nothing and stores nothing: DESIGN.md describes both ends, and FORMAT.md the formats.
package enrol

import (
	"encoding/json"
	"fmt"
	"io"
	"time"
)

// Protocol is the ALPN protocol that selects this exchange on a Kafka listener.
const Protocol = "sluice-enrol/1"

// messageBytesMax is several times a chain of RSA-4096 certificates with the addresses of a large cluster.
const messageBytesMax = 32 << 10

// Request is what a gateway sends. It presents its certificate, if it has one, in the TLS handshake.
type Request struct {
	// Secret is that of a join token. Without it, the request is for a renewal.
	Secret string `json:"secret,omitempty"`
	// Name is the name to join with. If it is empty, the token's only name applies, or else HostName.
	Name     string `json:"name,omitempty"`
	HostName string `json:"host_name,omitempty"`
	// Machine distinguishes a running gateway from copies of its disk. A renewal requires it.
	Machine string `json:"machine,omitempty"`
	// CSR is the signing request (PKCS #10) of the next key. Only its key is used.
	CSR []byte `json:"csr,omitempty"`
	// DeviceCSR is the signing request of the key that devices see, which stays the same at a renewal.
	DeviceCSR []byte `json:"device_csr,omitempty"`
}

// Outcome is a node's decision.
type Outcome string

// The outcomes.
const (
	Current     Outcome = "current"     // the presented certificate needs no renewal yet
	NeedKey     Outcome = "need-key"    // repeat the request with a CSR
	Issued      Outcome = "issued"      // repeat the request with the new certificate
	Pending     Outcome = "pending"     // an administrator must approve the request
	Rejected    Outcome = "rejected"    // other nodes would decide the same
	Unavailable Outcome = "unavailable" // try another node, or again later
)

// Response is what a node returns.
type Response struct {
	Outcome Outcome `json:"outcome"`
	Reason  string  `json:"reason,omitempty"` // for Pending, Rejected and Unavailable
	Name    string  `json:"name,omitempty"`
	// Chain has the issued certificate and its CA.
	Chain [][]byte `json:"chain,omitempty"`
	// DeviceChain comes with Current. It has a server certificate for DeviceCSR, and its CA. The certificate has
	// the hosts and dates of the presented one, whose serial number is in its subject.
	DeviceChain [][]byte `json:"device_chain,omitempty"`
	// RenewIn is the time until a current certificate is due, by the node's clock.
	RenewIn time.Duration `json:"renew_in_ns,omitempty"`
	// Brokers and RemoteKey are settings for a gateway that joins.
	Brokers   []string `json:"brokers,omitempty"`
	RemoteKey string   `json:"remote_key,omitempty"`
	Features  Features `json:"features,omitzero"` // of its token
}

// Features are what a join token enables on its gateways.
type Features struct {
	Commands bool `json:"commands,omitempty"`
	// The public keys that verify updates. They imply Commands.
	FirmwareKeys []string `json:"firmware_keys,omitempty"`
	ProgramKeys  []string `json:"program_keys,omitempty"`
	// Host is where devices reach the gateway, to download firmware. Only a response has it.
	Host string `json:"host,omitempty"`
}

// Write sends a message.
func Write[M Request | Response](w io.Writer, message M) error {
	return json.NewEncoder(w).Encode(message)
}

// Read receives a message.
func Read[M Request | Response](r io.Reader) (message M, err error) {
	if err := json.NewDecoder(io.LimitReader(r, messageBytesMax)).Decode(&message); err != nil {
		return message, fmt.Errorf("read an enrolment message: %w", err)
	}
	return message, nil
}
