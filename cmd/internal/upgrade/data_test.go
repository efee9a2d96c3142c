//go:build upgrade

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	pahov3 "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// box is a core node with a gateway, and what was acknowledged there.
type box struct {
	t       *testing.T
	core    *node
	gateway *gateway
	want    map[string][]string // topic: values, each once
	states  map[string]string   // of the compacted topic: the last value of each key
	waiting []string            // for a subscriber that is away
}

// Data that a release has written opens whole in this one, is written on, opens in the old release again, and once more in this one, which then takes
// its own formats. Each of them ends with readings that were sent and not answered.
func TestData(t *testing.T) {
	eachRelease(t, func(t *testing.T, old release) {
		older := olderFormats(t, old)
		b := &box{t: t, core: newNode(t, 1), want: map[string][]string{}, states: map[string]string{}}
		b.gateway = newGateway(t, b.core.kafka)
		now := current(t)
		b.start(old)
		b.create()
		b.subscriber(false).Disconnect(100)
		b.write("first")
		b.cut("unsent")
		for _, step := range []struct {
			name string
			by   release
		}{{"upgraded", now}, {"went back", old}, {"upgraded again", now}} {
			t.Log(step.name)
			b.start(step.by)
			b.check()
			b.write(step.name)
			b.cut(step.name + ", unsent")
		}
		b.start(now)
		b.finalize(older.gateway)
		b.check()
		b.write("final")
		b.cut("final, unsent")
		b.start(now)
		b.check()
		b.messagesThatWaited()
		b.gateway.stop()
		if !older.gateway { // finalising changed nothing, so a rollback must still work
			b.gateway.run(t, old)
			b.publish("rolled back", "plant/1/level")
			b.check()
			return
		}
		out, err := try(t, old.program("sluice-edge"), b.gateway.args()...)
		t.Logf("the old gateway says on finalised data: %v, %s", err, out)
		if err == nil || !strings.Contains(out, "newer release") {
			t.Error("it should say that the data is of a newer release")
		}
	})
}

func (b *box) start(r release) {
	b.core.run(b.t, r)
	b.gateway.run(b.t, r)
}

// finalize ends the time in which the old release can be started again. A gateway format that is not older is
// final from the start.
func (b *box) finalize(olderFormat bool) {
	b.t.Helper()
	if s, err := b.gateway.status(); err != nil || s.Format.Final == olderFormat {
		b.t.Errorf("before it is finalised the gateway says %+v, %v", s.Format, err)
	}
	finalize(b.t, b.core)
	run(b.t, current(b.t).program("sluice-edge"), "finalize", "--data", b.gateway.data)
	if s, err := b.gateway.status(); err != nil || !s.Format.Final {
		b.t.Errorf("the finalised gateway says %+v, %v", s.Format, err)
	}
}

func (b *box) client(opts ...kgo.Opt) *kgo.Client {
	b.t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(b.core.kafka), kgo.UnknownTopicRetries(-1)}, opts...)...)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(c.Close)
	return c
}

func (b *box) deadline() context.Context {
	ctx, cancel := context.WithTimeout(b.t.Context(), patience)
	b.t.Cleanup(cancel)
	return ctx
}

const (
	group     = "readers"
	committed = 42
)

