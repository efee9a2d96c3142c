package payload

import (
	"errors"
	"fmt"
)

const (
	// MeasuresMax limits the measures of one device. A large PLC or a monitored host has about a thousand.
	MeasuresMax = 2000
	// SenderReserve is how many series a sender may have once three quarters of a budget are in use.
	SenderReserve = 100
)

// Errors of Budget.Add.
var (
	ErrTooManyMeasures = fmt.Errorf("the device has more than %d measures", MeasuresMax)
	ErrTooManySeries   = errors.New("the limit on series is reached")
	ErrSenderShare     = fmt.Errorf("the limit on series is nearly reached, and the sender has %d or more", SenderReserve)
)

// Budget limits the series that a component keeps in memory, so that a device that invents names cannot exhaust
// memory or crowd out other devices. One device has at most MeasuresMax series, and the last quarter of the budget is
// reserved for senders with few series. The caller stores the series; a Budget only counts them. It is not safe for
// concurrent use.
type Budget struct {
	max, used int
	devices   map[[2]string]int
	senders   map[string]int
}

// Owner is who a series is charged to.
type Owner struct {
	Sender       string // see decode.Result.Sender; "" if unknown, as for a series restored from disk
	Zone, Device string
}

// NewBudget returns a budget of max series.
func NewBudget(max int) *Budget {
	return &Budget{max: max, devices: map[[2]string]int{}, senders: map[string]int{}}
}

// Add counts a new series, or returns why there is no room for it.
func (b *Budget) Add(o Owner) error {
	device := [2]string{o.Zone, o.Device}
	switch {
	case b.devices[device] >= MeasuresMax:
		return ErrTooManyMeasures
	case b.used >= b.max:
		return ErrTooManySeries
	case b.used >= b.max-b.max/4 && o.Sender != "" && b.senders[o.Sender] >= SenderReserve:
		return ErrSenderShare
	}
	b.Restore(o)
	return nil
}

// Restore counts a series that exists already, whatever the limits.
func (b *Budget) Restore(o Owner) {
	b.used++
	b.devices[[2]string{o.Zone, o.Device}]++
	b.senders[o.Sender]++
}

// Remove releases a series that was counted for the same owner.
func (b *Budget) Remove(o Owner) {
	b.used--
	decrement(b.devices, [2]string{o.Zone, o.Device})
	decrement(b.senders, o.Sender)
}

func decrement[K comparable](counts map[K]int, key K) {
	if counts[key]--; counts[key] <= 0 {
		delete(counts, key)
	}
}
