package broker

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"sluice/core/auth"
	"sluice/core/kafka/kcode"
)

// startLogins starts nodes whose listener OUTSIDE wants a login by a password. The other one wants none.
func startLogins(t *testing.T, n int, change func(*testNode)) *testCluster {
	t.Helper()
	return startClusterWith(t, n, func(n *testNode) {
		n.outside, n.logins = "127.0.0.1:0", []string{auth.Plain, auth.ScramSHA256, auth.ScramSHA512}
		change(n)
	})
}

// clientOf returns a client of one node that logs in.
func (c *testCluster) clientOf(node int, by sasl.Mechanism) *kgo.Client {
	c.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.nodes[node].outside), kgo.SASL(by), kgo.RetryTimeout(10*time.Second),
		kgo.Dialer(testDial))
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(client.Close)
	return client
}

func passwords(user, password string) []sasl.Mechanism {
	s := scram.Auth{User: user, Pass: password}
	return []sasl.Mechanism{plain.Auth{User: user, Pass: password}.AsMechanism(), s.AsSha256Mechanism(), s.AsSha512Mechanism()}
}

// setPassword sets one for both mechanisms of SCRAM.
func setPassword(t *testing.T, admin *kadm.Client, user, password string) {
	t.Helper()
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		if done, err := admin.AlterUserSCRAMs(testContext(t), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: m, Password: password}}); err != nil || done.Error() != nil {
			t.Fatal(err, done)
		}
	}
}

// TestEveryNodeKnowsUsersAtOnce: also one that was away, and after another node has taken the metadata over.
func TestEveryNodeKnowsUsersAtOnce(t *testing.T) { simulated(t, testEveryNodeKnowsUsersAtOnce) }

func testEveryNodeKnowsUsersAtOnce(t *testing.T) {
	c := startLogins(t, 3, func(*testNode) {})
	c.create("readings", 3, nil)
	logIn := func(user, password string, want error) {
		t.Helper()
		for node := range c.nodes {
			for _, by := range passwords(user, password) {
				err := c.clientOf(node, by).Ping(testContext(t))
				if !errors.Is(err, want) || want == nil && err != nil {
					t.Errorf("%s with %s on node %d by %s: %v, want %v", user, password, node+1, by.Name(), err, want)
				}
			}
		}
	}
	setPassword(t, c.admin(), "alice", "first")
	logIn("alice", "first", nil)
	setPassword(t, c.admin(), "alice", "second")
	logIn("alice", "first", kerr.SaslAuthenticationFailed)
	leader, ok := c.nodes[0].ctl.Leader()
	if !ok {
		t.Fatal("the metadata have no leader")
	}
	away := c.node(int32(leader))
	if err := away.stop(); err != nil {
		t.Fatal(err)
	}
	away.start()
	logIn("alice", "second", nil)
	logIn("bob", "second", kerr.SaslAuthenticationFailed)
	client := c.clientOf(0, passwords("alice", "second")[1])
	if err := client.ProduceSync(testContext(t), &kgo.Record{Topic: "readings", Value: []byte("x")}).FirstErr(); err != nil {
		t.Errorf("a client that has logged in writes: %v", err)
	}
}

func TestFirstUser(t *testing.T) {
	first := FirstUser{Name: "admin", Password: "first"}
	c := startLogins(t, 1, func(n *testNode) { n.firstUser = first })
	admin := passwords("admin", "first")[0]
	if !hasUsers(c.nodes[0].ctl.Image()) {
		t.Error("the node is ready without its first user")
	}
	if err := c.clientOf(0, admin).Ping(testContext(t)); err != nil {
		t.Fatal(err)
	}
	setPassword(t, kadm.NewClient(c.clientOf(0, admin)), "admin", "second")
	if err := c.nodes[0].stop(); err != nil {
		t.Fatal(err)
	}
	c.nodes[0].start()
	if err := c.clientOf(0, passwords("admin", "second")[0]).Ping(testContext(t)); err != nil {
		t.Errorf("a restart has changed the password: %v", err)
	}
}

// Each node of a new cluster tries to create the first user. A second write would end the logins of the first.
func TestFirstUserIsCreatedOnce(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := startLogins(t, 3, func(*testNode) {})
		var nodes sync.WaitGroup
		for _, n := range c.nodes {
			nodes.Go(func() {
				first := FirstUser{Name: fmt.Sprint("admin-", n.id), Password: "first"}
				if err := (&users{b: n.broker}).add(testContext(t), first); err != nil {
					t.Error(err)
				}
			})
		}
		nodes.Wait()
		names := map[string]bool{}
		for credential := range c.nodes[0].ctl.Image().Credentials() {
			names[credential.User] = true
		}
		if len(names) != 1 {
			t.Errorf("got the users %v, want one", names)
		}
	})
}

