package leader

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestProduceSyncEndsWhileARequestIsInFlight(t *testing.T) {
	const limit = 3 * time.Second
	for name, c := range map[string]struct{ deadline, delivery time.Duration }{
		"context": {limit, 0}, "delivery timeout": {time.Hour, limit},
	} {
		synctest.Test(t, func(t *testing.T) {
			var network kfake.VirtualNetwork
			fake, err := kfake.NewCluster(
				kfake.NumBrokers(1), kfake.Ports(9092), kfake.ListenFn(network.Listen), kfake.SeedTopics(1, "t"))
			if err != nil {
				t.Fatal(err)
			}
			defer fake.Close()
			client, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...), kgo.Dialer(network.DialContext),
				kgo.RecordDeliveryTimeout(c.delivery), kgo.ProducerLinger(time.Second/2))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			for i := range 2 { // the first record waits for metadata, and then lingers
				start := time.Now()
				err := ProduceSync(t.Context(), client, &kgo.Record{Topic: "t"}).FirstErr()
				if took := time.Since(start); err != nil || i > 0 && took > 0 {
					t.Fatalf("%v after %v", err, took)
				}
			}
			fake.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
				fake.KeepControl()
				return nil, errors.New("the node dies"), true
			})
			ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
			defer cancel()
			start := time.Now()
			err = ProduceSync(ctx, client, &kgo.Record{Topic: "t"}).FirstErr()
			if took := time.Since(start); !errors.Is(err, context.DeadlineExceeded) || took != limit {
				t.Errorf("%s: %v after %v", name, err, took)
			}
		})
	}
}
