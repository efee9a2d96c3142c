package broker

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"math/big"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"sluice/core/acl"
	"sluice/core/auth"
	"sluice/core/meta"
	"sluice/core/revocation"
)

func (c *testCluster) tokenOf(user string, request kadm.CreateDelegationToken) kadm.DelegationToken {
	c.t.Helper()
	admin := kadm.NewClient(c.clientOf(0, passwords(user, "x")[0]))
	token, err := admin.CreateDelegationToken(testContext(c.t), request)
	if err != nil {
		c.t.Fatal(err)
	}
	return token
}

func (c *testCluster) tokenClient(id string, hmac []byte) *kgo.Client {
	by := scram.Auth{User: id, Pass: base64.StdEncoding.EncodeToString(hmac), IsToken: true}
	return c.clientOf(0, by.AsSha512Mechanism())
}

func (c *testCluster) hasToken(id string) bool {
	_, ok := c.nodes[0].ctl.Image().Token(id)
	return ok
}

// submit changes the metadata without the broker's handlers, as a node of an earlier release would.
func (c *testCluster) submit(command meta.Command) {
	c.t.Helper()
	if _, err := c.nodes[0].ctl.Submit(testContext(c.t), command); err != nil {
		c.t.Fatal(err)
	}
}

// putOldToken stores a token as the releases before the origin did.
func (c *testCluster) putOldToken(id, owner string, issued time.Time) meta.Token {
	expires := time.Now().Add(tokenLife).UnixMilli()
	token := meta.Token{
		ID: id, Owner: owner, Requester: owner, Issued: issued.UnixMilli(), Expires: expires, ExpiresMax: expires,
		Secret: make([]byte, hmacBytes),
	}
	c.submit(&meta.AlterTokens{Put: []meta.Token{token}})
	return token
}

func TestTokensEndWithThePassword(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := startLogins(t, 1, func(n *testNode) { n.rights.SuperUsers = []string{"User:root"} })
		for _, user := range []string{"root", "alice", "bob", "carol"} {
			setPassword(t, c.admin(), user, "x")
		}
		own := kadm.CreateDelegationToken{}
		alice, bob, carol := c.tokenOf("alice", own), c.tokenOf("bob", own), c.tokenOf("carol", own)
		forBob := c.tokenOf("root", kadm.CreateDelegationToken{Owner: &kadm.Principal{Type: "User", Name: "bob"}})
		c.putOldToken("old", "User:alice", time.Now())

		setPassword(t, c.admin(), "alice", "y")
		setPassword(t, c.admin(), "root", "y")
		for name, id := range map[string]string{"own": alice.TokenID, "old": "old", "requested": forBob.TokenID} {
			if c.hasToken(id) {
				t.Errorf("the %s token outlives the password", name)
			}
		}

		// A node of an earlier release changes a password, and leaves the tokens.
		changed, err := auth.CredentialsOf("carol", "y")
		if err != nil {
			t.Fatal(err)
		}
		c.submit(&meta.AlterCredentials{Put: changed})
		err = c.tokenClient(carol.TokenID, carol.HMAC).Ping(testContext(t))
		if !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("authenticate with the token of a changed password: %v", err)
		}
		c.await("the deletion of carol's token", func() bool { return !c.hasToken(carol.TokenID) })
		if err := c.tokenClient(bob.TokenID, bob.HMAC).Ping(testContext(t)); err != nil {
			t.Errorf("the token of an unchanged password: %v", err)
		}
	})
}

