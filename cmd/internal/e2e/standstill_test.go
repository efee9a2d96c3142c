//go:build e2e

package e2e

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// After all nodes were paused together, they accept writes again without a restart. How long that takes is measured by
// the simulator's fault pause-all.
func TestClusterOutlivesAStandstill(t *testing.T) {
	c := startCluster(t, t.TempDir())
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	adm := kadm.NewClient(client)
	const partitions = 6
	createTopic(t, adm, partitions, "led")
	produce := func(wantOffset int64) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for p := range int32(partitions) {
			r, err := client.ProduceSync(ctx, &kgo.Record{Topic: "led", Partition: p}).First()
			if err != nil || r.Offset != wantOffset {
				t.Fatalf("partition %d: offset %d, %v; want offset %d", p, r.Offset, err, wantOffset)
			}
		}
	}
	signal := func(s syscall.Signal) {
		for _, name := range []string{"core-1", "core-2", "core-3"} {
			if err := syscall.Kill(c.pid(name), s); err != nil {
				t.Fatal(err)
			}
		}
	}
	produce(0)
	signal(syscall.SIGSTOP)
	time.Sleep(1500 * time.Millisecond) // three times as long as a follower waits for its leader
	signal(syscall.SIGCONT)
	produce(1)
}
