package broker

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/acl"
	"sluice/core/peer"
)

// relayed returns a client that reaches the cluster through one node, as somebody.
func (n *testNode) relayed(who Client, opts ...kgo.Opt) *kgo.Client {
	n.t.Helper()
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return n.broker.Dial(ctx, who, addr) }
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(n.broker.RelayAddr()), kgo.Dialer(dial), kgo.DisableClientMetrics()}, opts...)...)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(cl.Close)
	return cl
}

// A client of the HTTP port writes and reads through one node what others lead, and has the rights of its user on each of them.
func TestRelay(t *testing.T) { simulated(t, testRelay) }

func testRelay(t *testing.T) {
	c := startClusterWith(t, 3, func(n *testNode) { n.rights = acl.Rules{SuperUsers: []string{"User:root"}, Closed: true} })
	ctx := testContext(t)
	root := c.node(1).relayed(Client{"User:root", "192.0.2.1"})
	created, err := kadm.NewClient(root).CreateTopic(ctx, 12, 3, nil, "t")
	if err != nil || created.Err != nil {
		t.Fatal(err, created.Err)
	}
	c.known("t")
	leaders := map[int32]bool{}
	for p := range int32(12) {
		leaders[c.steady("t", p)] = true
		r := &kgo.Record{Topic: "t", Partition: p, Value: fmt.Append(nil, "value ", p)}
		if err := c.node(1).relayed(Client{"User:root", "192.0.2.1"}, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(ctx, r).FirstErr(); err != nil {
			t.Fatalf("partition %d: %v", p, err)
		}
	}
	if len(leaders) != 3 {
		t.Fatalf("nodes %v lead the topic, so this proves little", leaders)
	}
	reader := c.node(2).relayed(Client{"User:root", "192.0.2.1"}, kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for got := 0; got < 12; {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		got += fetches.NumRecords()
	}
	alice := kadm.NewClient(c.node(3).relayed(Client{"User:alice", "192.0.2.7"}))
	if _, err := alice.DeleteTopic(ctx, "t"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("alice deletes a topic: %v", err)
	}
}

func FuzzIntroduction(f *testing.F) {
	body := peer.Encode(Client{"User:alice", "::1"})
	f.Add(append(binary.BigEndian.AppendUint16(nil, uint16(len(body))), body...))
	f.Fuzz(func(t *testing.T, raw []byte) {
		r := bytes.NewReader(raw)
		who, err := readIntroduction(r)
		if err == nil && who.Principal == "" {
			t.Fatal("a client without a name")
		}
		if read := len(raw) - r.Len(); read > 2 && read > 2+int(binary.BigEndian.Uint16(raw)) {
			t.Fatalf("%d bytes were read", read)
		}
	})
}
