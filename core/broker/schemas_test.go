package broker

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/record"
	"sluice/core/schema"
	"sluice/core/schema/registry"
	"sluice/core/serde"
)

var anybody = registry.Caller{Principal: "User:ANONYMOUS"}

// registerFixed registers an Avro schema that differs for each n.
func registerFixed(node *testNode, subject string, n int) (schema.Version, error) {
	text := fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":"f%d","type":"int","default":0}]}`, n)
	q := registry.Registration{Subject: subject, Draft: registry.Draft{Text: text}}
	return registry.New(node.broker.Schemas()).Register(testContext(node.t), anybody, q)
}

func TestSchemasThroughEveryNode(t *testing.T) { simulated(t, testSchemasThroughEveryNode) }

func testSchemasThroughEveryNode(t *testing.T) {
	c := startCluster(t, 3)
	versions := make([]schema.Version, 9)
	var running sync.WaitGroup
	for i := range versions {
		running.Go(func() {
			var err error
			if versions[i], err = registerFixed(c.nodes[i%3], "s", i); err != nil {
				t.Error(err)
				return
			}
			other := registry.New(c.nodes[(i+1)%3].broker.Schemas())
			if got, err := other.Schema(testContext(t), anybody, versions[i].ID); got.Text != versions[i].Text {
				t.Errorf("id %d on another node: %q, %v", versions[i].ID, got.Text, err)
			}
		})
	}
	running.Wait()
	numbers := map[int32]bool{}
	for _, v := range versions {
		numbers[v.Number] = v.Number == v.ID
	}
	if want := "map[1:true 2:true 3:true 4:true 5:true 6:true 7:true 8:true 9:true]"; fmt.Sprint(numbers) != want {
		t.Fatalf("versions: %v", numbers)
	}

	leader := c.node(c.steady(meta.SchemaTopic, 0))
	survivor, last := c.nodes[int(leader.id)%3], c.nodes[int(leader.id+1)%3]
	if err := leader.stop(); err != nil {
		t.Fatal(err)
	}
	if v, err := registerFixed(survivor, "s", 100); err != nil || v.ID != 10 {
		t.Fatalf("after a change of leader: %+v, %v", v, err)
	}
	if err := last.stop(); err != nil {
		t.Fatal(err)
	}
	got, err := registry.New(survivor.broker.Schemas()).Schema(testContext(t), anybody, versions[0].ID)
	if got.Text != versions[0].Text {
		t.Errorf("a known id without a majority: %q, %v", got.Text, err)
	}
}

func TestSchemaValidation(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	node, on := c.nodes[0], "confluent.value.schema.validation"
	const strategy = "confluent.value.subject.name.strategy"
	c.create("t", 1, map[string]string{on: "true"})
	c.create("keys", 1, map[string]string{"confluent.key.schema.validation": "true"})
	c.create("records", 1, map[string]string{on: "true", strategy: "RecordNameStrategy"})
	c.create("both", 1, map[string]string{on: "true",
		strategy: "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy"})
	var first schema.Version
	for i, subject := range []string{"t-value", "keys-key", "acme.R", "both-acme.R", "t-value"} {
		v, err := registerFixed(node, subject, i)
		if err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			first = v
		}
	}
	r := registry.New(node.broker.Schemas())
	if _, err := r.Delete(testContext(t), anybody, "t-value", 2, false); err != nil {
		t.Fatal(err)
	}
	guid, _ := schema.ParseGUID(first.GUID)
	b := record.NewBuilder(record.BuilderOptions{Codec: record.Gzip})
	b.Add(1, nil, nil, nil)
	for id := range int32(6) {
		b.Add(1, serde.Frame(id+1, nil), serde.Frame(id+1, nil), nil)
	}
	b.Add(1, nil, []byte("plain"), nil)
	b.Add(1, nil, []byte{2}, []record.Header{{Key: serde.ValueHeader, Value: append([]byte{1}, guid[:]...)}})
	conn := dialRaw(t, node.kafka)
	for topic, want := range map[string]string{
		"t": "[2 3 4 5 6 7]", "keys": "[1 3 4 5 6]", "records": "[1 2 4 5 6 7 8]", "both": "[1 2 3 5 6 7 8]",
	} {
		resp := conn.produce(produceRequest(9, topic, [16]byte{}, 0, b.Build(nil)))
		var rejected []int32
		for _, e := range resp.ErrorRecords {
			rejected = append(rejected, e.RelativeOffset)
		}
		if resp.ErrorCode != kcode.InvalidRecord || fmt.Sprint(rejected) != want {
			t.Fatalf("%s: %s for the records %v, want %s", topic, errorName(resp.ErrorCode), rejected, want)
		}
		const reason = "The schema id 2 of the record's value is not registered under the subject t-value."
		if topic == "t" && *resp.ErrorMessage != reason {
			t.Errorf("the reason is %q", *resp.ErrorMessage)
		}
	}

	v, err := registerFixed(node, "t-value", 50) // the node's replica does not have it yet
	b = record.NewBuilder(record.BuilderOptions{})
	b.Add(1, nil, serde.Frame(v.ID, nil), nil)
	resp := conn.produce(produceRequest(9, "t", [16]byte{}, 0, b.Build(nil)))
	if err != nil || resp.ErrorCode != kcode.None || resp.BaseOffset != 0 {
		t.Errorf("a new schema: %v, %s at offset %d", err, errorName(resp.ErrorCode), resp.BaseOffset)
	}
}

