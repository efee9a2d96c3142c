package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/cmd/internal/doctor"
	"sluice/cmd/internal/machine"
	"sluice/internal/testkit"
)

// joinSite returns a site whose nodes have not started.
func joinSite(t *testing.T, nodes int, validity string) *site {
	s := newSite(t)
	ok(t, "", "init", s.dir, "--local", "--nodes", "127.0.0.1"+strings.Repeat(",127.0.0.1", nodes-1))
	s.remapFiles()
	for i := range nodes {
		s.edit(fmt.Sprintf("node-%d/core.yaml", i+1), strings.NewReplacer(
			"enrolment: {", "enrolment: {validity: "+validity+", ").Replace)
	}
	t.Setenv("SLUICE_BOOTSTRAP", s.remap("127.0.0.1:9092"))
	return s
}

func (s *site) admin(command string) string {
	s.Helper()
	return strings.TrimSpace(ok(s.T, "", s.as(adminCertificate, command)...))
}

// joinArgs returns the command that joins a gateway into the directory that site.ingest expects.
func (s *site) joinArgs(name, node, token string, more ...string) []string {
	return append([]string{
		"edge", "join", s.remap(node), "--token", token, "--name", name, "-c", s.path("gateway-" + name + "/edge.yaml"),
	}, more...)
}

// startJoined starts a gateway on free ports, and returns it with its HTTPS port.
func (s *site) startJoined(name string) (gateway *process, port string) {
	file := "gateway-" + name + "/edge.yaml"
	s.edit(file, func(text string) string {
		return regexp.MustCompile(`[0-9.]+:(1883|8883|8080|8443)\b`).ReplaceAllString(text, "127.0.0.1:0")
	})
	s.append(file, "report: {interval: 1s}\n")
	gateway = start(s.T, "edge", "-c", s.path(file))
	return gateway, strings.TrimPrefix(gateway.address("https"), "127.0.0.1:")
}

// onlyOverdue matches the alarm that a busy machine causes by delaying a renewal for seconds. Expiry is another alarm.
var onlyOverdue = regexp.MustCompile(`^sluice: the gateway needs attention: the gateway's certificate expires at \S+ ` +
	`and has not been renewed: check the gateway's link\s*$`)

// forwardThroughRenewals sends readings until the gateway has had four certificates, and finds each once, in order.
func (s *site) forwardThroughRenewals(name string, every time.Duration) {
	gateway, port := s.startJoined(name)
	var want strings.Builder
	certificates := map[string]bool{}
	pace := time.Tick(every)
	for i := 0; len(certificates) < 4; i++ {
		<-pace
		s.ingest(port, name, "load", strconv.Itoa(i))
		fmt.Fprintln(&want, i)
		certificates[s.read("gateway-"+name+"/data/identity/gateway.pem")] = true
		if i%int(time.Second/every) == 0 { // exit code 3 is an alarm, as for a rejected connection or a failed renewal
			r := sluice(s.T, "", "edge", "status", "--http", gateway.address("http"))
			delayed := !machine.Simulated() && onlyOverdue.MatchString(r.err)
			if r.code != 0 && !delayed {
				s.Fatalf("edge status: %+v", r)
			}
		}
	}
	eventually(s.T, func(out string) bool { return out == want.String() },
		s.as(adminCertificate, "consume mqtt --from earliest -e")...)
	s.Logf("%d readings", strings.Count(want.String(), "\n"))
}

func TestJoinAndRenewUnderLoad(t *testing.T) { simulated(t, testJoinAndRenewUnderLoad) }

func testJoinAndRenewUnderLoad(t *testing.T) {
	s := joinSite(t, 3, "10s")
	var starting []func()
	for _, node := range []string{"node-1", "node-2", "node-3"} {
		starting = append(starting, background(t, []string{"core", "-c", s.path(node + "/core.yaml")}))
	}
	for _, await := range starting {
		await()
	}
	s.admin("topic create mqtt -p 1")

	// All nodes serve one token at once.
	token, results := s.admin("gateways token pump-* --uses 2"), make([]result, 6)
	var joining sync.WaitGroup
	for i := range results {
		args := s.joinArgs(fmt.Sprint("pump-", i), fmt.Sprintf("127.0.0.1:9%d92", i%3), token)
		joining.Go(func() { results[i] = sluice(t, "", args...) })
	}
	joining.Wait()
	joined := slices.DeleteFunc(slices.Clone(results), func(r result) bool { return strings.Contains(r.err, "used up") })
	if len(joined) != 2 || joined[0].code+joined[1].code != 0 {
		t.Fatalf("two gateways should have joined: %+v", results)
	}
	s.await("used up|2 of 2", "gateways tokens")

	ok(t, "", s.joinArgs("depot", "127.0.0.1:9192", s.admin("gateways token depot"))...)
	s.forwardThroughRenewals("depot", 50*time.Millisecond)
	s.await(`"action":"Enrol"|joined with the token|renewed; serial number`, "consume sluice.audit --from earliest -e")
}

