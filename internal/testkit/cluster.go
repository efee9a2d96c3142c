package testkit

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Cluster is a fake Kafka cluster. A test may close it early.
type Cluster struct {
	*kfake.Cluster
	t    testing.TB
	dial []kgo.Opt
}

// NewCluster starts a cluster on free ports. It has one broker, unless the options say otherwise.
func NewCluster(t testing.TB, options ...kfake.Opt) *Cluster {
	t.Helper()
	fake, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1)}, options...)...)
	if err != nil {
		t.Fatalf("start a fake cluster: %v", err)
	}
	t.Cleanup(fake.Close)
	return &Cluster{Cluster: fake, t: t}
}

// NewVirtualCluster starts a cluster on a network in memory, which a synctest bubble needs. It has one broker on port
// 9092, unless the options give other ports.
func NewVirtualCluster(t testing.TB, network *kfake.VirtualNetwork, options ...kfake.Opt) *Cluster {
	t.Helper()
	c := NewCluster(t, append([]kfake.Opt{kfake.Ports(9092), kfake.ListenFn(network.Listen)}, options...)...)
	c.dial = []kgo.Opt{kgo.Dialer(network.DialContext)}
	return c
}

// Options returns the options with which a client reaches the cluster.
func (c *Cluster) Options() []kgo.Opt {
	return append([]kgo.Opt{kgo.SeedBrokers(c.ListenAddrs()...)}, c.dial...)
}

// Client returns a new client of the cluster.
func (c *Cluster) Client(options ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	client, err := kgo.NewClient(append(c.Options(), options...)...)
	if err != nil {
		c.t.Fatalf("create a client: %v", err)
	}
	c.t.Cleanup(client.Close)
	return client
}
