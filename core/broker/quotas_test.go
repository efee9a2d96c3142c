package broker

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka/kcode"
	"sluice/core/record"
)

// quotaEntityOf builds an entity of type and name pairs; the name "*" is the default.
func quotaEntityOf(parts ...string) (out []kmsg.AlterClientQuotasRequestEntryEntity) {
	for i := 0; i < len(parts); i += 2 {
		p := kmsg.NewAlterClientQuotasRequestEntryEntity()
		if p.Type = parts[i]; parts[i+1] != "*" {
			p.Name = &parts[i+1]
		}
		out = append(out, p)
	}
	return out
}

// quota sets one quota, or removes it with the value 0, and returns the code.
func (c *rawConn) quota(name string, value float64, entity ...string) int16 {
	c.t.Helper()
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Version = 1
	e := kmsg.NewAlterClientQuotasRequestEntry()
	e.Entity = quotaEntityOf(entity...)
	op := kmsg.NewAlterClientQuotasRequestEntryOp()
	op.Key, op.Value, op.Remove = name, value, value == 0
	e.Ops = append(e.Ops, op)
	req.Entries = append(req.Entries, e)
	return ask[*kmsg.AlterClientQuotasResponse](c, req).Entries[0].ErrorCode
}

// quotas describes quotas as lines "type=name ...: quota=value ...".
func (c *rawConn) quotas(strict bool, components ...kmsg.DescribeClientQuotasRequestComponent) (out []string, code int16) {
	c.t.Helper()
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	req.Version, req.Strict, req.Components = 1, strict, components
	resp := ask[*kmsg.DescribeClientQuotasResponse](c, req)
	for _, e := range resp.Entries {
		var words []string
		for _, p := range e.Entity {
			name := "*"
			if p.Name != nil {
				name = *p.Name
			}
			words = append(words, p.Type+"="+name)
		}
		for _, v := range e.Values {
			words = append(words, v.Key)
		}
		out = append(out, strings.Join(words, " "))
	}
	return out, resp.ErrorCode
}

// TestQuotasAreSetAndDescribed: what was set is found by its parts, on every node, and what cannot hold is refused.
func TestQuotasAreSetAndDescribed(t *testing.T) {
	c := startCluster(t, 1)
	conn := dialRaw(t, c.nodes[0].kafka)
	for _, set := range [][]string{{"user", "alice"}, {"user", "*"}, {"client-id", "app", "user", "alice"}, {"client-id", "*"}} {
		if code := conn.quota("producer_byte_rate", 1000, set...); code != kcode.None {
			t.Fatalf("%v: %s", set, errorName(code))
		}
	}
	if code := conn.quota("connection_creation_rate", 10, "ip", "127.0.0.9"); code != kcode.None {
		t.Fatal(errorName(code))
	}
	component := func(kind string, match kmsg.QuotasMatchType, name string) kmsg.DescribeClientQuotasRequestComponent {
		f := kmsg.NewDescribeClientQuotasRequestComponent()
		if f.EntityType, f.MatchType = kind, match; name != "" {
			f.Match = &name
		}
		return f
	}
	exact, byDefault, any := kmsg.QuotasMatchTypeExact, kmsg.QuotasMatchTypeDefault, kmsg.QuotasMatchTypeAny
	for _, test := range []struct {
		strict     bool
		components []kmsg.DescribeClientQuotasRequestComponent
		want       []string
	}{
		{false, nil, []string{"ip=127.0.0.9 connection_creation_rate", "client-id=* producer_byte_rate", "user=* producer_byte_rate", "user=alice producer_byte_rate", "user=alice client-id=app producer_byte_rate"}},
		{true, nil, nil},
		{false, []kmsg.DescribeClientQuotasRequestComponent{component("user", exact, "alice")}, []string{"user=alice producer_byte_rate", "user=alice client-id=app producer_byte_rate"}},
		{true, []kmsg.DescribeClientQuotasRequestComponent{component("user", exact, "alice")}, []string{"user=alice producer_byte_rate"}},
		{true, []kmsg.DescribeClientQuotasRequestComponent{component("user", any, "")}, []string{"user=* producer_byte_rate", "user=alice producer_byte_rate"}},
		{false, []kmsg.DescribeClientQuotasRequestComponent{component("client-id", byDefault, "")}, []string{"client-id=* producer_byte_rate"}},
	} {
		if got, code := conn.quotas(test.strict, test.components...); code != kcode.None || cmp.Diff(test.want, got) != "" {
			t.Errorf("%+v, strict %t: %s %s", test.components, test.strict, errorName(code), cmp.Diff(test.want, got))
		}
	}
	for want, f := range map[int16][]kmsg.DescribeClientQuotasRequestComponent{
		kcode.InvalidRequest:     {component("user", any, ""), component("user", any, "")},
		kcode.UnsupportedVersion: {component("group", any, "")},
	} {
		if _, code := conn.quotas(false, f...); code != want {
			t.Errorf("%+v is answered %s", f, errorName(code))
		}
	}
	for _, bad := range [][]string{{}, {"user", ""}, {"host", "x"}, {"ip", "no address"}, {"ip", "127.0.0.1", "user", "alice"}, {"user", "a", "user", "b"}} {
		if code := conn.quota("producer_byte_rate", 1000, bad...); code != kcode.InvalidRequest {
			t.Errorf("%v: %s", bad, errorName(code))
		}
	}
	if code := conn.quota("producer_byte_rate", -1, "user", "alice"); code != kcode.InvalidRequest {
		t.Errorf("a negative quota: %s", errorName(code))
	}
	if code := conn.quota("producer_byte_rate", 0, "user", "alice"); code != kcode.None {
		t.Error(errorName(code))
	}
	if got, _ := conn.quotas(true, component("user", exact, "alice")); got != nil {
		t.Errorf("after its removal there is %v", got)
	}
}

