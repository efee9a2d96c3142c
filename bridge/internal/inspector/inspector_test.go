package inspector

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func open(t *testing.T, connection ...kgo.Opt) *kgo.Client {
	c, err := New([]string{"127.0.0.1:1"}, connection)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestReadFallsBackToTheOwnClient(t *testing.T) {
	errOwn := errors.New("the result of the own client")
	for name, c := range map[string]struct{ shared, want error }{
		"success": {nil, nil},
		"denial":  {kerr.TopicAuthorizationFailed, kerr.TopicAuthorizationFailed},
		"failure": {kerr.NotLeaderForPartition, errOwn},
		"timeout": {context.DeadlineExceeded, errOwn},
	} {
		synctest.Test(t, func(t *testing.T) {
			var network kfake.VirtualNetwork
			cluster, err := kfake.NewCluster(kfake.Ports(9092), kfake.ListenFn(network.Listen))
			if err != nil {
				t.Fatal(err)
			}
			defer cluster.Close()
			shared := open(t)
			own := open(t, kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.Dialer(network.DialContext))
			read := func(ctx context.Context, client *kgo.Client) error {
				if client == own {
					_, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, own)
					return cmp.Or(err, errOwn)
				}
				if name == "timeout" {
					<-ctx.Done()
				}
				return c.shared
			}
			if err := Read(t.Context(), shared, own, read); !errors.Is(err, errOwn) {
				t.Errorf("%s: the first read does not use the own client: %v", name, err)
			}
			if err := Read(t.Context(), shared, own, read); !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
		})
	}
}