func TestUsersAreRefused(t *testing.T) {
	c := startCluster(t, 1)
	conn := dialRaw(t, c.nodes[0].kafka)
	alter := func(change func(*kmsg.AlterUserSCRAMCredentialsRequest)) (codes []string) {
		req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		change(req)
		for _, r := range ask[*kmsg.AlterUserSCRAMCredentialsResponse](conn, req).Results {
			codes = append(codes, r.User+" "+kcode.Name(r.ErrorCode))
		}
		return codes
	}
	put := func(r *kmsg.AlterUserSCRAMCredentialsRequest, user string, mechanism int8, iterations int32) {
		u := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
		u.Name, u.Mechanism, u.Iterations, u.Salt, u.SaltedPassword = user, mechanism, iterations, []byte("salt"), make([]byte, 32)
		r.Upsertions = append(r.Upsertions, u)
	}
	got := alter(func(r *kmsg.AlterUserSCRAMCredentialsRequest) {
		r.Deletions = append(r.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: "nobody", Mechanism: 1}, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: "odd", Mechanism: 9})
		put(r, "alice", 1, 4096)
		put(r, "bob", 1, 100)
		put(r, "carol", 1, 4096)
		put(r, "carol", 2, 4096)
	})
	want := []string{
		"nobody RESOURCE_NOT_FOUND", "odd UNSUPPORTED_SASL_MECHANISM", "alice NONE", "bob UNACCEPTABLE_CREDENTIAL", "carol DUPLICATE_RESOURCE",
	}
	if len(got) != len(want) {
		t.Fatalf("got %v", got)
	}
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("got %s, want %s", got[i], want[i])
		}
	}
	described := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	for _, name := range []string{"alice", "nobody", "twice", "twice"} {
		described.Users = append(described.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}
	r := ask[*kmsg.DescribeUserSCRAMCredentialsResponse](conn, described).Results
	if len(r) != 3 || len(r[0].CredentialInfos) != 1 || r[1].ErrorCode != kcode.ResourceNotFound || r[2].ErrorCode != kcode.DuplicateResource {
		t.Errorf("described: %+v", r)
	}
	described.Users = nil
	if r := ask[*kmsg.DescribeUserSCRAMCredentialsResponse](conn, described).Results; len(r) != 1 || r[0].User != "alice" || r[0].CredentialInfos[0].Iterations != 4096 {
		t.Errorf("all users: %+v", r)
	}
}

// rawLogin begins a login by PLAIN, and returns the answer.
func rawLogin(c *rawConn, user, password string) *kmsg.SASLAuthenticateResponse {
	c.t.Helper()
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.Version, handshake.Mechanism = 1, auth.Plain
	if r := ask[*kmsg.SASLHandshakeResponse](c, handshake); r.ErrorCode != 0 {
		resp := kmsg.NewPtrSASLAuthenticateResponse()
		resp.ErrorCode = r.ErrorCode
		return resp
	}
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.Version, req.SASLAuthBytes = 2, []byte("\x00"+user+"\x00"+password)
	return ask[*kmsg.SASLAuthenticateResponse](c, req)
}

// TestClientsLogInAgain: for the same user, and not all the time.
func TestClientsLogInAgain(t *testing.T) {
	c := startLogins(t, 1, func(n *testNode) { n.loginMax = time.Hour })
	for _, user := range []string{"alice", "bob"} {
		setPassword(t, c.admin(), user, "x")
	}
	conn := dialRaw(t, c.nodes[0].outside)
	if r := rawLogin(conn, "alice", "x"); r.ErrorCode != 0 || r.SessionLifetimeMillis != time.Hour.Milliseconds() {
		t.Fatalf("%+v", r)
	}
	if r := rawLogin(conn, "alice", "x"); r.ErrorCode != kcode.IllegalSaslState {
		t.Errorf("again at once: %+v", r)
	}
	again := func(user string) (r *kmsg.SASLAuthenticateResponse) {
		c.await("another login", func() bool {
			r = rawLogin(conn, user, "x")
			return r.ErrorCode != kcode.IllegalSaslState
		})
		return r
	}
	if r := again("alice"); r.ErrorCode != 0 {
		t.Errorf("again: %+v", r)
	}
	if r := again("bob"); r.ErrorCode != kcode.SaslAuthenticationFailed || *r.ErrorMessage != errOtherPrincipal.Error() {
		t.Errorf("as somebody else: %+v", r)
	}
	if _, err := conn.br.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("the connection goes on: %v", err)
	}
}

