package issuer

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/systopic"
)

// Until its marker is written, a confirmed commit looks like an open transaction.
func TestReaderWaitsForEarlierTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		cluster := must(kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(9092), kfake.ListenFn(network.Listen),
			kfake.SeedTopics(1, systopic.Enrolment)))
		defer cluster.Close()
		connect := func(options ...kgo.Opt) (*kgo.Client, error) {
			return kgo.NewClient(append(options, kgo.SeedBrokers(cluster.ListenAddrs()...),
				kgo.Dialer(network.DialContext), kgo.DisableClientMetrics())...)
		}
		writer := must(connect(kgo.TransactionalID(systopic.Enrolment)))
		defer writer.Close()
		change := newLedger(nil)
		change.putToken(Token{ID: "new"})
		check(writer.BeginTransaction())
		check(writer.ProduceSync(t.Context(), must(change.records())...).FirstErr())
		ended := make(chan error, 1)
		time.AfterFunc(time.Second, func() { ended <- writer.EndTransaction(t.Context(), kgo.TryCommit) })

		found := false
		err := NewStore(connect).Update(t.Context(), func(l *Ledger) error {
			_, found = l.token("new")
			return nil
		})
		if check(<-ended); err != nil || !found {
			t.Errorf("the token is found: %v; error: %v", found, err)
		}
	})
}
