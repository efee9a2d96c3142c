package modbus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"sluice/core/payload"
)

// replanAfter is how long a rejected request stays split. A unit may reject valid addresses while it starts.
const replanAfter = 10 * time.Minute

// unit is a device and its map. Only the goroutine of its line changes it.
type unit struct {
	Unit
	registerMap
	planned []block
	blocks  []block // planned, with the rejected ones split
	splitAt time.Time

	offline bool    // in the last poll
	good    block   // the last request that got a response
	probes  int     // of the offline unit
	cursor  float64 // see nextPoint
}

func newUnit(c Unit) (*unit, error) {
	m, err := loadMap(c.Map, c.Order)
	if err != nil {
		return nil, err
	}
	c.Interval, c.MaxRegisters = cmp.Or(c.Interval, intervalDefault), cmp.Or(c.MaxRegisters, registersMax)
	for _, p := range m.points {
		if p.count > c.MaxRegisters {
			return nil, fmt.Errorf("%s: point %q takes %d registers, but maxRegisters is %d",
				c.Map, p.name, p.count, c.MaxRegisters)
		}
	}
	return &unit{Unit: c, registerMap: m, planned: plan(m.points, c.MaxGap, c.MaxRegisters)}, nil
}

// Sample is the result of reading one point.
type Sample struct {
	Name, Unit string
	Table      string
	Address    int
	Raw        []byte // the registers as they were received; nil for a coil or discrete input
	Value      payload.Value
	Err        error // why there is no value

	at time.Time // when it was read, if the rest of its poll was delayed
}

func (p *point) sample(data []byte, first int, err error) Sample {
	s := Sample{Name: p.name, Unit: p.unit, Table: p.table.String(), Address: p.address, Err: err}
	if errors.Is(err, illegalAddress) && p.address > 30000 && p.address < 50000 {
		s.Err = fmt.Errorf("%w; addresses start at 0, so register 40001 or 30001 in the device's manual is address 0", err)
	}
	if err != nil {
		return s
	}
	if !p.table.bits() {
		s.Raw = data[2*(p.address-first) : 2*(p.end()-first)]
	}
	s.Value, s.Err = p.decode(data, first)
	return s
}

// Result is the outcome of Read.
type Result struct {
	Samples        []Sample
	Requests       int64
	IgnoredColumns []string // of a CSV file
}

// Read reads all points of a valid line's first unit once. An error is about the map; those of the device are in the
// samples.
func Read(ctx context.Context, l Line) (Result, error) {
	u, err := newUnit(l.Units[0])
	if err != nil {
		return Result{}, err
	}
	c := newClient(&l)
	defer c.close()
	samples, _ := u.read(ctx, c)
	return Result{samples, c.requests, u.ignored}, nil
}