// writeCRL writes a list with one serial number for each date.
func writeCRL(t *testing.T, file string, dates ...time.Time) {
	t.Helper()
	list := &x509.RevocationList{Number: big.NewInt(int64(len(dates))), NextUpdate: time.Now().Add(time.Hour)}
	for i, date := range dates {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
			x509.RevocationListEntry{SerialNumber: big.NewInt(int64(i + 1)), RevocationTime: date})
	}
	issuer := &x509.Certificate{KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}
	der, err := x509.CreateRevocationList(rand.Reader, list, issuer, ed25519.NewKeyFromSeed(make([]byte, 32)))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, der, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestOldTokensEndWithAnyRecentRevocation(t *testing.T) {
	simulated(t, func(t *testing.T) {
		file, lastYear := filepath.Join(t.TempDir(), "revoked.crl"), time.Now().AddDate(-1, 0, 0)
		writeCRL(t, file, lastYear)
		guard, err := revocation.OpenGuard(revocation.GuardOptions{File: file})
		if err != nil {
			t.Fatal(err)
		}
		c := startLogins(t, 1, func(n *testNode) { n.revocations = guard })
		setPassword(t, c.admin(), "alice", "x")
		old := c.putOldToken("old", "User:gateway/depot", time.Now())
		current := c.tokenOf("alice", kadm.CreateDelegationToken{})
		if err := c.tokenClient(old.ID, old.Secret).Ping(testContext(t)); err != nil {
			t.Fatalf("a token from before the upgrade: %v", err)
		}

		writeCRL(t, file, lastYear, time.Now().Add(-time.Hour)) // the list arrives after the thief's request
		if err := guard.Reload(); err != nil {
			t.Fatal(err)
		}
		err = c.tokenClient(old.ID, old.Secret).Ping(testContext(t))
		if !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("authenticate after the revocation: %v", err)
		}
		c.await("the deletion of the old token", func() bool { return !c.hasToken(old.ID) })
		if !c.hasToken(current.TokenID) {
			t.Error("a token that a password requested ended with a certificate")
		}
	})
}

func TestRoleMembersNeedAnACLForTokens(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := startLogins(t, 1, func(n *testNode) {
			n.rights = acl.Rules{
				SuperUsers: []string{acl.Anonymous},
				Roles:      map[string]acl.Role{acl.RoleGateway: {Users: []string{"User:gateway/*"}}},
			}
		})
		setPassword(t, c.admin(), "gateway/depot", "x")
		depot := kadm.NewClient(c.clientOf(0, passwords("gateway/depot", "x")[0]))
		_, err := depot.CreateDelegationToken(testContext(t), kadm.CreateDelegationToken{})
		if !errors.Is(err, kerr.DelegationTokenAuthorizationFailed) {
			t.Errorf("a gateway requests a token: %v", err)
		}
		c.submit(&meta.AlterRights{Add: []meta.Right{{
			ResourceType: int8(kmsg.ACLResourceTypeUser), Name: "User:gateway/depot",
			PatternType: int8(kmsg.ACLResourcePatternTypeLiteral), Principal: "User:gateway/depot", Host: "*",
			Operation: int8(kmsg.ACLOperationCreateTokens), Permission: int8(kmsg.ACLPermissionTypeAllow),
		}}})
		c.tokenOf("gateway/depot", kadm.CreateDelegationToken{})
	})
}

func TestOneUserCannotTakeAllTokens(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := startLogins(t, 1, func(*testNode) {})
		setPassword(t, c.admin(), "greedy", "x")
		setPassword(t, c.admin(), "modest", "x")
		many, later := &meta.AlterTokens{}, time.Now().Add(time.Hour).UnixMilli()
		for i := range requesterTokensMax {
			many.Put = append(many.Put, meta.Token{
				ID: strconv.Itoa(i), Owner: "User:greedy", Requester: "User:greedy", Expires: later, ExpiresMax: later,
			})
		}
		c.submit(many)
		greedy := kadm.NewClient(c.clientOf(0, passwords("greedy", "x")[0]))
		_, err := greedy.CreateDelegationToken(testContext(t), kadm.CreateDelegationToken{})
		if !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("one token more than the limit: %v", err)
		}
		c.tokenOf("modest", kadm.CreateDelegationToken{})
	})
}
