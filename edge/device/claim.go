package device

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"sluice/core/smallsort"
)

// Errors of Enrol and Renew.
var (
	// ErrClaim is returned when a claim token is unknown, has ended, or has been used as often as it may.
	ErrClaim = errors.New("the claim token is invalid")
	// ErrTaken is returned when another device has the name.
	ErrTaken = errors.New("the device name is already in use")
	// ErrRequest is returned when the request for a certificate cannot be used.
	ErrRequest = errors.New("the certificate signing request is invalid")
)

// Claim lets new devices enrol. The store has only the digest of its token.
type Claim struct {
	Names   string `json:"names,omitempty"` // pattern of the names that they may take, as pump-*; "": any
	Left    int    `json:"left"`            // devices that may still enrol
	UntilMs int64  `json:"until_ms"`        // since 1970
	Rights         // of the devices
	Limits  Limits `json:"limits,omitzero"`
}

func (c *Claim) validate() error {
	if _, err := path.Match(c.Names, ""); err != nil {
		return fmt.Errorf("names: %q: %w", c.Names, err)
	}
	return errors.Join(c.Rights.Validate(), c.Limits.Validate())
}

func digestOf(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// NewClaim keeps a claim and returns its token. Claims that have ended go.
func (s Store) NewClaim(c Claim) (token string, err error) {
	if err := c.validate(); err != nil {
		return "", err
	}
	token = randomText()
	return token, s.update(func(t *storeTx) error {
		claims := t.tx.Bucket(bucketClaims)
		var ended [][]byte
		if err := claims.ForEach(func(key, value []byte) error {
			var old Claim
			if json.Unmarshal(value, &old) != nil || old.UntilMs < time.Now().UnixMilli() {
				ended = append(ended, bytes.Clone(key))
			}
			return nil
		}); err != nil {
			return err
		}
		for _, key := range ended {
			if err := claims.Delete(key); err != nil {
				return err
			}
		}
		return claims.Put([]byte(digestOf([]byte(token))), encode(c))
	})
}

// request is a checked PKCS #10 request.
type request struct {
	*x509.CertificateRequest
	key string // digest of the public key
}

func parseRequest(text []byte) (r request, err error) {
	if block, _ := pem.Decode(text); block != nil {
		text = block.Bytes
	}
	if r.CertificateRequest, err = x509.ParseCertificateRequest(text); err == nil {
		err = checkKey(r.PublicKey)
	}
	if err == nil {
		err = r.CheckSignature()
	}
	if err == nil {
		err = CheckName(r.Subject.CommonName)
	}
	if err != nil {
		return r, fmt.Errorf("%w: %w", ErrRequest, err)
	}
	r.key = digestOf(r.RawSubjectPublicKeyInfo)
	return r, nil
}

// Enrol makes a new device of who shows a claim token, and returns its certificate with that of the authority, in PEM form. The device's name is the common name in its request. A device that has not got the answer
// may ask again with the same key, and that does not count twice. With a fleet all gateways get to know the device.
func (r *Registry) Enrol(token string, requested []byte) (chain []byte, name string, err error) {
	digest := digestOf([]byte(token))
	if !r.claimed(digest) { // anybody may ask: it must cost little
		return nil, "", refuse(ErrClaim, "it is unknown")
	}
	asked, err := parseRequest(requested)
	if err != nil {
		return nil, "", err
	}
	name = asked.Subject.CommonName
	if i := r.find(name); i != nil && i.source == fromFile {
		return nil, name, refuse(ErrTaken, fmt.Sprintf("%q", name))
	}
	err = r.change(func(t *storeTx) error {
		claim, ofFleet, err := t.claim(digest, name, r.now())
		switch {
		case err != nil:
			return err
		case ofFleet && r.Config.Topic == "": // the gateway would not learn of its revocation
			return refuse(ErrClaim, "it is a fleet token (shared by all gateways), "+
				"which requires the setting devices.topic on this gateway")
		case ofFleet:
			claim.Left -= r.enrolledWith(digest)
		}
		from, d, err := t.find(name)
		if err != nil {
			return err
		}
		again := d != nil && d.Claim == digest && d.Key == asked.key
		switch {
		case d != nil && d.Revoked:
			return refuse(ErrRevoked, fmt.Sprintf("%q", name))
		case d != nil && !again:
			return refuse(ErrTaken, fmt.Sprintf("%q", name))
		case !again && claim.Left < 1:
			return refuse(ErrClaim, "it has no uses left")
		case !again:
			d = &stored{Device: Device{Name: name, Rights: claim.Rights, Limits: claim.Limits, Claim: digest, Key: asked.key}}
			d.Instance = newInstance()
			if from = fromStore; r.Config.Topic != "" {
				from = fromFleet
			}
			if claim.Left--; !ofFleet {
				if err := t.tx.Bucket(bucketClaims).Put([]byte(digest), encode(claim)); err != nil {
					return err
				}
			}
		}
		chain, err = r.issue(t, from, d.Device, asked)
		return err
	})
	if err == nil && r.share != nil {
		err = r.share()
	}
	return chain, name, err
}

// claimed says whether there is a claim with that digest. The file is only looked at when it has changed.
func (r *Registry) claimed(digest string) bool {
	known := func() bool {
		r.mu.RLock()
		defer r.mu.RUnlock()
		return r.mu.claims[digest]
	}
	if known() {
		return true
	}
	r.look()
	return known()
}

// Claimed is a claim of a list. Its id is the beginning of its token's digest, and tells nobody the token.
type Claimed struct {
	ID    string    `json:"id"`
	Until time.Time `json:"until"`
	Claim
}

// claimIDDigits are enough to tell claims apart.
const claimIDDigits = 8

// Listed returns the claim with the id that belongs to the digest of its token.
func (c Claim) Listed(digest string) Claimed {
	return Claimed{ID: digest[:min(len(digest), claimIDDigits)], Until: time.UnixMilli(c.UntilMs).UTC(), Claim: c}
}

// Claims returns the claims that have not ended, those that end first before the others.
func (s Store) Claims() ([]Claimed, error) {
	list := []Claimed{}
	err := s.view(func(t *storeTx) error {
		if err := t.check(); err != nil {
			return err
		}
		return t.tx.Bucket(bucketClaims).ForEach(func(key, value []byte) error {
			var c Claim
			if err := json.Unmarshal(value, &c); err != nil {
				return fmt.Errorf("read claim: %w", err)
			}
			if one := c.Listed(string(key)); one.Until.After(time.Now()) && one.Left > 0 {
				list = append(list, one)
			}
			return nil
		})
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	smallsort.Func(list, func(a, b Claimed) int { return a.Until.Compare(b.Until) })
	return list, err
}

// EndClaims ends claims, by their ids. Devices that have enrolled stay.
func (s Store) EndClaims(ids []string) error {
	return s.each(ids, func(t *storeTx, id string) error {
		claims := t.tx.Bucket(bucketClaims)
		key, _ := claims.Cursor().Seek([]byte(id))
		if len(id) < claimIDDigits || !bytes.HasPrefix(key, []byte(id)) {
			return fmt.Errorf("no claim token has the id %q; if the token is shared by all gateways, add --fleet", id)
		}
		return claims.Delete(key)
	})
}

// claim returns the claim of a token that may still be used for the name.
func (t *storeTx) claim(digest, name string, now time.Time) (c Claim, ofFleet bool, err error) {
	value := t.tx.Bucket(bucketClaims).Get([]byte(digest))
	if b := t.tx.Bucket(bucketFleetClaims); value == nil && b != nil {
		value, ofFleet = b.Get([]byte(digest)), true
	}
	if value == nil {
		return c, false, refuse(ErrClaim, "it is unknown")
	}
	if err := json.Unmarshal(value, &c); err != nil {
		return c, false, fmt.Errorf("read claim: %w", err)
	}
	if c.UntilMs < now.UnixMilli() {
		return c, false, refuse(ErrClaim, "it has expired")
	}
	if ok, err := path.Match(c.Names, name); c.Names != "" && (!ok || err != nil) {
		return c, false, refuse(ErrClaim, fmt.Sprintf("the token allows only device names that match %s, not %q",
			c.Names, name))
	}
	return c, ofFleet, nil
}

// issue gives a device its certificate, and keeps it.
func (r *Registry) issue(t *storeTx, from source, d Device, asked request) (chain []byte, err error) {
	now := r.now()
	if chain, err = (Issuer{t, now, r.Config.CertificateLifetime}).Issue(&d, asked.PublicKey); err != nil {
		return nil, err
	}
	d.ChangedMs = now.UnixMilli()
	return chain, t.keep(from, stored{Device: d})
}

// Renew issues another certificate to a device. Its current one stays valid until it has used a newer one.
func (r *Registry) Renew(l *Login, requested []byte) (chain []byte, err error) {
	asked, err := parseRequest(requested)
	if err != nil {
		return nil, err
	}
	if asked.Subject.CommonName != l.Name || l.source == fromFile {
		return nil, refuse(ErrTaken, fmt.Sprintf("the device %q requests a certificate for %q; a device can renew "+
			"only its own certificate, and only if the device is not defined in the users file",
			l.Name, asked.Subject.CommonName))
	}
	err = r.change(func(t *storeTx) error {
		from, d, err := t.find(l.Name)
		if err != nil {
			return err
		}
		if d == nil || d.Revoked {
			return refuse(ErrRevoked, fmt.Sprintf("%q", l.Name))
		}
		if l.certificate != nil {
			d.retireBefore(l.certificate.id)
		}
		chain, err = r.issue(t, from, d.Device, asked)
		return err
	})
	if err == nil && r.share != nil {
		err = r.share()
	}
	return chain, err
}

// change changes the store, and has the change in force when it returns.
func (r *Registry) change(fn func(*storeTx) error) error {
	r.changing.Lock() // here they wait in turn; for the file they would ask again and again
	defer r.changing.Unlock()
	if err := r.Store.update(fn); err != nil {
		return err
	}
	r.refreshing.Lock()
	defer r.refreshing.Unlock()
	r.refreshLocked()
	return nil
}
