package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/authority"
	"sluice/cmd/internal/machine"
)

// awaitGatewayStatus waits until `edge status` has the exit code and prints the text.
func awaitGatewayStatus(t *testing.T, gateway *process, code int, text string) {
	t.Helper()
	wanted := func(r result) bool { return r.code == code && strings.Contains(r.out, text) }
	awaitResult(t, wanted, "edge", "status", "--http", gateway.address("http"))
}

const rejectedAlarm = "the cluster rejects this gateway's certificate or user"

func TestGatewayFromInit(t *testing.T) { simulated(t, testGatewayFromInit) }

func testGatewayFromInit(t *testing.T) {
	s := newSite(t)
	ok(t, "", "init", s.dir, "--local", "--nodes", "127.0.0.1", "--gateways", "depot=127.0.0.1")
	s.remapFiles()
	s.edit("gateway-depot/edge.yaml", strings.NewReplacer(`gateway.key"}`, `gateway.key", legacy: true}`).Replace)
	s.append("gateway-depot/edge.yaml", "report: {interval: 1s}\n")
	start(t, "core", "-c", s.path("node-1/core.yaml"))
	config := s.path("gateway-depot/edge.yaml")
	gateway := start(t, "edge", "-c", config)

	// Devices that have only RSA can connect.
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.read("gateway-depot/clients.pem")))
	for _, suite := range []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_128_CBC_SHA} {
		dial := machine.Dialer(testTimeout, &tls.Config{
			RootCAs: roots, ServerName: "127.0.0.1", MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{suite},
		})
		c, err := dial(t.Context(), "tcp", gateway.address("mqtts"))
		if err != nil {
			t.Fatal(err)
		}
		leaf := c.(*tls.Conn).ConnectionState().PeerCertificates[0]
		_ = c.Close()
		if leaf.SignatureAlgorithm != x509.SHA256WithRSA || !slices.Contains(leaf.DNSNames, "127.0.0.1") {
			t.Errorf("signed with %v for %q", leaf.SignatureAlgorithm, leaf.DNSNames)
		}
	}

	awaitGatewayStatus(t, gateway, 0, "same as the core")
	ok(t, "", "init", s.dir, "--revoke", s.path("gateway-depot/gateway.pem"))
	awaitGatewayStatus(t, gateway, 3, rejectedAlarm)
	if r := sluice(t, "", "doctor", "-c", config); r.code == 0 || !strings.Contains(r.out, rejectedAlarm) {
		t.Errorf("doctor: exit code %d, %s", r.code, r.out)
	}
}

func TestGatewayWithARejectedPassword(t *testing.T) {
	core, _ := startWithLogin(t, "admin-password")
	sasl := fmt.Sprintf("uplink: {sasl: {mechanism: SCRAM-SHA-512, user: deleted, passwordFile: %q}}\n", write(t, "x"))
	awaitGatewayStatus(t, startEdge(t, "depot", core.address("kafka"), sasl+"report: {interval: 0}"), 3, rejectedAlarm)
}

func TestGatewayCertificateExpires(t *testing.T) {
	ca, err := authority.New("site")
	if err != nil {
		t.Fatal(err)
	}
	for validity, want := range map[time.Duration]string{-time.Hour: "expired at", time.Hour: "expires at"} {
		pair, err := ca.Sign("gateway", validity, "localhost") // its validity began a day ago
		if err != nil {
			t.Fatal(err)
		}
		cert := write(t, string(pair.Cert))
		config := fmt.Sprintf("mqtt: {tls: {listen: '127.0.0.1:0', cert: %q, key: %q}}", cert, write(t, string(pair.Key)))
		awaitGatewayStatus(t, startEdge(t, "depot", "", config), 3, "the certificate in "+cert+" "+want)
	}
}

