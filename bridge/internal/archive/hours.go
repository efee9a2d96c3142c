package archive

import (
	"context"
	"slices"

	"sluice/bridge/internal/aggregate"
	"sluice/bridge/internal/sorted"
)

// HourQuery selects the hours in UTC that overlap [From, To), of some devices' own ids.
type HourQuery struct {
	Measure  string
	Devices  []string // sorted
	From, To int64
	Extremes bool // whether Min and Max are read
}

// EachHours calls visit with the index and the cells of each device, for a caller that would otherwise add up the
// readings themselves. So it omits the cells whose readings are gone, and their integrals and states. It reports false,
// perhaps after some calls, if there may be readings that the cells lack.
func (v *View) EachHours(
	ctx context.Context, q HourQuery, visit func(device int, cells []aggregate.Cell),
) (complete bool, err error) {
	w := window{max(q.From, v.Expired(Readings), 0), min(q.To, forever-hourMs)}.widen(utcHours)
	if w.empty() || w.from < v.Expired(Hours) {
		return false, nil
	}
	p := &pointReader{cellReader: v.cellReader(false)}
	p.columns = []int{colKind, colUnit, colCount, colFirst, colLast, colFirstMs, colSpanMs, colLastState, colSum}
	p.columns = append(p.columns, colMigratedSum, colSkipped, colLeadMs, colTrailMs, colGapMs, colCutMs, colStamp)
	if q.Extremes {
		p.columns = append(p.columns, colMin, colMax)
	}
	fresh, err := p.fresh(ctx, w)
	if err != nil {
		return false, err
	}
	next, size := 0, max(1, int(cellsMax/ReadersMax/((w.to-w.from)/hourMs)))
	for ids := range slices.Chunk(q.Devices, size) {
		keys := make([]sorted.Key, len(ids))
		for i, id := range ids {
			keys[i] = sorted.Key{Measure: q.Measure, Device: id}
		}
		cells, err := p.current(ctx, Hours, keys, fresh, w, window{})
		if err != nil || len(v.Missing(Hours, w.from, w.to)) > 0 {
			return false, err
		}
		for _, key := range keys {
			visit(next, cells[key])
			next++
		}
		cells.recycle()
	}
	return true, nil
}
