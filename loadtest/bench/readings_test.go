package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

func reading(n int) []byte { return fmt.Appendf(nil, `{"value":%d}`, n) }

func manyReadings(n int) [][]byte {
	list := make([][]byte, n)
	for i := range list {
		list[i] = reading(i)
	}
	return list
}

func TestProduceReadings(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(3))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	p := makePayloads(manyReadings)
	l := &load{to: &target{brokers: cluster.ListenAddrs(), nodes: []int{os.Getpid()}},
		duration: 100 * time.Millisecond, topic: "readings", payloads: func() payloads { return p }}
	v, err := produceReadings(packed, "zstd")(t.Context(), l)
	if err != nil {
		t.Fatal(err)
	}
	if v["records_s"] <= 0 || v["mb_s"] <= 0 || v["server_cpu_s_per_gb"] < 0 || v["bytes"] <= 0 {
		t.Errorf("%v", v)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.ConsumeTopics("readings"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var list []struct{ Value int }
	for _, r := range client.PollFetches(ctx).Records() {
		if err := json.Unmarshal(r.Value, &list); err != nil || len(r.Value) > packBytes || len(r.Value) < packBytes-20 {
			t.Fatalf("%d bytes, %v: %s", len(r.Value), err, r.Value)
		}
	}
	if len(list) < 2 || list[1].Value != list[0].Value+1 {
		t.Errorf("%v", list)
	}
}

func TestProduceReadingsInterrupted(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	l := &load{to: &target{brokers: []string{"127.0.0.1:1"}},
		duration: time.Minute, topic: "readings", payloads: func() payloads { return payloads{single: manyReadings(10)} }}
	if _, err := produceReadings(single, "none")(ctx, l); err == nil {
		t.Error("an interrupted load counts")
	}
}
