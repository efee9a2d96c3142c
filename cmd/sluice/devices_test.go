package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"sluice/cmd/internal/machine"
)

// asSluice has this test's program be sluice, for commands that a shell runs.
const asSluice = "SLUICE_TEST_IS_SLUICE"

func TestMain(m *testing.M) {
	if os.Getenv(asSluice) != "" {
		main()
	}
	os.Exit(m.Run())
}

// certify writes a certificate for localhost and its key.
func certify(t *testing.T, dir string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "localhost"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	for name, text := range map[string][]byte{"gateway.pem": certificate, "ca.pem": certificate, "gateway.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// The commands of the manual do what it says: configuration, devices and enrolment.
func TestDevicesAsInTheManual(t *testing.T) {
	for _, tool := range []string{"sh", "openssl", "curl", "mosquitto_pub"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip("the commands of the manual need it, and .ci/run installs it: ", err)
		}
	}
	_, section, _ := strings.Cut(documents(t)["docs/devices/gateway-auth.md"], "\n## Add devices\n")
	section, _, _ = strings.Cut(section, "\n## Permissions and rate limits\n")
	_, config, _ := strings.Cut(section, "```yaml\n")
	config, _, _ = strings.Cut(config, "```")
	commands := regexp.MustCompile(`(?m)^    .*$`).FindAllString(section, -1)
	if len(commands) < 9 {
		t.Fatalf("the manual has %d commands", len(commands))
	}
	dir := t.TempDir()
	certify(t, dir)
	config = strings.NewReplacer("0.0.0.0:8883", "127.0.0.1:0", "0.0.0.0:8443", "127.0.0.1:0", "gateway.pem", filepath.Join(dir, "gateway.pem"), "gateway.key", filepath.Join(dir, "gateway.key")).Replace(config)
	file := filepath.Join(dir, "edge.yaml")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	p := start(t, "edge", "-c", file, "--data", filepath.Join(dir, "data"), "--mqtt", "", "--websocket", "", "--http", "127.0.0.1:0", "--core", "")
	port := func(name string) string {
		m := regexp.MustCompile(name + ` \S*:([0-9]+)`).FindStringSubmatch(p.line)
		if m == nil {
			t.Fatalf("no %s in %q", name, p.line)
		}
		return m[1]
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "sluice"), fmt.Appendf(nil, "#!/bin/sh\n%s=1 exec %s \"$@\"\n", asSluice, self), 0o700); err != nil {
		t.Fatal(err)
	}
	script := strings.NewReplacer("localhost:8443", "localhost:"+port("https"), "-p 8883", "-p "+port("mqtts")).Replace("set -ex\n" + strings.Join(commands, "\n"))
	script = strings.ReplaceAll(script, "clients.pem", "ca.pem")
	script = strings.ReplaceAll(script, "    mosquitto_pub", "    sleep 1\n    mosquitto_pub") // "within a second"
	shell := exec.CommandContext(t.Context(), "sh", "-c", script)
	shell.Dir, shell.Env = dir, append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
	out, err := shell.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if !strings.Contains(string(out), "pump-7: password ") || !strings.Contains(string(out), "pump-8: revoked") {
		t.Errorf("printed %s", out)
	}
	if status := ok(t, "", "edge", "device", "list", "--data", filepath.Join(dir, "data"), "-o", "json"); !strings.Contains(status, `"pump-9"`) || strings.Contains(status, "argon2id") {
		t.Errorf("listed %s", status)
	}
}

// Devices in the topic of a fleet are known to its gateways, also while the core is away.
func TestFleetSharesItsDevices(t *testing.T) { simulated(t, testFleetSharesItsDevices) }

func testFleetSharesItsDevices(t *testing.T) {
	core := startCore(t, t.TempDir())
	cluster := core.address("kafka")
	file := write(t, "allowAnonymous: false\ndevices: {topic: sluice.devices, interval: 1s}\nreport: {interval: 0}\n")
	data := t.TempDir()
	open := func() *process {
		return start(t, "edge", "-c", file, "--data", data, "--mqtt", "127.0.0.1:0", "--websocket", "", "--http", "127.0.0.1:0", "--core", cluster)
	}
	gateway := open()
	passwords := map[string]string{}
	for _, d := range asJSON[[]struct{ Name, Password string }](t, "edge", "device", "add", "pump-7", "pump-8", "--fleet", "--core", cluster) {
		passwords[d.Name] = d.Password
	}
	post := func(name string) int {
		t.Helper()
		r, err := http.NewRequest(http.MethodPost, "http://"+gateway.address("http")+"/v1/ingest/a", strings.NewReader("1"))
		if err != nil {
			t.Fatal(err)
		}
		r.SetBasicAuth(name, passwords[name])
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		return answer.StatusCode
	}
	await := func(name string, want int) {
		t.Helper()
		for late := time.Now().Add(testTimeout); post(name) != want; time.Sleep(50 * time.Millisecond) {
			if time.Now().After(late) {
				t.Fatalf("%s is answered %d, want %d", name, post(name), want)
			}
		}
	}
	await("pump-7", http.StatusOK)
	ok(t, "", "edge", "device", "revoke", "pump-7", "--fleet", "--core", cluster)
	await("pump-7", http.StatusForbidden)
	if list := ok(t, "", "edge", "device", "list", "--fleet", "--core", cluster); !has("pump-7", "revoked", "pump-8")(list) {
		t.Errorf("listed %s", list)
	}
	core.stop()
	gateway.stop()
	gateway = open()
	for name, want := range map[string]int{"pump-7": http.StatusForbidden, "pump-8": http.StatusOK} {
		if got := post(name); got != want {
			t.Errorf("without the core %s is answered %d", name, got)
		}
	}
	if r := sluice(t, "", "edge", "device", "revoke", "nobody", "--data", data); r.code != 1 ||
		!strings.Contains(r.err, `unknown device "nobody"`) {
		t.Errorf("exit code %d, %q", r.code, r.err)
	}
}

