package payload

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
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
	max, used                  int
	devices, senders, branches counts
}

// counts has the series of each name. It keeps 64-bit hashes, which take less memory than the names would. Two names
// with the same hash would only share a limit, and the random seed keeps senders from choosing such names.
type counts map[nameHash]int32

// nameHash is an array because an integer's alignment would enlarge the entries.
type nameHash [2]uint32

var nameSeed = maphash.MakeSeed()

func hashName(first, second string) nameHash {
	const odd = 0x9e3779b97f4a7c15 // so that the order of the parts matters
	h := maphash.String(nameSeed, first)*odd + maphash.String(nameSeed, second)
	return nameHash{uint32(h), uint32(h >> 32)}
}

func (c counts) add(name nameHash, n int32) {
	if c[name] += n; c[name] <= 0 {
		delete(c, name)
	}
}

// Owner is who a series is charged to.
type Owner struct {
	Sender       string // see decode.Result.Sender; "" if unknown, as for a series restored from disk
	Zone, Device string
}

func (o Owner) device() nameHash { return hashName(o.Zone, o.Device) }
func (o Owner) sender() nameHash { return hashName(o.Sender, "") }

func (o Owner) branch() nameHash {
	level, _, _ := strings.Cut(o.Device, "/")
	return hashName(cmp.Or(o.Zone, level), "")
}

// NewBudget returns a budget of max series.
func NewBudget(max int) *Budget {
	return &Budget{max: max, devices: counts{}, senders: counts{}, branches: counts{}}
}

// Add counts a new series, or returns why there is no room for it.
func (b *Budget) Add(o Owner) error {
	switch free := b.max - b.used; {
	case b.devices[o.device()] >= MeasuresMax:
		return ErrTooManyMeasures
	case free <= 0:
		return ErrTooManySeries
	case o.Sender != "" &&
		(int(b.senders[o.sender()]) >= senderFactor*free || int(b.branches[o.branch()]) >= branchFactor*free):
		return ErrShareUsed
	}
	b.Restore(o)
	return nil
}

// Restore counts a series that exists already, whatever the limits.
func (b *Budget) Restore(o Owner) { b.count(o, 1) }

// Remove releases a series that was counted for the same owner.
func (b *Budget) Remove(o Owner) { b.count(o, -1) }

func (b *Budget) count(o Owner, n int32) {
	b.used += int(n)
	b.devices.add(o.device(), n)
	b.senders.add(o.sender(), n)
	b.branches.add(o.branch(), n)
}
