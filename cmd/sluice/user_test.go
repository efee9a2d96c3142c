package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	jose "github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/coreconf"
	"sluice/cmd/internal/node"
	"sluice/core/admin"
)

// TestUsers has a node whose clients log in within TLS, but for those of this machine.
func TestUsers(t *testing.T) { simulated(t, testUsers) }

func testUsers(t *testing.T) {
	dir, signer := certificates(t), newSigner(t)
	keys := write(t, string(signer.public))
	config := write(t, fmt.Sprintf(`
login: {protocol: SASL_SSL, mechanisms: [PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER]}
tls: {kafka: {cert: %[1]s/node.pem, key: %[1]s/node.key}}
tokens: {keys: %[2]s, issuer: me}
firstUser: {name: admin, passwordFile: %[3]s}
listeners: [{name: LOCAL, listen: "127.0.0.1:0"}]
`, dir, keys, write(t, "first secret\n")))
	node := startCore(t, t.TempDir(), "-c", config)
	as := func(user, password string, args ...string) []string {
		return append(args, "--tls-ca", dir+"/ca.pem", "--sasl-user", user, "--sasl-password-file", write(t, password))
	}
	eventually(t, has("admin"), as("admin", "first secret", "user", "list")...)
	if out := ok(t, "hidden\n", as("admin", "first secret", "user", "add", "alice", "--password-file", "-")...); out != "added user alice\n" {
		t.Errorf("printed %q", out)
	}
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		ok(t, "x\n", as("alice", "hidden", "produce", "t", "--sasl", mechanism)...)
		r := sluice(t, "", as("alice", "guessed", "topic", "list", "--timeout", "5s", "--sasl", mechanism)...)
		if r.code != 1 || !strings.Contains(r.err, "SASL_AUTHENTICATION_FAILED") || !strings.Contains(r.err, "sluice user passwd") || strings.Contains(r.err, "guessed") {
			t.Errorf("%s with a wrong password: %d %s", mechanism, r.code, r.err)
		}
	}
	for subject, want := range map[string]int{"alice": 0, "": 1} {
		args := []string{"topic", "list", "--timeout", "5s", "--tls-ca", dir + "/ca.pem", "--sasl-token-file", write(t, signer.token(t, subject))}
		if r := sluice(t, "", args...); r.code != want {
			t.Errorf("a token of %q: %d %s", subject, r.code, r.err)
		}
	}
	if r := sluice(t, "", "topic", "list", "--timeout", "5s", "--tls-ca", dir+"/ca.pem"); r.code != 1 || !strings.Contains(r.err, "--sasl-user") {
		t.Errorf("without a login: %d %s", r.code, r.err)
	}
	ok(t, "", as("admin", "first secret", "user", "passwd", "alice", "--password-file", write(t, "other"))...)
	if got := asJSON[[]admin.ListedUser](t, as("alice", "other", "user", "list")...); len(got) != 2 ||
		got[1].User != "alice" || len(got[1].Mechanisms) != 2 {
		t.Errorf("users: %+v", got)
	}
	for _, c := range []struct{ want, args string }{
		{"user alice already exists", "add alice --password-file x"},
		{"user bob does not exist", "passwd bob --password-file x"}, {"RESOURCE_NOT_FOUND", "delete bob"},
		{"cannot prompt", "add bob"}, {"invalid mechanism", "add bob --mechanism MD5"},
	} {
		if r := sluice(t, "", as("admin", "first secret", append([]string{"user"}, strings.Fields(c.args)...)...)...); r.code == 0 || !strings.Contains(r.err, c.want) {
			t.Errorf("user %s: %d %s", c.args, r.code, r.err)
		}
	}
	ok(t, "", as("admin", "first secret", "user", "delete", "alice")...)
	if r := sluice(t, "", as("alice", "other", "topic", "list", "--timeout", "5s")...); r.code != 1 {
		t.Error("a user that was deleted logs in")
	}
	if _, status := httpGet(t, "http://admin:first%20secret@"+node.address("http")+"/status"); strings.Contains(status, "secret") || !strings.Contains(status, "SCRAM-SHA-512") {
		t.Errorf("the status is %s", status)
	}
	if strings.Contains(node.errs.String(), "secret") || strings.Contains(node.errs.String(), "guessed") {
		t.Errorf("the log has a password: %s", node.errs)
	}
}

