//go:build upgrade

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	pahov3 "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"sluice/core/porttest"
)

// Addresses of the additional parts of fded536.tar.gz.
const (
	unsentEdge  = "127.0.0.1:29081"
	secondKafka = "127.0.0.1:29192"
	secondNode  = "127.0.0.1:29193"
	secondHTTP  = "127.0.0.1:29744"
	bridgePage  = "127.0.0.1:29090"
)

var readCommitted = kgo.FetchIsolationLevel(kgo.ReadCommitted())

func (a archive) checkFded536() {
	a.checkTopics()
	a.checkGroups()
	a.checkForwarded()
	a.checkRetained()
	a.checkSession() // this check and the next publish, so they follow checkForwarded
	a.checkDevices()
	a.checkUser()

	second := node{id: 1, data: "second", kafka: secondKafka, peer: secondNode, http: secondHTTP}
	a.launch("sluice core 1 serves", "sluice", second.args()...)
	a.checkTransactions()
	a.checkStoredAlert()
	a.launchBridge()
	a.checkHistory()
	a.checkAlertResolves()
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// client returns a Kafka client and a context for its requests.
func (a archive) client(kafka string, opts ...kgo.Opt) (*kgo.Client, context.Context) {
	a.t.Helper()
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(kafka))...)
	if err != nil {
		a.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(a.t.Context(), patience)
	a.t.Cleanup(func() { cancel(); c.Close() })
	return c, ctx
}

func (a archive) checkTopics() {
	t := a.t
	same(t, "plain", values(t, archiveKafka, "plain"), series("p%d", 900))
	a.checkSetting(kmsg.ConfigResourceTypeTopic, "plain", "max.message.bytes", "500000")
	orders := append(series("c%d", 100), "end1", "end2")
	same(t, "committed orders", values(t, archiveKafka, "orders", readCommitted), orders)
	same(t, "all orders", values(t, archiveKafka, "orders"), append(orders, series("a%d", 30)...))
	equal(t, "jobs", values(t, archiveKafka, "jobs"), series("j%d", 40))
}

func (a archive) checkSetting(kind kmsg.ConfigResourceType, resource, name, want string) {
	a.t.Helper()
	c, ctx := a.client(archiveKafka)
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kind, ResourceName: resource, ConfigNames: []string{name}},
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil || len(resp.Resources) != 1 || len(resp.Resources[0].Configs) != 1 {
		a.t.Fatalf("describe %s of %s: %+v, %v", name, resource, resp, err)
	}
	config := kadm.Config{Value: resp.Resources[0].Configs[0].Value}
	equal(a.t, name+" of "+resource, config.MaybeValue(), want)
}

func (a archive) checkGroups() {
	a.checkOffsets(archiveKafka, "classic", "plain", 100, 101, 102)
	a.checkOffsets(archiveKafka, "modern", "plain", 200, 201, 202)
	a.checkSetting(kmsg.ConfigResourceTypeGroupConfig, "modern", "consumer.session.timeout.ms", "50000")
	c, ctx := a.client(archiveKafka)
	adm := kadm.NewClient(c)
	groups, err := adm.DescribeConsumerGroups(ctx, "modern")
	if err := errors.Join(err, groups.Error()); err != nil || len(groups) != 1 {
		a.t.Errorf("modern is not a KIP-848 group: %+v, %v", groups, err)
	}
	shares, err := adm.DescribeShareGroupOffsets(ctx, "queue")
	if o, _ := shares["queue"].Offsets.Lookup("jobs", 0); err != nil || o.StartOffset != 25 || o.Lag != 15 {
		a.t.Errorf("the share group has %+v, %v; want start offset 25 and lag 15", shares, err)
	}
}

// checkOffsets compares a group's committed offsets in partitions 0, 1 and so on.
func (a archive) checkOffsets(kafka, group, topic string, want ...int64) {
	a.t.Helper()
	c, ctx := a.client(kafka)
	offsets, err := kadm.NewClient(c).FetchOffsets(ctx, group)
	if err := errors.Join(err, offsets.Error()); err != nil {
		a.t.Fatalf("offsets of %s: %v", group, err)
	}
	var got []int64
	for p := range int32(len(offsets[topic])) {
		got = append(got, offsets[topic][p].At)
	}
	equal(a.t, "offsets of "+group, got, want)
}

// checkForwarded starts the second gateway, which has the in-flight readings, and checks the output of both.
func (a archive) checkForwarded() {
	t := a.t
	g := &gateway{http: unsentEdge}
	g.process = a.launch("sluice-edge serves", "sluice-edge", "-c", "unsent.yaml")
	wait(t, "the second gateway has forwarded everything, and its only alarm is about the copy", func() error {
		s, err := g.status()
		if u := s.Uplink; err == nil && (u.Backlog > 0 || len(u.Alarms) != 1 || u.Alarms[0].Kind != "copied") {
			err = fmt.Errorf("%+v", u)
		}
		return err
	})
	want := slices.Concat(series(`{"n":%d}`, 400), series("kept %d", 20), series("queued %d", 15))
	same(t, "mqtt", values(t, archiveKafka, "mqtt"), want)
	equal(t, "alarms", values(t, archiveKafka, "alarms"), series("alarm %d", 20))
}