// httpsGateway is one of a fleet, whose devices log in over HTTPS.
type httpsGateway struct {
	*process
	t    *testing.T
	data string
}

func startOfFleet(t *testing.T, config, data, cluster string) httpsGateway {
	t.Helper()
	return httpsGateway{start(t, "edge", "-c", config, "--data", data, "--mqtt", "", "--websocket", "", "--http", "127.0.0.1:0", "--core", cluster), t, data}
}

func (g httpsGateway) post(path, body string, certificate *tls.Certificate, headers ...string) (int, string) {
	g.t.Helper()
	secure := &tls.Config{InsecureSkipVerify: true}
	if certificate != nil {
		secure.Certificates = []tls.Certificate{*certificate}
	}
	r, err := http.NewRequest(http.MethodPost, "https://"+g.address("https")+path, strings.NewReader(body))
	if err != nil {
		g.t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	transport := &http.Transport{TLSClientConfig: secure, DialContext: machine.Dial}
	defer transport.CloseIdleConnections()
	answer, err := (&http.Client{Transport: transport, Timeout: testTimeout}).Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		g.t.Fatal(err)
	}
	return answer.StatusCode, string(text)
}

// await publishes until the gateway answers as it should.
func (g httpsGateway) await(certificate *tls.Certificate, want int) {
	g.t.Helper()
	for late := time.Now().Add(testTimeout); ; time.Sleep(50 * time.Millisecond) {
		code, answer := g.post("/v1/ingest/a", "1", certificate)
		if code == want {
			return
		}
		if time.Now().After(late) {
			g.t.Fatalf("answered %d %s, want %d", code, answer, want)
		}
	}
}

// A device enrols at one gateway and is known to the other one, also without a link. So is its revocation, and its removal.
func TestEnrolledDevicesAreKnownToTheFleet(t *testing.T) {
	simulated(t, testEnrolledDevicesAreKnownToTheFleet)
}

func testEnrolledDevicesAreKnownToTheFleet(t *testing.T) {
	core, dir := startCore(t, t.TempDir()), t.TempDir()
	certify(t, dir)
	config := write(t, fmt.Sprintf("allowAnonymous: false\ndevices: {topic: sluice.devices, interval: 1s}\nreport: {interval: 0}\nmqtt: {tls: {cert: %q, key: %q}}\nhttp: {tlsListen: \"127.0.0.1:0\"}\n",
		filepath.Join(dir, "gateway.pem"), filepath.Join(dir, "gateway.key")))
	north, south := startOfFleet(t, config, t.TempDir(), core.address("kafka")), startOfFleet(t, config, t.TempDir(), core.address("kafka"))
	device := func(g httpsGateway, command string, more ...string) string {
		return ok(t, "", append([]string{"edge", "device", command, "-c", config, "--data", g.data}, more...)...)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: "pump-9"}}, key)
	if err != nil {
		t.Fatal(err)
	}
	code, chain := north.post("/v1/enrol", string(request), nil, "Authorization", "Bearer "+strings.TrimSpace(device(north, "enrol")))
	if code != http.StatusCreated {
		t.Fatalf("enrol: %d %s", code, chain)
	}
	own := tls.Certificate{PrivateKey: key}
	block, _ := pem.Decode([]byte(chain))
	own.Certificate = [][]byte{block.Bytes}
	north.await(&own, http.StatusOK)
	south.await(&own, http.StatusOK)
	device(south, "revoke", "pump-9")
	north.await(&own, http.StatusForbidden)
	device(north, "admit", "pump-9")
	south.await(&own, http.StatusOK)
	keys := t.TempDir() // as on an operator's machine, where no gateway runs
	ok(t, "", "edge", "device", "add", "pump-8", "--fleet", "--core", core.address("kafka"), "--data", t.TempDir(), "--certificate", keys)
	given, err := tls.LoadX509KeyPair(filepath.Join(keys, "pump-8.pem"), filepath.Join(keys, "pump-8.key"))
	if err != nil {
		t.Fatal(err)
	}
	north.await(&given, http.StatusOK)
	south.await(&given, http.StatusOK)
	core.stop()
	south.stop()
	south = startOfFleet(t, config, south.data, core.address("kafka"))
	if code, answer := south.post("/v1/ingest/a", "1", &own); code != http.StatusOK {
		t.Errorf("without the core it is answered %d %s", code, answer)
	}
	device(south, "revoke", "pump-9")
	south.await(&own, http.StatusForbidden)
	if list := device(south, "list"); !has("pump-9", "revoked", "not synchronised yet")(list) {
		t.Errorf("listed %s", list)
	}
}