func TestJoinAndRenewThroughTinyproxy(t *testing.T) {
	if _, err := exec.LookPath("tinyproxy"); err != nil {
		t.Skip("the test needs tinyproxy")
	}
	s := joinSite(t, 1, "30s")
	core, port := start(t, "core", "-c", s.path("node-1/core.yaml")), freePort(t)
	_, kafkaPort, _ := strings.Cut(core.address("kafka"), ":")
	proxy := exec.CommandContext(t.Context(), "tinyproxy", "-d", "-c", write(t, fmt.Sprintf(
		"Port %s\nListen 127.0.0.1\nBasicAuth gateway sesame\nConnectPort %s\nTimeout 600\nMaxClients 50\nLogFile %q\n",
		port, kafkaPort, s.path("proxy.log"))))
	if err := proxy.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = proxy.Wait() }) // it is killed
	s.admin("topic create mqtt -p 1")
	join := s.joinArgs("depot", "127.0.0.1:9092", s.admin("gateways token depot"),
		"--proxy", "http://127.0.0.1:"+port, "--proxy-user", "gateway", "--proxy-password-file")
	ok(t, "", append(join, write(t, "sesame"))...)
	s.forwardThroughRenewals("depot", 500*time.Millisecond) // on a busy machine, more handshakes delay the renewals
	r := sluice(t, "", append(join, write(t, "wrong"), "--timeout", "0s")...)
	if r.code != 1 || !strings.Contains(r.err, "check the proxy's user and password") {
		t.Errorf("with a wrong password: %+v", r)
	}
	// Three exchanges to join, one at the start, three for each renewal, and the uplink's for each certificate.
	if n := strings.Count(s.read("proxy.log"), "CONNECT "+core.address("kafka")); n < 3+1+3*3+3 {
		t.Errorf("the proxy has made only %d tunnels", n)
	}
}

func TestJoinedGatewayExpiresAndIsRevoked(t *testing.T) {
	simulated(t, testJoinedGatewayExpiresAndIsRevoked)
}

func testJoinedGatewayExpiresAndIsRevoked(t *testing.T) {
	s := joinSite(t, 1, "5s")
	core := start(t, "core", "-c", s.path("node-1/core.yaml"))
	ok(t, "", s.joinArgs("depot", "127.0.0.1:9092", s.admin("gateways token depot"))...)
	core.stop()
	s.edit("node-1/core.yaml", strings.NewReplacer("validity: 5s, ", "").Replace)
	start(t, "core", "-c", s.path("node-1/core.yaml"))
	s.await("expired", "gateways certificates")

	gateway, _ := s.startJoined("depot")
	send := func(value string) { // without TLS, which an expired certificate prevents
		password := s.read("gateway-depot/device.password")
		url := "http://" + gateway.address("http") + "/v1/ingest/a"
		if code, text := s.request("POST", url, "device", password, strconv.Quote(value)); code != 200 {
			t.Fatalf("ingest: %d %s", code, text)
		}
	}
	send("buffered")
	awaitGatewayStatus(t, gateway, 3, "approval is required (expired): sluice gateways approve depot ")
	found := findings(t, 1, "-c", s.path("gateway-depot/edge.yaml"), "--timeout", "2s")
	expect(t, found, "certificates", doctor.Error, "expired")
	s.admin("gateways approve --expired")
	s.await("buffered", "consume mqtt --from earliest -e")
	s.await("certificate  |expires at", "gateways show depot")

	// The certificate is a gateway's, and only on the Kafka listener.
	file := s.path("gateway-depot/data/identity/gateway.pem")
	as := func(command string) result {
		return sluice(t, "x\n", append(strings.Fields(command), "--tls-ca", s.path("person/cluster.pem"),
			"--tls-cert", file, "--tls-key", file)...)
	}
	for _, command := range []string{"produce sluice.enrolment", "gateways token x"} {
		if r := as(command); r.code != 1 || !strings.Contains(strings.ToLower(r.err), "authoriz") {
			t.Errorf("%s: %+v", command, r)
		}
	}
	if r := as(s.remap("cluster status --http 127.0.0.1:9644")); r.code != 1 || strings.Contains(r.err, "permission") {
		t.Errorf("the HTTP port has completed the handshake: %+v", r)
	}

	// A node was stolen, so the gateway CA is replaced.
	before := s.read("gateway-depot/data/identity/gateway.pem")
	ok(t, "", "init", s.dir, "--revoke", "node-1")
	testkit.Until(t, "a new certificate", func() bool {
		return s.read("gateway-depot/data/identity/gateway.pem") != before
	})
	send("after the replacement")
	s.await("after the replacement", "consume mqtt --from earliest -e")

	s.admin("gateways revoke depot")
	eventually(t, func(string) bool { return as("topic list --timeout 1s").code != 0 }, "version")
	send("revoked")
	awaitGatewayStatus(t, gateway, 3, "cannot renew the certificate: the gateway depot is revoked")
	if got := s.admin("consume mqtt --from earliest -e"); strings.Contains(got, "revoked") {
		t.Errorf("a revoked gateway has forwarded: %q", got)
	}
}