// signer issues tokens.
type signer struct {
	jose.Signer
	public []byte // in PEM form
}

func newSigner(t *testing.T) signer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}
	s, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return signer{s, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})}
}

func (s signer) token(t *testing.T, subject string) string {
	t.Helper()
	token, err := jwt.Signed(s).Claims(jwt.Claims{Subject: subject, Issuer: "me", Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour))}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// TestCertificatesNameUsers: one that no rule fits is refused, and one is only shown where it is asked for.
func TestCertificatesNameUsers(t *testing.T) { simulated(t, testCertificatesNameUsers) }

func testCertificatesNameUsers(t *testing.T) {
	dir := certificates(t)
	for rules, want := range map[string]int{"RULE:^CN=node$/pump/": 0, "RULE:^CN=other$/pump/": 1} {
		config := write(t, fmt.Sprintf("login: {clientAuth: requested, principalRules: %q}\ntls: {kafka: {cert: %[2]s/node.pem, key: %[2]s/node.key, ca: %[2]s/ca.pem}}\n", rules, dir))
		node := startCore(t, t.TempDir(), "-c", config)
		args := []string{"topic", "list", "--timeout", "5s", "--tls-ca", dir + "/ca.pem"}
		ok(t, "", args...)
		if r := sluice(t, "", append(args, "--tls-cert", dir+"/node.pem", "--tls-key", dir+"/node.key")...); r.code != want {
			t.Errorf("%s: %d %s", rules, r.code, r.err)
		}
		node.stop()
	}
}

func TestSecurityWarnings(t *testing.T) {
	dir, other := certificates(t), certificates(t)
	const twoCAs = "tls: {kafka: {cert: a, key: b, ca: %s/ca.pem}, node: {cert: a, key: b, ca: %s/ca.pem}}\n"
	for text, want := range map[string][]string{
		"{}":                      nil,
		`{kafka: "0.0.0.0:9092"}`: {"listener PLAINTEXT at 0.0.0.0:9092 accepts unauthenticated"},
		`{kafka: ":9092", login: {mechanisms: [PLAIN]}}`: {"at :9092 is not encrypted"},
		`{node: "10.0.0.1:9093", http: "10.0.0.1:9644"}`: {"can act as a node", "can see and change",
			"not encrypted"},
		`{kafka: "0.0.0.0:9092", tls: {kafka: {cert: a, key: b}}}`: {"SSL at 0.0.0.0:9092 accepts unauthenticated"},
		fmt.Sprintf(twoCAs, dir, dir): {"also valid on the node port",
			"nobody can authenticate on the HTTP port"},
		fmt.Sprintf(twoCAs+`http: ""`, dir, other): nil,
	} {
		c := coreconf.DefaultCore()
		if err := conf.Parse("core.yaml", []byte(text), &c); err != nil {
			t.Fatal(err)
		}
		got := node.SecurityWarnings(&c)
		if len(got) != len(want) {
			t.Errorf("%s: %q, want %q", text, got, want)
			continue
		}
		for i := range want {
			if !strings.Contains(got[i], want[i]) {
				t.Errorf("%s: %q, want %q", text, got[i], want[i])
			}
		}
	}
}

// TestGatewaysLogIn: by every mechanism that has a password.
func TestGatewaysLogIn(t *testing.T) { simulated(t, testGatewaysLogIn) }

