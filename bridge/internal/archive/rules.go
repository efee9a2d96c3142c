package archive

import (
	"hash/crc32"
	"slices"

	"sluice/bridge/internal/aggregate"
	"sluice/bridge/internal/sorted"
	"sluice/core/inventory"
	"sluice/core/payload"
)

// qualityInvalid is the quality that a reading gets outside its measure's valid range, or as one of its sentinels.
const qualityInvalid = payload.QualityBad + "OutOfRange"

// rules is all that determines the cells of a series, apart from its readings.
type rules struct {
	aggregate.Series
	valid inventory.Validity
}

func (r *cellReader) rulesOf(key sorted.Key) rules {
	s, _ := r.Series(key.Device, key.Measure)
	return r.rulesWith(key, &s)
}

// rulesWith is rulesOf for a caller that has the series already.
func (r *cellReader) rulesWith(key sorted.Key, s *Series) rules {
	set := r.registry.Measuring(key.Device, key.Measure)
	return rules{valid: set.Valid, Series: aggregate.Series{
		Measure: key.Measure, Kind: aggregate.ParseKind(set.Kind), Interval: set.Interval.Milliseconds(),
		Learnt: s.Rhythm.Interval(), HeldBack: s.Pace.Held,
	}}
}

// familyRules returns the rules between the cells of all ids of a device. latest is the series with its last reading.
func (p *pointReader) familyRules(ids []string, latest *Series) aggregate.Series {
	all := p.rulesWith(sorted.Key{Measure: p.q.Measure, Device: latest.DeviceID}, latest).Series
	for _, id := range ids {
		if id != latest.DeviceID {
			own := p.rulesOf(sorted.Key{Measure: p.q.Measure, Device: id})
			all.Learnt, all.Interval = max(all.Learnt, own.Learnt), max(all.Interval, own.Interval)
			all.Kind, all.Restarts = max(all.Kind, own.Kind), slices.Concat(all.Restarts, own.Restarts)
			slices.Sort(all.Restarts)
		}
	}
	return all
}

// stamp returns the aggregate.Cell.Stamp of the cell with a key. Its readings lie within a day before and two after it.
func (s *rules) stamp(int64) uint32 {
	if s.valid.IsZero() {
		return 0
	}
	return crc32.ChecksumIEEE([]byte(s.valid.String()))
}

// markInvalid gives a bad quality to the numbers that the registry rules out.
func (r *cellReader) markInvalid(run *sorted.Run) {
	valid := r.registry.Measuring(run.Device, run.Measure).Valid
	if valid.IsZero() {
		return
	}
	for i := range run.Len() {
		if run.Has(sorted.ColValue, i) && !valid.Admits(run.Float(sorted.ColValue, i)) {
			run.SetText(sorted.ColQuality, i, qualityInvalid)
		}
	}
}
