// Package issuer admits gateways to a cluster: it keeps the ledger of join tokens and gateways, decides on requests to
// join and to renew, and signs the certificates. core/enrol/DESIGN.md has the design.
package issuer

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/enrol"
	"sluice/core/systopic"
)

const (
	// nameMax is the limit of a certificate's common name (RFC 5280).
	// Limit: Characters in the name of a gateway that joins with a token.
	nameMax = 64
	// requestsMax keeps the copies of one image from growing a record. The oldest request makes room.
	// Limit: Requests for approval that are kept for one gateway name.
	requestsMax = 8
	// requestLasts is how long a request or its approval is kept for a gateway that does not ask again.
	// Limit: Time for which a gateway's request for approval is kept.
	requestLasts = 7 * 24 * time.Hour
)

// Token is the record of a join token.
type Token struct {
	ID      string    `json:"id"`
	Digest  string    `json:"digest,omitempty"` // of the secret
	Names   string    `json:"names"`            // a name, or a prefix followed by *
	Hosts   []string  `json:"hosts,omitempty"`  // for the certificates, with {name} for the gateway's name
	Uses    int       `json:"uses"`
	Used    int       `json:"used"`
	Expires time.Time `json:"expires"`
	Revoked bool      `json:"revoked,omitempty"`

	Features enrol.Features `json:"features,omitzero"`
}

// Gateway is the record of a name.
type Gateway struct {
	Name    string    `json:"name"`
	Token   string    `json:"token,omitempty"`   // the id of the one that it joined with
	Hosts   []string  `json:"hosts,omitempty"`   // in its certificates
	Machine string    `json:"machine,omitempty"` // the host that holds the name; "" until the gateway has run
	Expires time.Time `json:"expires,omitzero"`
	Revoked bool      `json:"revoked,omitempty"`

	// Digests of the certificate in use, and of the last one that was issued and its key.
	Current string `json:"current,omitempty"`
	Next    string `json:"next,omitempty"`
	NextKey string `json:"next_key,omitempty"`

	// Stamps of certificates. Those below Floor are superseded, except that GraceFloor applies until GraceUntil. Those
	// below RevokedBelow belong to a revoked holder.
	Latest       int64     `json:"latest,omitempty"`
	Floor        int64     `json:"floor,omitempty"`
	GraceFloor   int64     `json:"grace_floor,omitempty"`
	GraceUntil   time.Time `json:"grace_until,omitzero"`
	RevokedBelow int64     `json:"revoked_below,omitempty"`

	Requests []Request `json:"requests,omitempty"`
}

// Request is a host's claim to a name, which needs approval.
type Request struct {
	Code     string    `json:"code"` // derived from the key and the host
	Reason   string    `json:"reason"`
	Address  string    `json:"address"`
	Time     time.Time `json:"time"`
	Approved bool      `json:"approved,omitempty"`
}

// The reasons of requests.
const (
	reasonExpired    = "expired"    // the holder's certificate has expired
	reasonOtherHost  = "other host" // the disk was moved or copied
	reasonSuperseded = "superseded" // another copy has renewed, or the disk is an old image
	reasonNameInUse  = "name in use"
)

// Pending returns the requests that have not lapsed.
func (g *Gateway) Pending(now time.Time) []Request {
	return slices.DeleteFunc(slices.Clone(g.Requests), func(r Request) bool { return now.Sub(r.Time) > requestLasts })
}

const deniedRevoked = "the gateway is revoked"

// denies returns why nodes reject a certificate of this name, or "".
func (g *Gateway) denies(c *x509.Certificate, now time.Time) string {
	switch stamp := stampOf(c); {
	case g.Revoked || stamp < g.RevokedBelow:
		return deniedRevoked
	case stamp < g.Floor && (stamp < g.GraceFloor || now.After(g.GraceUntil)):
		return "the gateway has a newer certificate"
	}
	return ""
}

// entry is a value of the topic. Exactly one field is set.
type entry struct {
	Token   Token   `json:"token,omitzero"`
	Gateway Gateway `json:"gateway,omitzero"`
}

func decodeEntry(r *kgo.Record) (e entry, err error) {
	err = json.Unmarshal(r.Value, &e)
	return e, err
}

func tokenKey(id string) string { return "token/" + id }

// gatewayKey is the same for names that Kafka does not distinguish in topics, or that differ only in case.
func gatewayKey(name string) string {
	return "gateway/" + strings.ReplaceAll(strings.ToLower(name), ".", "_")
}

// entries is the content of the topic.
type entries interface {
	Get(key string) (entry, bool)
	All() iter.Seq2[string, entry]
}

// Ledger is the state that a decision reads, and the changes that it makes. It does not read its own changes.
type Ledger struct {
	entries entries
	changes map[string]*entry // nil deletes
}

func newLedger(e entries) *Ledger { return &Ledger{e, map[string]*entry{}} }

func (l *Ledger) token(id string) (Token, bool) {
	e, ok := l.entries.Get(tokenKey(id))
	return e.Token, ok
}

func (l *Ledger) gateway(name string) (Gateway, bool) {
	e, ok := l.entries.Get(gatewayKey(name))
	return e.Gateway, ok
}

func (l *Ledger) putToken(t Token)     { l.changes[tokenKey(t.ID)] = &entry{Token: t} }
func (l *Ledger) putGateway(g Gateway) { l.changes[gatewayKey(g.Name)] = &entry{Gateway: g} }

// records returns the changes.
func (l *Ledger) records() ([]*kgo.Record, error) {
	var records []*kgo.Record
	for key, e := range l.changes {
		r := &kgo.Record{Topic: systopic.Enrolment, Key: []byte(key)}
		if e != nil {
			var err error
			if r.Value, err = json.Marshal(e); err != nil {
				return nil, fmt.Errorf("encode %s: %w", key, err)
			}
		}
		records = append(records, r)
	}
	return records, nil
}

func digest(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:16])
}

// TokenID returns the public id of a token's secret.
func TokenID(secret string) string { return digest([]byte(secret))[:12] }

var (
	validName     = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$`)
	reservedNames = regexp.MustCompile(`^(?i:admin|anonymous)$`)
)

// CheckName returns an error for a name that a gateway's certificate must not have.
func CheckName(name string) error {
	switch {
	case len(name) > nameMax || !validName.MatchString(name):
		return fmt.Errorf("invalid gateway name %.80q: use at most %d letters, digits, '.', '_' and '-', "+
			"with a letter or digit at both ends", name, nameMax)
	case reservedNames.MatchString(name):
		return errors.New("the gateway name " + name + " is reserved: choose another")
	}
	return nil
}
