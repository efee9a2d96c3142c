package sim

import (
	"testing"

	"sluice/core/systopic"
)

func TestCutLinkExplainsOnlyCoordinatedActivities(t *testing.T) {
	const transactions, shares = "transactions of transactions", "share acknowledgements of share"
	for _, c := range []struct {
		activity string
		led      [2][]string
		want     bool
	}{
		{transactions, [2][]string{{systopic.Transactions}, {"transactions-transactions"}}, true},
		{shares, [2][]string{{"share-numbered"}, {systopic.Shares}}, true},
		{transactions, [2][]string{{systopic.Transactions, "transactions-transactions"}, {"probe"}}, false},
		{shares, [2][]string{{systopic.Transactions}, {"share-numbered"}}, false},
		{"idempotent writes of share", [2][]string{{systopic.Shares}, {"share-numbered"}}, false},
	} {
		if got := coordinatedActivities[c.activity].separatedBy(c.led); got != c.want {
			t.Errorf("%q with leaders of %v: got %v, want %v", c.activity, c.led, got, c.want)
		}
	}
}