// TestClientsAreThrottled: who writes or reads more than its quota is told for how long to pause, and others are not. The metrics show who has used what.
func TestClientsAreThrottled(t *testing.T) {
	c := startCluster(t, 1)
	c.create("readings", 1, nil)
	conn := dialRaw(t, c.nodes[0].kafka) // its client id is raw
	write := func() int32 {
		req := produceRequest(9, "readings", [16]byte{}, 0, batch(record.None, strings.Repeat("x", 1000)))
		resp := ask[*kmsg.ProduceResponse](conn, req)
		if code := resp.Topics[0].Partitions[0].ErrorCode; code != kcode.None {
			t.Fatal(errorName(code))
		}
		return resp.ThrottleMillis
	}
	read := func() int32 {
		return ask[*kmsg.FetchResponse](conn, fetchOne(12, "readings", [16]byte{}, 0, 0)).ThrottleMillis
	}
	if write() != 0 || read() != 0 {
		t.Error("a client without a quota is throttled")
	}
	if code := conn.quota("producer_byte_rate", 99, "client-id", "raw"); code != kcode.None {
		t.Fatal(errorName(code))
	}
	if ms := write(); ms <= 0 || ms > 10_000 { // over a thousand bytes, of which ten seconds allow 990
		t.Errorf("a writer over its quota is told to pause for %d ms", ms)
	}
	if code := conn.quota("producer_byte_rate", 0, "client-id", "raw"); code != kcode.None {
		t.Fatal(errorName(code))
	}
	if code := conn.quota("consumer_byte_rate", 99, "user", "ANONYMOUS", "client-id", "*"); code != kcode.None {
		t.Fatal(errorName(code))
	}
	if ms := read(); ms <= 0 || ms > 20_000 {
		t.Errorf("a reader over its quota is told to pause for %d ms", ms)
	}
	var text strings.Builder
	c.nodes[0].broker.WritePrometheus(&text)
	for _, want := range []string{
		`sluice_quota_produced_bytes_total{user="ANONYMOUS",client_id=""} `, `sluice_quota_produced_bytes_total{user="",client_id="raw"} `,
		`sluice_quota_fetched_bytes_total{user="ANONYMOUS",client_id="raw"} `, `sluice_quota_request_seconds_total{user="ANONYMOUS",client_id=""} `,
		`sluice_quota_throttled_seconds_total{quota="producer_byte_rate",user="",client_id="raw"} `,
	} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
}

// TestMutationsAreThrottled: the cluster counts the partitions that a client creates and deletes, whichever node it asks. What is too much is refused, or makes an
// older client pause.
func TestMutationsAreThrottled(t *testing.T) { simulated(t, testMutationsAreThrottled) }

