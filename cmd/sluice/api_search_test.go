package main

import (
	"fmt"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/twmb/franz-go/pkg/kgo"
)

// offsetsOf returns the offsets of the messages in an answer, in their order.
func offsetsOf(answer map[string]any) (out []string) {
	for _, m := range answer["messages"].([]any) {
		out = append(out, fmt.Sprintf("%v:%v", dig(m, "partition"), dig(m, "offset")))
	}
	return out
}

// The oldest and the newest match are both in the partition that is searched last, behind records that do not match.
func TestFilteredSearchOrdersAllPartitions(t *testing.T) {
	node := startCore(t, t.TempDir())
	c := newAPIClient(t, "http://"+node.address("http"))
	ok(t, "", "topic", "create", "t", "-p", "2")
	client, err := kgo.NewClient(kgo.SeedBrokers(os.Getenv("SLUICE_BOOTSTRAP")), testDialer(),
		kgo.DefaultProduceTopic("t"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	start := time.Now().Add(-time.Hour)
	for i := range 30 {
		r := &kgo.Record{Partition: 1, Value: []byte("other"), Timestamp: start.Add(time.Duration(i) * time.Second)}
		if i >= 1 && i <= 3 {
			r.Partition, r.Value = int32(i%2), []byte("match")
		}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for query, want := range map[string]string{"limit=1": "1:2", "limit=2": "1:2 0:0", "limit=1&from=earliest": "1:1"} {
		got := offsetsOf(c.call(200, "GET", "/topics/t/messages?contains=match&"+query, ""))
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %v, want %s", query, got, want)
		}
	}
}

// TestMessages writes messages of all kinds and finds them by offset, time, key and text.
func TestMessages(t *testing.T) { simulated(t, testMessages) }

func testMessages(t *testing.T) {
	node := startCore(t, t.TempDir())
	c := newAPIClient(t, "http://"+node.address("http"))
	ok(t, "", "topic", "create", "t", "-p", "3", "-c", "max.message.bytes=12000000")
	client, err := kgo.NewClient(kgo.SeedBrokers(os.Getenv("SLUICE_BOOTSTRAP")), testDialer(),
		kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(12_000_000), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	write := func(partition int32, key string, value []byte) {
		t.Helper()
		if err := client.ProduceSync(t.Context(), &kgo.Record{Partition: partition, Key: []byte(key), Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 300 {
		write(int32(i%2), fmt.Sprint("k", i%100), fmt.Appendf(nil, `{"n":%d}`, i))
	}
	packed, err := cbor.Marshal(map[string]any{"value": 21.5})
	if err != nil {
		t.Fatal(err)
	}
	write(2, "cbor", packed)
	write(2, "bytes", []byte{0xff, 0x00})
	write(2, "large", []byte(strings.Repeat("x", 10<<20)))

	// Going back page by page shows each message once.
	seen, more := map[string]bool{}, ""
	for pages := 0; pages == 0 || more != ""; pages++ {
		got := c.call(200, "GET", "/topics/t/messages?limit=70&bytes=10&more="+url.QueryEscape(more), "")
		for _, o := range offsetsOf(got) {
			if seen[o] {
				t.Fatalf("%s is shown twice", o)
			}
			seen[o] = true
		}
		if more = got["more"].(string); pages > 10 {
			t.Fatal("there is no end")
		}
	}
	if len(seen) != 303 {
		t.Errorf("%d messages are shown, there are 303", len(seen))
	}
	for query, want := range map[string]string{
		"key=k7":                    "1:103 1:53 1:3",
		"key=k7&from=earliest":      "1:3 1:53 1:103",
		"key=k7&limit=1":            "1:103",
		"partition=0&from=148":      "0:148 0:149",
		"partition=1&limit=2":       "1:149 1:148",
		"contains=%22n%22%3A299%7D": "1:149",
		"key=nobody":                "",
		"from=" + url.QueryEscape("-1h") + "&limit=1": "0:0",
	} {
		if got := c.call(200, "GET", "/topics/t/messages?"+query, ""); strings.Join(offsetsOf(got), " ") != want {
			t.Errorf("%s: %v, want %s", query, offsetsOf(got), want)
		}
	}
	for query, want := range map[string]string{
		"key=cbor":             `cbor {"value":21.5} 16`,
		"key=cbor&decode=hex":  "hex a16576616c7565fb4035800000000000 16",
		"key=cbor&decode=json": "hex a16576616c7565fb4035800000000000 16",
		"key=bytes":            "hex ff00 2",
		"key=large&bytes=3":    "text xxx 1.048576e+07",
		"key=k1&limit=1&indent=true&contains=101": "json {\n  \"n\": 101\n} 9",
	} {
		got := c.call(200, "GET", "/topics/t/messages?"+query, "")["messages"].([]any)
		if len(got) != 1 {
			t.Errorf("%s: %d messages", query, len(got))
			continue
		}
		if have := fmt.Sprintf("%v %v %v", dig(got[0], "format"), dig(got[0], "value"), dig(got[0], "valueBytes")); have != want {
			t.Errorf("%s: %q, want %q", query, have, want)
		}
	}
	if got := c.call(200, "GET", "/topics/t/messages?key=large&bytes=20000000", "")["messages"].([]any); len(dig(got[0], "value").(string)) != 10<<20 {
		t.Error("a large message is not shown whole")
	}
	c.call(400, "GET", "/topics/t/messages?partition=3", "")
	c.call(400, "GET", "/topics/t/messages?from=soon", "")
	c.call(400, "GET", "/topics/t/messages?more=x", "")
	c.call(404, "GET", "/topics/nix/messages", "")
}
