package broker

import (
	"time"

	"sluice/core/kafka"
)

// A connection that rarely produces may wait for a shared commit. Each of its Produce requests adds to a debt, which
// time pays off.
const (
	// requestDebt is ten times the longest wait, so that waiting cannot hold a client to the rate that allows it.
	requestDebt = 200 * time.Millisecond
	// occasionalDebtMax allows three requests in a row, as a gateway's messages arrive at random.
	occasionalDebtMax = 3 * requestDebt
	// debtMax lets a busy connection become occasional again within a second.
	debtMax = time.Second
)

type debtPaidKey struct{}

// producesOccasionally counts a Produce request. Only the connection's reader calls it.
func producesOccasionally(c *kafka.Conn) bool {
	now := time.Now()
	paid, ok := c.Value(debtPaidKey{}).(*time.Time)
	if !ok {
		paid = new(now)
		c.SetValue(debtPaidKey{}, paid)
	}
	debt := min(max(paid.Sub(now), 0)+requestDebt, debtMax)
	*paid = now.Add(debt)
	return debt <= occasionalDebtMax
}
