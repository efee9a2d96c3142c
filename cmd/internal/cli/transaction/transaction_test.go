package transaction

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/cli/clitest"
)

func TestAbortContinuesAfterAnUnknownID(t *testing.T) {
	kafka := clitest.ServeKafka(t, kfake.SeedTopics(1, "paid"))
	producer, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...), kgo.TransactionalID("shop"),
		kgo.TransactionTimeout(90*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "paid"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	clitest.Contains(t, kafka.Run(t, Command(), "describe shop", 0),
		"state Ongoing", "timeout 90s", "open for", "paid-0")
	clitest.Contains(t, kafka.Run(t, Command(), "abort nobody shop", 1), "transactional id nobody", "shop: aborted")
}

func TestAbortRejectsAnIncompleteSelection(t *testing.T) {
	kafka := clitest.ServeKafka(t)
	for _, flags := range []string{
		"--topic paid --partition 3", "--producer 0", "shop --producer 0", "shop --topic paid",
	} {
		clitest.Contains(t, kafka.Run(t, Command(), "abort "+flags, 2), "specify transactional ids")
	}
}
