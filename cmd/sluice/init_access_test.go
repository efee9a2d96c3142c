package main

import (
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"sluice/cmd/internal/machine"
	"sluice/core/tlsfile"
	"sluice/core/wait"
)

// startSite starts the only node of a site with the gateways depot and mill.
func startSite(t *testing.T, edit func(coreYAML string) string) *site {
	s := newSite(t)
	ok(t, "", "init", s.dir, "--local", "--nodes", "127.0.0.1", "--gateways", "depot,mill")
	s.remapFiles()
	s.edit("node-1/core.yaml", edit)
	t.Setenv("SLUICE_BOOTSTRAP", start(t, "core", "-c", s.path("node-1/core.yaml")).address("kafka"))
	return s
}

// certificate opens a certificate, such as person/admin. With "" it only trusts the cluster.
func (s *site) certificate(name string) *tlsfile.Source {
	s.Helper()
	files := tlsfile.Files{CA: s.path("person/cluster.pem")}
	if name != "" {
		files.Cert, files.Key = s.path(name+".pem"), s.path(name+".key")
	}
	source, err := tlsfile.Open(files, nil)
	if err != nil {
		s.Fatal(err)
	}
	return source
}

func (s *site) kafkaClient(port, certificate string, options ...kgo.Opt) *kgo.Client {
	s.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.remap("127.0.0.1:"+port)),
		kgo.Dialer(machine.Dialer(testTimeout, s.certificate(certificate).Client("127.0.0.1"))))...)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(client.Close)
	return client
}

// connectWithToken requests a delegation token with a certificate, and returns a client that is connected with it.
func (s *site) connectWithToken(certificate string) (id string, client *kgo.Client) {
	s.Helper()
	requester := kadm.NewClient(s.kafkaClient("9092", certificate))
	token, err := requester.CreateDelegationToken(s.Context(), kadm.CreateDelegationToken{})
	if err != nil {
		s.Fatal(err)
	}
	login := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
	client = s.kafkaClient("9094", "", kgo.SASL(login.AsSha512Mechanism()))
	if err := client.Ping(s.Context()); err != nil {
		s.Fatal(err)
	}
	return token.TokenID, client
}

// awaitRejection waits until the client's connection has ended, and a new one is rejected.
func (s *site) awaitRejection(client *kgo.Client) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), testTimeout)
	defer cancel()
	for !errors.Is(client.Ping(ctx), kerr.SaslAuthenticationFailed) {
		if !wait.Sleep(ctx, 50*time.Millisecond) {
			s.Fatal("the token still works")
		}
	}
}

func TestTokensEndWithTheirCertificate(t *testing.T) {
	simulated(t, testTokensEndWithTheirCertificate)
}

func testTokensEndWithTheirCertificate(t *testing.T) {
	s := startSite(t, strings.NewReplacer(`["User:admin"]`, `["User:admin", "User:backup/backup"]`).Replace)
	_, err := kadm.NewClient(s.kafkaClient("9092", "gateway-depot/gateway")).
		CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{})
	if !errors.Is(err, kerr.DelegationTokenAuthorizationFailed) {
		t.Errorf("a gateway requests a token: %v", err)
	}
	stolen, thief := s.connectWithToken(adminCertificate)
	other, job := s.connectWithToken("backup/backup")
	list := ok(t, "", s.as(adminCertificate, "token list --owner admin")...)
	if !has(stolen, "User:admin")(list) || has(other)(list) {
		t.Errorf("the tokens of admin:\n%s", list)
	}

	ok(t, "", "init", s.dir, "--revoke", "person")
	s.awaitRejection(thief)
	eventually(t, func(list string) bool { return has(other)(list) && !has(stolen)(list) },
		s.as(adminCertificate, "token list")...)
	s.await(stolen+"|the certificate that requested the token was revoked", "consume sluice.audit --from start -e")
	if err := job.Ping(t.Context()); err != nil {
		t.Errorf("the token of another certificate: %v", err)
	}

	for command, code := range map[string]int{
		"token expire": 2, "token expire --all --owner admin": 2, "token expire " + stolen: 1,
	} {
		if r := sluice(t, "", s.as(adminCertificate, command)...); r.code != code {
			t.Errorf("%s: %+v", command, r)
		}
	}
	if out := ok(t, "", s.as(adminCertificate, "token expire --owner backup/backup")...); !has(other)(out) {
		t.Error(out)
	}
	s.awaitRejection(job)
}

// A gateway with the certificate of depot and the name mill loses nothing: its readings become dead letters.
func TestGatewayWithAnotherName(t *testing.T) { simulated(t, testGatewayWithAnotherName) }

func testGatewayWithAnotherName(t *testing.T) {
	s := startSite(t, func(text string) string { return text })
	s.edit("gateway-depot/edge.yaml", strings.NewReplacer(`name: "depot"`, `name: "mill"`).Replace)
	start(t, "edge", "-c", s.path("gateway-depot/edge.yaml"))
	s.ingest("8443", "depot", "city/north/temperature/1", "31.5")
	eventually(t, has("may write only in the name of gateway"),
		"edge", "dead-letters", "list", "-o", "json", "-c", s.path("gateway-depot/edge.yaml"))
	s.await("31.5", "consume sluice.dead-letter.depot --from start -e")
	if out := ok(t, "", s.as(adminCertificate, "consume mqtt --from start -e")...); out != "" {
		t.Errorf("the topic has %q", out)
	}
	s.await(`User:gateway/depot|records in the name of gateway \"mill\"`, "consume sluice.audit --from start -e")

	const gateway = "gateway-depot/gateway"
	for _, command := range []string{"produce sluice.command-states -k c1", "produce sluice.presence -k mill/valve"} {
		r := sluice(t, `{"id":"c1","device":"valve","gateway":"mill","state":"offline"}`, s.as(gateway, command)...)
		if r.code != 1 || !has("INVALID_RECORD")(r.err) {
			t.Errorf("%s: %+v", command, r)
		}
	}
	url := s.remap("https://127.0.0.1:8181/subjects/mqtt-value/versions")
	for certificate, want := range map[string]int{gateway: http.StatusForbidden, adminCertificate: http.StatusOK} {
		code, text := httpsRequest(t, s.certificate(certificate), "POST", url, `{"schema":"\"int\""}`,
			func(*http.Request) {})
		if code != want {
			t.Errorf("%s registers a schema: %d %s", certificate, code, text)
		}
	}
}

func TestDoctorAdvisesToVerifyGatewayNames(t *testing.T) {
	simulated(t, testDoctorAdvisesToVerifyGatewayNames)
}

func testDoctorAdvisesToVerifyGatewayNames(t *testing.T) {
	s := startSite(t, strings.NewReplacer("  verifyGatewayNames: true\n", "").Replace)
	r := sluice(t, "", "doctor", "-c", s.path("node-1/core.yaml"))
	if !has("in another's name", "acl.verifyGatewayNames")(strings.Join(strings.Fields(r.out), " ")) {
		t.Errorf("%+v", r)
	}
}
