package clitest

import (
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Kafka is a fake cluster in memory, with a client for preparing its contents.
type Kafka struct {
	*kfake.Cluster
	Client *kgo.Client
}

// ServeKafka starts a fake cluster for the duration of a test. By default, it has one broker.
func ServeKafka(t testing.TB, options ...kfake.Opt) *Kafka {
	t.Helper()
	cluster, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return &Kafka{Cluster: cluster, Client: client}
}

// Run is like the function [Run], for a command that connects to the cluster.
func (k *Kafka) Run(t testing.TB, c *cobra.Command, line string, wantCode int) string {
	t.Helper()
	return Run(t, c, line+" --bootstrap "+k.ListenAddrs()[0], wantCode)
}

// Produce writes a record, and waits until it is stored.
func (k *Kafka) Produce(t testing.TB, r *kgo.Record) {
	t.Helper()
	if err := k.Client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
		t.Fatal(err)
	}
}
