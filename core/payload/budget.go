package payload

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// MeasuresMax limits the measures of one device. A large PLC or a monitored host has about a thousand.
// Limit: Measures of one device.
const MeasuresMax = 2000

// A sender or a branch may have at most this many times as many series as are still free. Alone, a sender can therefore
// use three quarters of a budget, and each further one three quarters of the rest.
const (
	senderFactor = 3
	branchFactor = 7
)

// Errors of Budget.Add.
var (
	ErrTooManyMeasures = fmt.Errorf("the device has more than %d measures (kinds of reading)", MeasuresMax)
	ErrTooManySeries   = errors.New("the maximum number of time series is reached")
	ErrShareUsed       = errors.New("the number of time series is close to the limit, " +
		"and this sender or group of devices has used up its share of the series")
)

// Budget limits the series that a component keeps in memory, so that a device that invents names cannot exhaust
// memory or crowd out other devices. It limits each device, each sender, and each branch, which is a zone or the first
// level of a device's name. The last protects other branches from a device that keeps changing its client id. The
// caller stores the series; a Budget only counts them. It is not safe for concurrent use.
type Budget struct {
	max, used int
	devices   map[[2]string]int
	senders   map[string]int
	branches  map[string]int
}

// Owner is who a series is charged to.
type Owner struct {
	Sender       string // see decode.Result.Sender; "" if unknown, as for a series restored from disk
	Zone, Device string
}

func (o Owner) device() [2]string { return [2]string{o.Zone, o.Device} }

func (o Owner) branch() string {
	level, _, _ := strings.Cut(o.Device, "/")
	return cmp.Or(o.Zone, level)
}

// NewBudget returns a budget of max series.
func NewBudget(max int) *Budget {
	return &Budget{max: max, devices: map[[2]string]int{}, senders: map[string]int{}, branches: map[string]int{}}
}

// Add counts a new series, or returns why there is no room for it.
func (b *Budget) Add(o Owner) error {
	switch free := b.max - b.used; {
	case b.devices[o.device()] >= MeasuresMax:
		return ErrTooManyMeasures
	case free <= 0:
		return ErrTooManySeries
	case o.Sender != "" && (b.senders[o.Sender] >= senderFactor*free || b.branches[o.branch()] >= branchFactor*free):
		return ErrShareUsed
	}
	b.Restore(o)
	return nil
}

// Restore counts a series that exists already, whatever the limits.
func (b *Budget) Restore(o Owner) {
	b.used++
	b.devices[o.device()]++
	b.senders[o.Sender]++
	b.branches[o.branch()]++
}

// Remove releases a series that was counted for the same owner.
func (b *Budget) Remove(o Owner) {
	b.used--
	decrement(b.devices, o.device())
	decrement(b.senders, o.Sender)
	decrement(b.branches, o.branch())
}

func decrement[K comparable](counts map[K]int, key K) {
	if counts[key]--; counts[key] <= 0 {
		delete(counts, key)
	}
}
