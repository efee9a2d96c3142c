package device

import (
	"encoding/json"
	"errors"
	"strings"
)

// A claim token of the fleet is a record in the fleet's topic. Gateways cannot update a shared counter, so its Left is
// the total number of uses, and each gateway subtracts the devices that it knows to have enrolled with it.

// claimKeyPrefix begins the keys of claim tokens in the fleet's topic. A device name cannot contain a slash.
const claimKeyPrefix = "claim/"

// bucketFleetClaims is the copy of those records, by digest. It is created on first use.
var bucketFleetClaims = []byte("fleet-claims")

// NewFleetClaim returns a new claim token, and the key and value of its record in the fleet's topic.
func NewFleetClaim(c Claim) (token, key string, value []byte, err error) {
	token = randomText()
	return token, claimKeyPrefix + digestOf([]byte(token)), encode(c), c.validate()
}

// ClaimDigest returns the digest of the token if a key of the fleet's topic is that of a claim token.
func ClaimDigest(key string) (digest string, ok bool) {
	digest, ok = strings.CutPrefix(key, claimKeyPrefix)
	return digest, ok && len(digest) == len(digestOf(nil))
}

// DecodeClaim reads the value of a claim token's record.
func DecodeClaim(value []byte) (c Claim, err error) {
	if json.Unmarshal(value, &c) != nil {
		return c, errors.New("the record's value cannot be decoded as a claim token in JSON")
	}
	return c, c.validate()
}

// ClaimUsed returns the digest of the claim token with which the device enrolled, or "".
func (d *Device) ClaimUsed() string {
	if d.Former != nil {
		return d.Former.Claim
	}
	return d.Claim
}

func (t *storeTx) copyClaims(n News) error {
	known := t.tx.Bucket(bucketFleetClaims)
	for digest := range n.Claims {
		if n.RolledBack && n.Outdated[claimKeyPrefix+digest] && (known == nil || known.Get([]byte(digest)) == nil) {
			n.Claims[digest] = nil // the topic has lost its revocation
		}
	}
	if n.Anew && known != nil {
		if err := t.tx.DeleteBucket(bucketFleetClaims); err != nil {
			return err
		}
	}
	for digest, c := range n.Claims {
		b, err := t.tx.CreateBucketIfNotExists(bucketFleetClaims)
		if err != nil {
			return err
		}
		if c == nil {
			err = b.Delete([]byte(digest))
		} else {
			err = b.Put([]byte(digest), encode(c))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// eachClaim calls fn with the claim tokens of this gateway, and then with those of the fleet.
func (t *storeTx) eachClaim(fn func(digest, value []byte, fleet bool) error) error {
	err := t.tx.Bucket(bucketClaims).ForEach(func(digest, value []byte) error { return fn(digest, value, false) })
	if b := t.tx.Bucket(bucketFleetClaims); b != nil && err == nil {
		err = b.ForEach(func(digest, value []byte) error { return fn(digest, value, true) })
	}
	return err
}

// enrolledWith returns the number of known devices that have enrolled with a claim token.
func (r *Registry) enrolledWith(digest string) (n int) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, list := range r.mu.devices {
		for _, i := range list {
			if i.ClaimUsed() == digest {
				n++
			}
		}
	}
	return n
}