// TestLoginsInTheWrongState answers as Kafka does.
func TestLoginsInTheWrongState(t *testing.T) {
	c := startLogins(t, 1, func(*testNode) {})
	open := dialRaw(t, c.nodes[0].kafka)
	if r := rawLogin(open, "alice", "x"); r.ErrorCode != kcode.IllegalSaslState {
		t.Errorf("where nobody logs in: %+v", r)
	}
	if r := ask[*kmsg.SASLAuthenticateResponse](open, kmsg.NewPtrSASLAuthenticateRequest()); r.ErrorCode != kcode.IllegalSaslState {
		t.Errorf("a message where nobody logs in: %+v", r)
	}
	conn, handshake := dialRaw(t, c.nodes[0].outside), kmsg.NewPtrSASLHandshakeRequest()
	handshake.Version, handshake.Mechanism = 1, auth.Plain
	if r := ask[*kmsg.SASLHandshakeResponse](conn, handshake); r.ErrorCode != kcode.None {
		t.Errorf("a mechanism that is offered: %+v", r)
	}
	handshake.Mechanism = "GSSAPI" // also after one that is
	if r := ask[*kmsg.SASLHandshakeResponse](conn, handshake); r.ErrorCode != kcode.UnsupportedSaslMechanism || len(r.SupportedMechanisms) != 3 {
		t.Errorf("another mechanism: %+v", r)
	}
	if _, err := conn.br.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("the connection goes on: %v", err)
	}
}

func TestDelegationTokens(t *testing.T) {
	c := startLogins(t, 1, func(*testNode) {})
	for _, user := range []string{"alice", "bob", "carol"} {
		setPassword(t, c.admin(), user, "x")
	}
	ctx := testContext(t)
	as := func(user string) *kadm.Client { return kadm.NewClient(c.clientOf(0, passwords(user, "x")[0])) }
	alice, bob, carol := as("alice"), as("bob"), as("carol")
	if _, err := c.admin().CreateDelegationToken(ctx, kadm.CreateDelegationToken{}); !errors.Is(err, kerr.DelegationTokenRequestNotAllowed) {
		t.Errorf("somebody who has not logged in: %v", err)
	}
	token, err := alice.CreateDelegationToken(ctx, kadm.CreateDelegationToken{Renewers: []kadm.Principal{{Name: "bob"}}, MaxLifetime: 2 * time.Hour})
	if err != nil || token.Owner.Name != "alice" || token.MaxTimestamp.Sub(token.IssueTimestamp) != 2*time.Hour {
		t.Fatalf("%+v, %v", token, err)
	}
	by := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}.AsSha512Mechanism()
	program := kadm.NewClient(c.clientOf(0, by))
	if _, err := program.ListTopics(ctx); err != nil {
		t.Errorf("log in by a token: %v", err)
	}
	if _, err := program.CreateDelegationToken(ctx, kadm.CreateDelegationToken{}); !errors.Is(err, kerr.DelegationTokenRequestNotAllowed) {
		t.Errorf("a token by a token: %v", err)
	}
	for user, client := range map[string]*kadm.Client{"alice": alice, "bob": bob, "carol": carol} {
		seen, err := client.DescribeDelegationTokens(ctx)
		if want := map[string]int{"alice": 1, "bob": 1}[user]; err != nil || len(seen) != want {
			t.Errorf("%s sees %+v, %v", user, seen, err)
		}
	}
	if _, err := carol.RenewDelegationToken(ctx, token.HMAC, time.Hour); !errors.Is(err, kerr.DelegationTokenOwnerMismatch) {
		t.Errorf("carol renews: %v", err)
	}
	if until, err := bob.RenewDelegationToken(ctx, token.HMAC, 24*time.Hour); err != nil || !until.Equal(token.MaxTimestamp) {
		t.Errorf("bob renews until %v, %v", until, err)
	}
	if _, err := alice.ExpireDelegationToken(ctx, token.HMAC, -time.Millisecond); err != nil {
		t.Error(err)
	}
	if _, err := alice.RenewDelegationToken(ctx, token.HMAC, time.Hour); !errors.Is(err, kerr.DelegationTokenNotFound) {
		t.Errorf("renew one that was deleted: %v", err)
	}
	short, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	if err := c.clientOf(0, by).Ping(short); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("log in by a token that was deleted: %v", err)
	}
	// Who administers the cluster can end a token of somebody else that has leaked, and cannot renew it.
	if token, err = alice.CreateDelegationToken(ctx, kadm.CreateDelegationToken{}); err != nil {
		t.Fatal(err)
	}
	if _, err := carol.ExpireDelegationToken(ctx, token.HMAC, -time.Millisecond); !errors.Is(err, kerr.DelegationTokenOwnerMismatch) {
		t.Errorf("carol ends a token without the right to: %v", err)
	}
	right := kadm.NewACLs().Clusters().Operations(kadm.OpAlter).Allow("User:carol").AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral)
	if made, err := carol.CreateACLs(ctx, right); err != nil || made[0].Err != nil {
		t.Fatal(made, err)
	}
	if _, err := carol.RenewDelegationToken(ctx, token.HMAC, time.Hour); !errors.Is(err, kerr.DelegationTokenOwnerMismatch) {
		t.Errorf("carol renews with the right to alter the cluster: %v", err)
	}
	if _, err := carol.ExpireDelegationToken(ctx, token.HMAC, -time.Millisecond); err != nil {
		t.Errorf("carol ends a token with the right to alter the cluster: %v", err)
	}
}