func TestJoinAnExistingCluster(t *testing.T) { simulated(t, testJoinAnExistingCluster) }

func testJoinAnExistingCluster(t *testing.T) {
	s := joinSite(t, 1, "1h")
	s.edit("node-1/core.yaml", func(text string) string {
		return regexp.MustCompile(`(?m)^enrolment:.*\n`).ReplaceAllString(text, "")
	})
	for _, file := range []string{"authority/gateway-ca.pem", "node-1/gateway-ca.pem"} {
		if err := os.Remove(s.path(file)); err != nil {
			t.Fatal(err)
		}
	}
	core := start(t, "core", "-c", s.path("node-1/core.yaml"))
	if r := sluice(t, "", s.as(adminCertificate, "gateways token depot")...); r.code != 1 ||
		!strings.Contains(r.err, "does not admit gateways") {
		t.Errorf("without the settings: %+v", r)
	}
	core.stop()
	_, line, _ := strings.Cut(sluice(t, "", "init", s.dir, "--enrolment").err, "  node-1: ")
	s.append("node-1/core.yaml", line)
	start(t, "core", "-c", s.path("node-1/core.yaml"))

	// The packaged file keeps its comments and settings, and a second run changes nothing.
	packaged, err := os.ReadFile("../../deploy/package/edge.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(s.path("edge.yaml"), append(packaged, "timezone: Europe/Paris\n"...), 0o644); err != nil {
		t.Fatal(err)
	}
	join := []string{"edge", "join", "tls://" + s.remap("127.0.0.1:9092"), "-c", s.path("edge.yaml"),
		"--data", s.path("data"), "--token-file", write(t, s.admin("gateways token depot"))}
	ok(t, "", join...)
	first := s.read("edge.yaml") + s.read("data/identity/gateway.pem") + s.read("device.password")
	if !has("# Listen addresses for devices", "#routing:", "timezone: Europe/Paris", "name: depot", "publicKey:")(first) {
		t.Errorf("the configuration is\n%s", s.read("edge.yaml"))
	}
	ok(t, "", join...)
	if s.read("edge.yaml")+s.read("data/identity/gateway.pem")+s.read("device.password") != first {
		t.Errorf("a repeated join has changed the files:\n%s", s.read("edge.yaml"))
	}
	ok(t, "", "config", "check", s.path("edge.yaml"), s.path("node-1/core.yaml"))

	// A revocation includes the certificate that the gateway had from `sluice init`.
	ok(t, "", "init", s.dir, "--gateways", "depot")
	list := s.as("gateway-depot/gateway", "topic list --timeout 1s")
	eventually(t, func(string) bool { return sluice(t, "", list...).code == 0 }, "version")
	s.admin("gateways revoke depot")
	eventually(t, func(string) bool { return strings.Contains(sluice(t, "", list...).err, "certificate") }, "version")
}