func TestSchemasNeedAFinalizedUpgrade(t *testing.T) {
	t.Parallel()
	c := startClusterWith(t, 1, func(n *testNode) { n.level = meta.LevelSchemas - 1 })
	ctx, adm := testContext(t), c.admin()
	_, registering := registerFixed(c.nodes[0], "s", 1)
	validated, _ := adm.CreateTopic(ctx, 1, 1, map[string]*string{"confluent.key.schema.validation": new("true")}, "t")
	own, _ := adm.CreateTopic(ctx, 1, 1, nil, meta.SchemaTopic)
	for _, message := range []string{fmt.Sprint(registering), validated.ErrMessage, own.ErrMessage} {
		if !strings.Contains(message, "run `sluice cluster finalize`") {
			t.Errorf("got %q", message)
		}
	}
	if list, err := registry.New(c.nodes[0].broker.Schemas()).Subjects(ctx, anybody, "", true); err != nil || list != nil {
		t.Errorf("subjects: %v, %v", list, err)
	}
}

// framedBatch has one record whose key and value have a schema id.
func framedBatch(id int32) record.Batch {
	b := record.NewBuilder(record.BuilderOptions{})
	b.Add(time.Now().UnixMilli(), serde.Frame(id, nil), serde.Frame(id, nil), nil)
	return b.Build(nil)
}

func proveSchemaValidation(part string) func(*proof) {
	return func(p *proof) {
		p.create()
		p.send(framedBatch(99), kcode.None)
		p.alter("confluent."+part+".schema.validation", "true")
		p.send(framedBatch(99), kcode.InvalidRecord)
	}
}

func proveSubjectStrategy(part string) func(*proof) {
	return func(p *proof) {
		v, err := registerFixed(p.c.nodes[0], "acme.R", 1)
		if err != nil {
			p.Fatal(err)
		}
		p.create("confluent." + part + ".schema.validation=true")
		p.send(framedBatch(v.ID), kcode.InvalidRecord)
		p.alter("confluent."+part+".subject.name.strategy", meta.RecordNameStrategy)
		p.send(framedBatch(v.ID), kcode.None)
	}
}

func TestSpellingOfNumbersIsNoNewSchema(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r, ctx := registry.New(startCluster(t, 1).nodes[0].broker.Schemas()), testContext(t)
		draft := func(number string) registry.Draft {
			return registry.Draft{
				Text: `{"type":"record","name":"R","fields":[{"name":"gain","type":"double","default":` + number + `}]}`}
		}
		for i, c := range []struct {
			subject, number string
			id, version     int32
		}{{"a", "0.0001", 1, 1}, {"a", "1.0E-4", 1, 1}, {"b", "1e-04", 1, 1}, {"a", "1.0E-3", 2, 2}, {"a", "0.001", 2, 2}} {
			v, err := r.Register(ctx, anybody, registry.Registration{Subject: c.subject, Draft: draft(c.number)})
			found, failed := r.Lookup(ctx, anybody, c.subject, draft(c.number), false)
			if err != nil || failed != nil || v.ID != c.id || v.Number != c.version || found.ID != c.id {
				t.Errorf("step %d: registered %+v, %v; found %+v, %v", i, v, err, found, failed)
			}
		}
	})
}