// codecs are the topics of records that a client compresses.
var codecs = map[string]kgo.CompressionCodec{
	"plain": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

func (b *box) create() {
	b.t.Helper()
	adm, ctx := kadm.NewClient(b.client()), b.deadline()
	compact, bytes := "compact", "1048576"
	created, err := adm.CreateTopics(ctx, 3, 1, map[string]*string{"segment.bytes": &bytes}, slices.Collect(maps.Keys(codecs))...)
	if err := errors.Join(err, created.Error()); err != nil {
		b.t.Fatal(err)
	}
	if _, err := adm.CreateTopic(ctx, 1, 1, map[string]*string{"cleanup.policy": &compact}, "states"); err != nil {
		b.t.Fatal(err)
	}
	if _, err := adm.CreateTopic(ctx, 2, 1, nil, "deleted"); err != nil {
		b.t.Fatal(err)
	}
	if _, err := adm.DeleteTopic(ctx, "deleted"); err != nil {
		b.t.Fatal(err)
	}
	offsets := kadm.Offsets{}
	offsets.AddOffset("plain", 1, committed, -1)
	if err := adm.CommitAllOffsets(ctx, group, offsets); err != nil {
		b.t.Fatal(err)
	}
}

const (
	written = 300 // records or messages at a time
	keys    = 20
)

// write has records and readings acknowledged.
func (b *box) write(name string) {
	b.t.Helper()
	ctx := b.deadline()
	for topic, codec := range codecs {
		c := b.client(kgo.ProducerBatchCompression(codec), kgo.DefaultProduceTopic(topic))
		var records []*kgo.Record
		for i := range written {
			value := fmt.Sprintf("%s %d %s", name, i, strings.Repeat("x", 30*i))
			records = append(records, kgo.StringRecord(value))
			b.want[topic] = append(b.want[topic], value)
		}
		if err := c.ProduceSync(ctx, records...).FirstErr(); err != nil {
			b.t.Fatalf("%s: write to %s: %v", name, topic, err)
		}
	}
	c := b.client(kgo.DefaultProduceTopic("states"))
	for i := range written {
		key, value := fmt.Sprint("k", i%keys), fmt.Sprint(name, i)
		b.states[key] = value
		if err := c.ProduceSync(ctx, kgo.KeyStringRecord(key, value)).FirstErr(); err != nil {
			b.t.Fatal(err)
		}
	}
	b.publish(name, "away/"+name)
	b.waiting = append(b.waiting, name+" 0")
	b.gateway.drained(b.t)
}

// publish has the gateway acknowledge readings: the first is for topic, the others for one that nobody of the gateway's listens to.
func (b *box) publish(name, topic string) {
	b.t.Helper()
	c := b.device("device")
	defer c.Disconnect(100)
	var tokens []pahov3.Token
	for i := range written {
		value := fmt.Sprintf("%s %d", name, i)
		tokens = append(tokens, c.Publish(topic, byte(1+i%2), false, value))
		b.want["mqtt"] = append(b.want["mqtt"], value)
		topic = "plant/1/level"
	}
	tokens = append(tokens, c.Publish("info/"+name, 1, true, "kept"))
	b.want["mqtt"] = append(b.want["mqtt"], "kept")
	for _, token := range tokens {
		done(b.t, token)
	}
}

func done(t *testing.T, token pahov3.Token) {
	t.Helper()
	if !token.WaitTimeout(patience) || token.Error() != nil {
		t.Fatalf("mqtt: %v", token.Error())
	}
}

func (b *box) device(id string) pahov3.Client {
	b.t.Helper()
	c := pahov3.NewClient(pahov3.NewClientOptions().AddBroker("tcp://" + b.gateway.mqtt).SetClientID(id))
	done(b.t, c.Connect())
	return c
}

// cut ends both processes at once while the core has readings that it has not answered.
func (b *box) cut(name string) {
	b.t.Helper()
	b.core.signal(syscall.SIGSTOP)
	b.publish(name, "plant/1/level")
	wait(b.t, "the readings wait", func() error {
		s, err := b.gateway.status()
		if err == nil && s.Uplink.Backlog < written {
			err = fmt.Errorf("%+v", s.Uplink)
		}
		return err
	})
	b.gateway.kill()
	b.core.kill()
}

// check reads everything.
func (b *box) check() {
	b.t.Helper()
	b.gateway.drained(b.t)
	for topic, want := range b.want {
		var got []string
		for _, r := range readAll(b.t, b.core.kafka, topic) {
			got = append(got, string(r.Value))
		}
		same(b.t, topic, got, want)
	}
	states := map[string]string{}
	for _, r := range readAll(b.t, b.core.kafka, "states") {
		states[string(r.Key)] = string(r.Value)
	}
	if !maps.Equal(states, b.states) {
		b.t.Errorf("states are %v, want %v", states, b.states)
	}
	adm := kadm.NewClient(b.client())
	offsets, err := adm.FetchOffsets(b.deadline(), group)
	if o, ok := offsets.Lookup("plain", 1); err != nil || !ok || o.At != committed {
		b.t.Errorf("the group's offsets are %+v, %v", offsets, err)
	}
	topics, err := adm.ListTopics(b.deadline())
	if err != nil || topics.Has("deleted") || len(topics["gzip"].Partitions) != 3 {
		b.t.Errorf("topics are %v, %v", topics.Names(), err)
	}
	configs, err := adm.DescribeTopicConfigs(b.deadline(), "gzip")
	if err != nil || !slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == "segment.bytes" && c.MaybeValue() == "1048576" }) {
		b.t.Errorf("the settings of a topic are %+v, %v", configs, err)
	}
}