func testGatewaysLogIn(t *testing.T) {
	config := write(t, "login: {mechanisms: [PLAIN, SCRAM-SHA-256, SCRAM-SHA-512]}\nfirstUser: {name: box, password: hidden}\n")
	core := startCore(t, t.TempDir(), "-c", config)
	flags := []string{"--sasl-user", "box", "--sasl-password-file", write(t, "hidden")}
	for i, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		sasl := fmt.Sprintf("sasl: {mechanism: %s, user: box, password: hidden}", mechanism)
		gateway := startEdge(t, "box", core.address("kafka"), "uplink: {"+sasl+"}\n")
		resp, err := http.Post("http://"+gateway.address("http")+"/v1/ingest/city/north", "text/plain", strings.NewReader("21.5"))
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if got := ok(t, "", append([]string{"consume", "mqtt", "--from", "earliest", "-n", fmt.Sprint(i + 1), "-f", `%s `}, flags...)...); got != strings.Repeat("21.5 ", i+1) {
			t.Errorf("a gateway that logs in by %s: the core has %q", mechanism, got)
		}
		gateway.stop()
	}
}

// TestAPageLogsIn shows a reading that came after its start.
func TestAPageLogsIn(t *testing.T) {
	core := startCore(t, t.TempDir(), "-c", write(t, "login: {mechanisms: [SCRAM-SHA-512]}\nfirstUser: {name: page, password: hidden}\n"))
	flags := []string{"--sasl-user", "page", "--sasl-password-file", write(t, "hidden")}
	ok(t, "", append([]string{"topic", "create", "mqtt"}, flags...)...)
	page := start(t, "bridge", "-c", write(t, "sasl: {mechanism: SCRAM-SHA-512, user: page, password: hidden}"), "--core", core.address("kafka"), "--page", "127.0.0.1:0")
	for late := time.Now().Add(testTimeout); ; {
		ok(t, `{"value": 21.5}`, append([]string{"produce", "mqtt", "-k", "city/north/x/temperature"}, flags...)...)
		_, status := httpGet(t, "http://"+page.address("page")+"/status")
		if !strings.Contains(status, `"readings": 0,`) {
			return
		}
		if time.Now().After(late) {
			t.Fatalf("the page shows %s", status)
		}
	}
}

// The file with the first user's password is needed once.
func TestFirstPasswordIsDeleted(t *testing.T) {
	data, file := t.TempDir(), write(t, "secret")
	config := write(t, "login: {mechanisms: [SCRAM-SHA-512]}\nfirstUser: {name: admin, passwordFile: "+file+"}\n")
	login := []string{"user", "list", "--sasl-user", "admin", "--sasl-password-file", write(t, "secret")}
	node := startCore(t, data, "-c", config)
	eventually(t, has("admin"), login...)
	node.stop()
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	startCore(t, data, "-c", config)
	ok(t, "", login...)
	if r := sluice(t, "", "core", "-c", config, "--data", t.TempDir(), "--kafka", "127.0.0.1:0", "--node", "127.0.0.1:0", "--http", "127.0.0.1:0"); r.code != 1 || !strings.Contains(r.err, "firstUser.passwordFile: open") {
		t.Errorf("a new node without the file: %d %q", r.code, r.err)
	}
}

func TestSuperUsersThatMatchNobody(t *testing.T) {
	for _, principal := range []string{"user:admin", "User: admin", "User:a;User:b"} {
		text := fmt.Sprintf("acl: {superUsers: [%q]}", principal)
		fails(t, 2, "config check --kind core "+write(t, text), "acl.superUsers[0]", "matches no user")
		c := coreconf.DefaultCore()
		if err := conf.Parse("core.yaml", []byte(text), &c); err != nil {
			t.Fatalf("a node must still start with %s: %v", principal, err)
		}
		if got := node.SecurityWarnings(&c); len(got) != 1 || !strings.Contains(got[0], "matches no user") {
			t.Errorf("%s: warnings %q", principal, got)
		}
	}
}