// checkSession resumes a session without subscribing. A new command arrives only if the subscription was kept.
func (a archive) checkSession() {
	t := a.t
	got := make(chan string, 100)
	o := pahov3.NewClientOptions().AddBroker("tcp://" + archiveMQTT).SetClientID("keeper").SetCleanSession(false)
	o.SetDefaultPublishHandler(func(_ pahov3.Client, m pahov3.Message) { got <- string(m.Payload()) })
	c := pahov3.NewClient(o)
	done(t, c.Connect())
	defer c.Disconnect(100)
	done(t, c.Publish("commands/new", 1, false, "new"))
	for _, want := range append(series("queued %d", 15), "new") {
		select {
		case m := <-got:
			equal(t, "message for keeper", m, want)
		case <-time.After(patience):
			t.Fatalf("keeper did not get %q", want)
		}
	}
}

func (a archive) checkDevices() {
	t := a.t
	type device struct {
		Name                     string
		Fleet, Revoked, Password bool
		Certificates             int
	}
	var devices []device
	runJSON(t, &devices, current(t).program("sluice-edge"), "device", "list", "--data", filepath.Join(a.dir, "gateway"))
	equal(t, "devices", devices, []device{
		{Name: "pump-10", Fleet: true, Password: true},
		{Name: "pump-7", Password: true},
		{Name: "pump-8", Revoked: true},
		{Name: "pump-9", Certificates: 1},
	})
	for _, c := range []struct {
		user, password, topic string
		want                  int
	}{
		{"pump-7", "pump-7-password", "plant/pump-7/level", http.StatusOK},
		{"pump-7", "pump-7-password", "plant/pump-8/level", http.StatusForbidden},
		{"pump-7", "wrong", "plant/pump-7/level", http.StatusUnauthorized},
		{"pump-8", "pump-8-password", "plant/pump-8/level", http.StatusForbidden},
		{"pump-10", "pump-10-password", "plant/pump-10/level", http.StatusOK},
	} {
		url := fmt.Sprintf("http://%s:%s@%s/v1/ingest/%s", c.user, c.password, archiveEdge, c.topic)
		resp, err := web.Post(url, "text/plain", strings.NewReader("1"))
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		equal(t, "status of "+url, resp.StatusCode, c.want)
	}
}

// checkUser restarts the core node with a SASL listener, because the archive's own listener takes no passwords.
func (a archive) checkUser() {
	t := a.t
	type acl struct{ Principal, Permission, Operation, ResourceType, PatternType, Resource string }
	var acls []acl
	runJSON(t, &acls, current(t).program("sluice"), "acl", "list", "-b", archiveKafka)
	equal(t, "ACLs", acls, []acl{
		{"User:alice", "allow", "read", "group", "prefixed", "analysis"},
		{"User:alice", "allow", "read", "topic", "literal", "plain"},
		{"User:alice", "deny", "all", "topic", "literal", "secret"},
	})
	type quota struct {
		Entity map[string]string
		Quotas map[string]float64
	}
	var quotas []quota
	runJSON(t, &quotas, current(t).program("sluice"), "quota", "list", "-b", archiveKafka)
	equal(t, "quotas", quotas, []quota{
		{map[string]string{"user": "alice"}, map[string]float64{"producer_byte_rate": 1_000_000}},
	})

	listener := porttest.Address(t)
	a.write("sasl.yaml", "listeners: [{name: users, listen: '"+listener+"', login: {protocol: SASL_PLAINTEXT}}]")
	a.core.stop()
	a.launchCore("-c", "sasl.yaml")
	alice := scram.Auth{User: "alice", Pass: "alice-password"}
	for _, mechanism := range []sasl.Mechanism{alice.AsSha256Mechanism(), alice.AsSha512Mechanism()} {
		same(t, "plain by "+mechanism.Name(), values(t, listener, "plain", kgo.SASL(mechanism)), series("p%d", 900))
		c, ctx := a.client(listener, kgo.SASL(mechanism))
		if _, err := kadm.NewClient(c).ListTopics(ctx, "secret"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("alice describes the topic secret: %v, want TOPIC_AUTHORIZATION_FAILED", err)
		}
	}
}

func (a archive) write(name, text string) {
	a.t.Helper()
	if err := os.WriteFile(filepath.Join(a.dir, name), []byte(text), 0o600); err != nil {
		a.t.Fatal(err)
	}
}

// checkTransactions reads to the end of the topic, which requires that the node has aborted the open transaction.
func (a archive) checkTransactions() {
	t := a.t
	equal(t, "committed payments", values(t, secondKafka, "payments", readCommitted), series("c%d", 20))
	all := slices.Concat(series("c%d", 20), series("a%d", 10), series("o%d", 5))
	same(t, "all payments", values(t, secondKafka, "payments"), all)
	a.checkOffsets(secondKafka, "copier", "payments", 10)
}
