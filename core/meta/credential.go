package meta

import (
	"iter"
	"strings"

	"sluice/core/scram"

	"sluice/core/kafka/kcode"
)

// credentialsMax is how many SCRAM credentials a cluster has at most: every node holds them in memory, with some 200 bytes each.
// Limit: SCRAM credentials in a cluster.
const credentialsMax = 100_000

// Mechanisms of SCRAM, as Kafka numbers them.
const (
	ScramSHA256 = scram.SHA256
	ScramSHA512 = scram.SHA512
)

// Credential is what a server knows of a user's password for one mechanism of SCRAM (RFC 5802). It does not have the password.
type Credential scram.Credential

func (c Credential) key() string { return credentialKey(c.User, c.Mechanism) }

func credentialKey(user string, mechanism int8) string {
	return user + "\x00" + string(rune(mechanism))
}

// AlterCredentials stores and deletes credentials of users, each for itself: one of its errors for each change, first those of Delete.
type AlterCredentials struct {
	Delete []CredentialName `cbor:"1,keyasint,omitempty"`
	Put    []Credential     `cbor:"2,keyasint,omitempty"`
}

// CredentialName names one credential.
type CredentialName struct {
	User      string `cbor:"1,keyasint"`
	Mechanism int8   `cbor:"2,keyasint"`
}

func (c *AlterCredentials) apply(t *transition) Result {
	var r Result
	for _, n := range c.Delete {
		if _, ok := t.credentials.get(credentialKey(n.User, n.Mechanism)); !ok {
			r.Errors = append(r.Errors, kcode.Refuse(kcode.ResourceNotFound, "Attempt to delete a user credential that does not exist"))
			continue
		}
		t.credentials = t.credentials.drop(credentialKey(n.User, n.Mechanism))
		r.Errors = append(r.Errors, nil)
	}
	for _, put := range c.Put {
		_, known := t.credentials.get(put.key())
		if !known && t.credentials.len() >= credentialsMax {
			r.Errors = append(r.Errors, kcode.Refuse(kcode.PolicyViolation,
				"The cluster has %d SCRAM credentials, which is the limit.", credentialsMax))
			continue
		}
		t.credentials = t.credentials.put(put.key(), put)
		r.Errors = append(r.Errors, nil)
	}
	return r
}

// Credential returns a user's credential for a mechanism.
func (i *Image) Credential(user string, mechanism int8) (Credential, bool) {
	return i.credentials.get(credentialKey(user, mechanism))
}

// Credentials walks the credentials by user.
func (i *Image) Credentials() iter.Seq[Credential] { return i.CredentialsFrom("") }

// CredentialsFrom walks the credentials of all users whose names are not below user, by user.
func (i *Image) CredentialsFrom(user string) iter.Seq[Credential] {
	return i.credentialsFrom(max(user, "\x01"), "") // the login secret comes first
}

// SameLogins tells whether the passwords and delegation tokens are those of another image.
func (i *Image) SameLogins(other *Image) bool {
	return i.credentials.root == other.credentials.root && i.tokens.root == other.tokens.root
}

// NewLoginSecret returns the credential that holds the cluster's login secret. No user has an empty name.
func NewLoginSecret(random []byte) Credential { return Credential{Salt: random} }

// LoginSecret returns bytes that all nodes know and no client. What clients are told about users that do not exist is derived from it, so that it is the same
// on each node. Nil where there never was a user.
func (i *Image) LoginSecret() []byte {
	secret, _ := i.Credential("", 0)
	return secret.Salt
}

// CredentialsOf walks the credentials of one user.
func (i *Image) CredentialsOf(user string) iter.Seq[Credential] {
	return i.credentialsFrom(user+"\x00", user+"\x00")
}

func (i *Image) credentialsFrom(start, prefix string) iter.Seq[Credential] {
	return func(yield func(Credential) bool) {
		for key, c := range i.credentials.from(start) {
			if !strings.HasPrefix(key, prefix) || !yield(c) {
				return
			}
		}
	}
}
