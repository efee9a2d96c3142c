//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/client"
	"sluice/core/systopic"
)

// replicatedGateway is the gateway dc of a whole site. It has the second and third server that `sluice init --local`
// writes, because another gateway has the ports of the first.
type replicatedGateway struct {
	*wholeSite
	accepted []string
}

// replicatedHTTPS are the addresses by server.
var replicatedHTTPS = map[int]string{2: port(8463), 3: port(8483)}

func (s *wholeSite) addReplicatedGateway() *replicatedGateway {
	g := &replicatedGateway{wholeSite: s}
	s.run(s.sluice, "init", s.dir, "--gateways", "dc=127.0.0.1", "--replicated")
	s.admin("topic create mqtt.dc -p 1")
	for server := range replicatedHTTPS {
		s.configure(g.file(server), "routing: [{filter: '#', topic: mqtt.dc}]\nreport: {interval: 1s}\n")
		g.start(server)
	}
	g.send()
	g.checkPermissions()
	return g
}

func (*replicatedGateway) file(server int) string {
	return fmt.Sprintf("gateway-dc/edge-%d.yaml", server)
}

func (g *replicatedGateway) start(server int) {
	g.running[g.file(server)] = launch(g.T, "serves", nil, g.sluice, "edge", "-c", g.path(g.file(server)))
}

// send returns the server that has acknowledged a message.
func (g *replicatedGateway) send() (active int) {
	g.Helper()
	text := fmt.Sprintf(`{"note":"number %d"}`, len(g.accepted))
	wait(g.T, "a server of the replicated gateway accepts a message", func() (err error) {
		for server, https := range replicatedHTTPS {
			_, refused := g.request("POST", https+"/v1/ingest/notes", "device", "gateway-dc/device.password", text)
			if refused == nil {
				active = server
				return nil
			}
			err = errors.Join(err, refused)
		}
		return err
	})
	g.accepted = append(g.accepted, text)
	return active
}

// loseActiveServer destroys it just after an acknowledgement, and replaces it with an empty one.
func (g *replicatedGateway) loseActiveServer() {
	lost := g.send()
	kill(g.T, g.running[g.file(lost)])
	noError(g.T, os.RemoveAll(g.path(fmt.Sprint("gateway-dc/data-", lost))))
	g.check()
	g.start(lost)
	http := portNumber(8080 + 20*(lost-1))
	g.expect(fmt.Sprintf(`dc is replicated: active \S+; standby \S+:%s\n`, http), g.admin, "gateways")
}

func (g *replicatedGateway) check() {
	g.Helper()
	g.send()
	wait(g.T, "each message of the replicated gateway is in its topic once", func() error {
		var got []string
		for _, r := range g.records("mqtt.dc") {
			got = append(got, string(r.Value))
		}
		if !slices.Equal(got, g.accepted) {
			return fmt.Errorf("it has %q, want %q", got, g.accepted)
		}
		return nil
	})
}

// checkPermissions verifies that the gateway may trim its topic but not delete it, and that no other role may read it.
func (g *replicatedGateway) checkPermissions() {
	topic := systopic.StateOf("dc")
	as := func(certificate string) *kgo.Client {
		files := client.TLS{
			Cert: g.path(certificate + ".pem"), Key: g.path(certificate + ".key"), CA: g.path("gateway-dc/clients.pem"),
		}
		options, err := client.Options(files, client.SASL{}, nil)
		noError(g.T, err)
		return clientOf(g.T, append(options, kgo.SeedBrokers(g.brokers...), kgo.ConsumeTopics(topic))...)
	}
	own := kadm.NewClient(as("gateway-dc/gateway"))
	trimmed, err := own.DeleteRecords(g.Context(), kadm.Offsets{topic: {0: {Topic: topic}}})
	noError(g.T, err, trimmed.Error())
	if _, err := own.DeleteTopic(g.Context(), topic); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		g.Errorf("the gateway's attempt to delete its topic returned %v", err)
	}
	g.run(g.sluice, "init", g.dir, "--gateways", "other")
	for _, certificate := range []string{"gateway-other/gateway", "backup/backup", "bridge/bridge"} {
		if err := as(certificate).PollFetches(g.Context()).Err(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			g.Errorf("reading the topic as %s returned %v", certificate, err)
		}
	}
	for _, r := range g.records(topic) {
		if strings.Contains(string(r.Value), "PRIVATE KEY") {
			g.Errorf("offset %d of %s has a private key", r.Offset, topic)
		}
	}
}
