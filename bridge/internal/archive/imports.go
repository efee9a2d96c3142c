package archive

import (
	"context"
	"fmt"

	"sluice/bridge/internal/feed"
	"sluice/bridge/internal/sorted"
	"sluice/bridge/position"
	"sluice/core/payload"
	"sluice/core/systopic"
)

func isImport(r *feed.Record) bool { return r.Topic == systopic.Imports }

// admitImportedLocked is admitLocked for a reading from a file. It changes neither the names of a device, which may be
// newer than the import, nor a current value.
func (t *seriesTable) admitImportedLocked(one *payload.Reading, sender string) (device, *series, error) {
	r := *one
	if d := t.data.lookUp(r.DeviceID); d.exists() {
		r.Zone, r.Device = d.name().Zone, d.name().Device
	}
	d, s, err := t.admitLocked(&r, sender)
	if err == nil && s.kind == payload.None && r.Unit != t.data.traits[s.trait].unit && r.Unit != "" {
		s.trait = t.data.traitOf(trait{r.Measure, r.Unit})
	}
	return d, s, err
}

// AwaitImports returns once views have all records that the topic of imports has now.
func (a *Archive) AwaitImports(ctx context.Context) error {
	held, err := a.topics.Held(ctx, systopic.Imports)
	if err != nil {
		return err
	}
	for name, r := range held {
		for r.From < r.To && !a.hasRead(name, r) {
			if !await(ctx, nil, pollTime/20) {
				return fmt.Errorf("the history has not read topic %s yet, and continues by itself; "+
					"see history.last_error in /status: %w", systopic.Imports, ctx.Err())
			}
		}
	}
	return nil
}

func (a *Archive) hasRead(name position.Partition, r feed.Range) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.mu.sources[partition(name)]
	return s != nil && s.read.TopicID == r.TopicID && s.read.Next >= r.To
}

// OnlyAggregated returns the parts of a range for which a series has days, but whose readings have expired. A reading
// that is stored there again would count twice.
func (v *View) OnlyAggregated(
	ctx context.Context, ids []string, measure string, from, to int64,
) (spans [][2]int64, _ error) {
	to = min(to, max(v.Expired(Readings), v.state.Migrated))
	if from >= to {
		return nil, nil
	}
	r := v.cellReader(true)
	for _, id := range ids {
		key := sorted.Key{Measure: measure, Device: id}
		cells, err := r.stored(ctx, Days, []sorted.Key{key}, from-2*dayMs, to+2*dayMs) // keys are local dates
		if err != nil {
			return nil, err
		}
		for _, c := range cells[key] {
			if c.FirstTime < to {
				spans = append(spans, [2]int64{c.FirstTime, min(c.LastTime+1, to)})
			}
		}
	}
	return spans, nil
}