func TestGatewayBacklogAndSessions(t *testing.T) {
	data := t.TempDir()
	gateway := start(t, "edge", "-c", write(t, "mqtt: {queueMessages: 40}\nuplink: {lanes: [{name: alarms}]}\n"+
		"routing: [{filter: a/0, topic: a, lane: alarms}]"), "--data", data, "--mqtt", "127.0.0.1:0",
		"--websocket", "", "--http", "127.0.0.1:0", "--core", "127.0.0.1:"+freePort(t))
	session := func(args ...string) []string {
		return append([]string{"edge", "session", "--data", data, "--http", gateway.address("http")}, args...)
	}
	done := func(token paho.Token) {
		if !token.WaitTimeout(testTimeout) || token.Error() != nil {
			t.Fatalf("MQTT: %v", token.Error())
		}
	}
	connect := func(id string, clean bool) paho.Client {
		o := paho.NewClientOptions().AddBroker("tcp://" + gateway.address("mqtt")).SetClientID(id)
		c := paho.NewClient(o.SetCleanSession(clean))
		done(c.Connect())
		return c
	}
	historian := connect("historian", false)
	done(historian.Subscribe("a/#", 1, nil))
	historian.Disconnect(1000)
	eventually(t, has("offline"), session("list")...)
	sender := connect("sender", true)
	defer sender.Disconnect(0)
	for i := range 50 {
		done(sender.Publish(fmt.Sprint("a/", i%5), 1, false, "1"))
	}
	awaitGatewayStatus(t, gateway, 3, `the queue of the MQTT subscriber "historian" is full`)
	if got := strings.Join(strings.Fields(ok(t, "", session("list")...)), " "); !strings.Contains(got, "40 10 a/#") {
		t.Errorf("sessions: %s", got)
	}
	if r := sluice(t, "", session("delete", "sender")...); r.code != 1 || !strings.Contains(r.err, "is connected") {
		t.Errorf("exit code %d, %s", r.code, r.err)
	}
	if out := ok(t, "", session("delete", "--all-offline")...); out != "historian: deleted\n" {
		t.Errorf("got %q", out)
	}
	if r := asJSON[fleet.Report](t, "edge", "status", "--http", gateway.address("http")); r.Backlog.Records != 50 {
		t.Errorf("backlog: %+v", r.Backlog)
	}
}

func TestFleetClaimToken(t *testing.T) { simulated(t, testFleetClaimToken) }

func testFleetClaimToken(t *testing.T) {
	cluster, dir := startCore(t, t.TempDir()).address("kafka"), t.TempDir()
	certify(t, dir)
	config := write(t, fmt.Sprintf("allowAnonymous: false\ndevices: {topic: sluice.devices, interval: 1s}\n"+
		"mqtt: {tls: {cert: %q, key: %q}}\nhttp: {tlsListen: '127.0.0.1:0'}\n",
		filepath.Join(dir, "gateway.pem"), filepath.Join(dir, "gateway.key")))
	device := func(args ...string) []string {
		return append(append([]string{"edge", "device"}, args...), "--fleet", "--core", cluster)
	}
	token := strings.TrimSpace(ok(t, "", device("enrol", "--uses", "2")...))
	north, south := startOfFleet(t, config, t.TempDir(), cluster), startOfFleet(t, config, t.TempDir(), cluster)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	// enrol repeats the request until the gateway has polled the topic and gives the expected response.
	enrol := func(g httpsGateway, name string, status int, text string) {
		t.Helper()
		template := &x509.CertificateRequest{Subject: pkix.Name{CommonName: name}}
		request, err := x509.CreateCertificateRequest(rand.Reader, template, key)
		if err != nil {
			t.Fatal(err)
		}
		for late := time.Now().Add(testTimeout); ; time.Sleep(50 * time.Millisecond) {
			code, body := g.post("/v1/enrol", string(request), nil, "Authorization", "Bearer "+token)
			if code == status && strings.Contains(body, text) {
				return
			}
			if time.Now().After(late) {
				t.Fatalf("%s: %d %s; want %d", name, code, body, status)
			}
		}
	}
	enrol(north, "a", http.StatusCreated, "")
	enrol(south, "b", http.StatusCreated, "")
	eventually(t, has("\na ", "\nb "), "edge", "device", "list", "--data", north.data)
	enrol(north, "a", http.StatusCreated, "") // a repeat needs no use, and refreshes the gateway's devices
	enrol(north, "c", http.StatusUnauthorized, "no uses left")
	claims := asJSON[[]struct{ ID string }](t, device("claims")...)
	ok(t, "", device("claims", "--end", claims[0].ID)...)
	enrol(south, "b", http.StatusUnauthorized, "it is unknown")

	// A restore applies what the fleet has revoked since the backup.
	place, restored := t.TempDir(), filepath.Join(t.TempDir(), "data")
	north.stop()
	ok(t, "", "edge", "backup", place, "--data", north.data)
	ok(t, "", device("revoke", "a")...)
	if err := os.RemoveAll(north.data); err != nil {
		t.Fatal(err)
	}
	ok(t, "", "edge", "restore", place, "-c", config, "--data", restored, "--core", cluster)
	if list := ok(t, "", "edge", "device", "list", "--data", restored); !strings.Contains(list, "revoked") {
		t.Errorf("after the restore: %s", list)
	}
}