func testMutationsAreThrottled(t *testing.T) {
	c := startCluster(t, 3)
	create := func(conn *rawConn, version int16, topic string, partitions int32) (code int16, throttle int32) {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Version, req.TimeoutMillis = version, 30_000
		add := kmsg.NewCreateTopicsRequestTopic()
		add.Topic, add.NumPartitions, add.ReplicationFactor = topic, partitions, 1
		req.Topics = append(req.Topics, add)
		resp := ask[*kmsg.CreateTopicsResponse](conn, req)
		return resp.Topics[0].ErrorCode, resp.ThrottleMillis
	}
	conns := make([]*rawConn, len(c.nodes))
	for i, n := range c.nodes {
		conns[i] = dialRaw(t, n.kafka)
	}
	if code := conns[0].quota("controller_mutation_rate", 0.001, "user", "*"); code != kcode.None {
		t.Fatal(errorName(code))
	}
	for _, n := range c.nodes {
		c.await("all nodes to know the quota", func() bool { return n.ctl.Image().QuotasIndex() > 0 })
	}
	if code, ms := create(conns[0], 7, "first", 2); code != kcode.None || ms != 0 { // what a client begins with is changed whole
		t.Fatalf("the first topic: %s, %d ms", errorName(code), ms)
	}
	for i, conn := range conns[1:] {
		if code, ms := create(conn, 7, "second", 2); code != kcode.ThrottlingQuotaExceeded || ms <= 0 {
			t.Errorf("node %d: %s, %d ms", i+2, errorName(code), ms)
		}
	}
	deletion := kmsg.NewPtrDeleteTopicsRequest()
	deletion.Version, deletion.TopicNames, deletion.TimeoutMillis = 5, []string{"first"}, 30_000
	conn := dialRaw(t, c.nodes[1].kafka) // those that were refused are not read for a while
	if resp := ask[*kmsg.DeleteTopicsResponse](conn, deletion); resp.Topics[0].ErrorCode != kcode.ThrottlingQuotaExceeded {
		t.Errorf("a deletion: %s", errorName(resp.Topics[0].ErrorCode))
	}
	growth := kmsg.NewPtrCreatePartitionsRequest()
	growth.Version, growth.TimeoutMillis = 3, 30_000
	more := kmsg.NewCreatePartitionsRequestTopic()
	more.Topic, more.Count = "first", 5
	growth.Topics = append(growth.Topics, more)
	conn = dialRaw(t, c.nodes[2].kafka)
	if resp := ask[*kmsg.CreatePartitionsResponse](conn, growth); resp.Topics[0].ErrorCode != kcode.ThrottlingQuotaExceeded {
		t.Errorf("more partitions: %s", errorName(resp.Topics[0].ErrorCode))
	}
	if code, ms := create(dialRaw(t, c.nodes[2].kafka), 5, "third", 2); code != kcode.None || ms <= 0 {
		t.Errorf("a client that does not know the refusal: %s, %d ms", errorName(code), ms)
	}
}

// TestConnectionsAreThrottled: an address that connects too fast is turned away.
func TestConnectionsAreThrottled(t *testing.T) {
	c := startCluster(t, 1)
	conn := dialRaw(t, c.nodes[0].kafka)
	if code := conn.quota("connection_creation_rate", 1, "ip", "127.0.0.1"); code != kcode.None {
		t.Fatal(errorName(code))
	}
	served, versions := 0, kmsg.NewPtrApiVersionsRequest()
	for ; served < 100; served++ {
		other := dialRaw(t, c.nodes[0].kafka)
		if _, err := other.tryReceive(versions, other.send(versions)); err != nil {
			break
		}
	}
	if served < 10 || served > 50 { // ten seconds' worth, and one for each second that this has taken
		t.Errorf("%d connections are served", served)
	}
	if code := conn.quota("connection_creation_rate", 0, "ip", "127.0.0.1"); code != kcode.None {
		t.Fatal(errorName(code))
	}
	ask[*kmsg.ApiVersionsResponse](dialRaw(t, c.nodes[0].kafka), kmsg.NewPtrApiVersionsRequest())
}