// same wants each value once.
func same(t *testing.T, topic string, got, want []string) {
	t.Helper()
	count := map[string]int{}
	for _, v := range got {
		count[v]++
	}
	for _, v := range want {
		count[v]--
	}
	maps.DeleteFunc(count, func(_ string, n int) bool { return n == 0 })
	if len(count) > 0 {
		wrong := slices.Sorted(maps.Keys(count))
		first := wrong[0]
		t.Errorf("%s: %d records, want %d; %d values are wrong, as %.60q, which came %+d times more than wanted", topic, len(got), len(want), len(wrong), first, count[first])
	}
}

// readAll reads a topic from its start to the end that it has now.
func readAll(t *testing.T, kafka, topic string, opts ...kgo.Opt) (all []*kgo.Record) {
	t.Helper()
	// The last offset of a partition may be a transaction marker.
	opts = append(opts, kgo.SeedBrokers(kafka), kgo.FetchMaxWait(100*time.Millisecond), kgo.KeepControlRecords())
	c, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	adm := kadm.NewClient(c)
	starts, err := adm.ListStartOffsets(ctx, topic)
	ends, err2 := adm.ListEndOffsets(ctx, topic)
	if err := errors.Join(err, err2, starts.Error(), ends.Error()); err != nil {
		t.Fatalf("offsets of %s: %v", topic, err)
	}
	left := map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) {
		if s, ok := starts.Lookup(topic, o.Partition); ok && o.Offset > s.Offset {
			left[o.Partition] = o.Offset
		}
	})
	c.AddConsumePartitions(starts.KOffsets())
	for len(left) > 0 {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("read %s, of which %v are left: %v", topic, left, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset >= left[r.Partition]-1 {
				delete(left, r.Partition)
			}
			if !r.Attrs.IsControl() {
				all = append(all, r)
			}
		})
	}
	return all
}

// subscriber is one whose session lasts.
func (b *box) subscriber(resume bool, got ...chan string) pahov3.Client {
	b.t.Helper()
	o := pahov3.NewClientOptions().AddBroker("tcp://" + b.gateway.mqtt).SetClientID("subscriber").SetCleanSession(false).SetResumeSubs(resume)
	o.SetDefaultPublishHandler(func(_ pahov3.Client, m pahov3.Message) {
		for _, c := range got {
			c <- string(m.Payload())
		}
	})
	c := pahov3.NewClient(o)
	done(b.t, c.Connect())
	if !resume {
		done(b.t, c.Subscribe("away/#", 1, nil))
	}
	return c
}

// messagesThatWaited: a subscriber that subscribed with the first release gets what every release has kept for it, in order.
func (b *box) messagesThatWaited() {
	b.t.Helper()
	got := make(chan string, 1000)
	c := b.subscriber(true, got)
	defer c.Disconnect(100)
	for _, want := range b.waiting {
		select {
		case m := <-got:
			if m != want {
				b.t.Fatalf("the subscriber got %q, want %q", m, want)
			}
		case <-time.After(patience):
			b.t.Fatalf("the subscriber did not get %q", want)
		}
	}
}

// run runs a command to its end.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := command(name, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}