// TestALoginIsRenewedInTime: a client that knows how long its login holds goes on over the same connection.
func TestALoginIsRenewedInTime(t *testing.T) {
	c := startLogins(t, 1, func(n *testNode) { n.loginMax = 2100 * time.Millisecond }) // franz-go comes a second earlier
	setPassword(t, c.admin(), "alice", "x")
	c.create("readings", 1, nil)
	client := c.clientOf(0, passwords("alice", "x")[2])
	c.await("the third login", func() bool {
		if err := client.ProduceSync(testContext(t), &kgo.Record{Topic: "readings", Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		c.nodes[0].broker.WritePrometheus(&out)
		if strings.Contains(out.String(), "session_over") {
			t.Fatal("the node has ended a connection")
		}
		// The client has a connection for what it writes and one for what it asks.
		return regexp.MustCompile(`sluice_broker_logins_total{mechanism="SCRAM-SHA-512",result="ok"} ([5-9]|\d\d)`).MatchString(out.String())
	})
}

// TestLoginsEnd: a connection ends on every node when the password that it logged in with is changed or deleted, and the others go on.
func TestLoginsEnd(t *testing.T) { simulated(t, testLoginsEnd) }

func testLoginsEnd(t *testing.T) {
	c := startLogins(t, 3, func(*testNode) {})
	conns := make(map[string][]*rawConn)
	for _, user := range []string{"alice", "bob"} {
		setPassword(t, c.admin(), user, "x")
		for _, n := range c.nodes {
			conn := dialRaw(t, n.outside)
			if r := rawLogin(conn, user, "x"); r.ErrorCode != 0 {
				t.Fatalf("%+v", r)
			}
			conns[user] = append(conns[user], conn)
		}
	}
	ends := func(user string) {
		t.Helper()
		for i, conn := range conns[user] {
			_ = conn.nc.SetReadDeadline(time.Now().Add(testTimeout))
			if _, err := conn.br.ReadByte(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the connection of %s to node %d: %v", user, i+1, err)
			}
		}
	}
	setPassword(t, c.admin(), "alice", "y")
	ends("alice")
	for _, conn := range conns["bob"] {
		ask[*kmsg.MetadataResponse](conn, kmsg.NewPtrMetadataRequest())
	}

	ctx := testContext(t)
	token, err := kadm.NewClient(c.clientOf(0, passwords("bob", "x")[0])).CreateDelegationToken(ctx, kadm.CreateDelegationToken{})
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		if _, ok := c.nodes[0].ctl.Image().Token(token.TokenID); !ok {
			t.Error("the token is gone while bob has a password")
		}
		if done, err := c.admin().AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: "bob", Mechanism: m}}, nil); err != nil || done.Error() != nil {
			t.Fatal(err, done)
		}
	}
	ends("bob")
	if _, ok := c.nodes[0].ctl.Image().Token(token.TokenID); ok {
		t.Error("a token acts for a user who was deleted")
	}
}

// TestARefusedTokenIsToldAtOnce: the first answer has the code, where RFC 7628 wants another message first.
func TestARefusedTokenIsToldAtOnce(t *testing.T) {
	c := startClusterWith(t, 1, func(n *testNode) { n.outside, n.logins = "127.0.0.1:0", []string{auth.OAuthBearer} })
	conn, handshake := dialRaw(t, c.nodes[0].outside), kmsg.NewPtrSASLHandshakeRequest()
	handshake.Version, handshake.Mechanism = 1, auth.OAuthBearer
	ask[*kmsg.SASLHandshakeResponse](conn, handshake)
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.Version, req.SASLAuthBytes = 2, []byte("n,,\x01auth=Bearer x\x01\x01")
	if r := ask[*kmsg.SASLAuthenticateResponse](conn, req); r.ErrorCode != kcode.SaslAuthenticationFailed {
		t.Errorf("%+v", r)
	}
}
