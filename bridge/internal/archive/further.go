package archive

import (
	"context"
	"maps"
	"slices"

	"sluice/bridge/internal/aggregate"
	"sluice/bridge/internal/sorted"
)

// usualReach is how far around its range a query first searches for a counter's neighbouring readings.
const usualReach = 35 * dayMs

// register is a series whose consumption in a query's range may depend on distant readings.
type register struct {
	key    sorted.Key
	stored window
}

// readFurther replaces the days of the registers whose neighbouring readings lie outside the window that was read, as
// after a long outage or months of false zeros.
func (p *pointReader) readFurther(ctx context.Context, layers [3]cellSet, registers []register, read window) error {
	var keys []sorted.Key
	for _, r := range registers {
		if r.stored.from >= read.from && r.stored.to <= read.to {
			continue
		}
		before, after := p.neighbours(r.key, layers)
		// A single neighbour may be a spike, which only the next one shows.
		if before < 2 && r.stored.from < read.from || after < 2 && r.stored.to > read.to {
			keys = append(keys, r.key)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	slices.SortFunc(keys, compareKeys)
	wide := window{min(read.from, p.span.From-aggregate.GapMax), max(read.to, p.span.To+aggregate.GapMax)}.widen(p.days)
	fresh, err := p.fresh(ctx, wide)
	if err != nil {
		return err
	}
	days, err := p.current(ctx, Days, slices.Compact(keys), fresh, wide, p.hours)
	maps.Copy(layers[0], days)
	return err
}

// neighbours counts the cells with a value other than 0 before and after the query's range.
func (p *pointReader) neighbours(key sorted.Key, layers [3]cellSet) (before, after int) {
	for _, layer := range layers {
		cells := layer[key]
		for i := range cells {
			switch c := &cells[i]; {
			case c.Min == 0 && c.Max == 0:
			case c.LastTime < p.span.From:
				before++
			case c.FirstTime >= p.span.To:
				after++
			}
		}
	}
	return before, after
}
