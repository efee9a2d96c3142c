package modbus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice/core/payload"
)

// replanAfter is how long a rejected request stays split. A unit may reject valid addresses while it starts.
const replanAfter = 10 * time.Minute

// unit is a device and its map. Only the goroutine of its line changes it.
type unit struct {
	Unit
	registerMap
	groups  []*group // the shortest interval first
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
	u := &unit{Unit: c, registerMap: m}
	u.arrange()
	return u, nil
}

// group is the points of a unit that have one interval.
type group struct {
	interval time.Duration
	points   []*point
	due      time.Time
}

// arrange groups the points by interval, and plans each group's requests.
func (u *unit) arrange() {
	named, used, byInterval := map[string]*point{}, map[string]bool{}, map[time.Duration][]*point{}
	for _, p := range u.points {
		p.interval, named[p.name], used[p.factorName] = cmp.Or(p.interval, u.Interval), p, true
	}
	u.points = slices.DeleteFunc(u.points, func(p *point) bool { return used[p.name] })
	for _, p := range u.points {
		byInterval[p.interval] = append(byInterval[p.interval], p)
	}
	for _, interval := range slices.Sorted(maps.Keys(byInterval)) {
		g := &group{interval: interval, points: byInterval[interval]}
		u.groups = append(u.groups, g)
		u.planned = append(u.planned, plan(u.withFactors(g.points, named), u.MaxGap, u.MaxRegisters)...)
	}
}

// withFactors adds a copy of each scale factor that the points need, so that it is read whenever they are.
func (u *unit) withFactors(points []*point, named map[string]*point) []*point {
	copies := map[string]*point{}
	for _, p := range points {
		if p.factorName == "" {
			continue
		}
		if copies[p.factorName] == nil {
			f := *named[p.factorName]
			f.interval, copies[p.factorName], points = p.interval, &f, append(slices.Clip(points), &f)
		}
		f := copies[p.factorName]
		if p.factor = f; f.table == p.table && max(p.end(), f.end())-min(p.address, f.address) <= u.MaxRegisters {
			p.pairEnd, f.pairEnd = f.end(), max(f.pairEnd, p.end())
		}
	}
	return points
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
