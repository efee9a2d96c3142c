package replica

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"

	"sluice/core/internal/tier"
)

// TieringOverview is a node's tiered storage, and the state of the tiered partitions that it leads.
type TieringOverview struct {
	// Location is empty if the node has no store. Nodes that share a store have the same StoreID, once they reach it.
	Location string `json:"location" cbor:"1,keyasint,omitempty"`
	StoreID  string `json:"storeId,omitempty" cbor:"2,keyasint,omitempty"`
	// StoreProblem is why the node's last write, read, list or delete of a test object failed.
	StoreProblem string `json:"storeProblem,omitempty" cbor:"3,keyasint,omitempty"`
	Partitions   int    `json:"partitions" cbor:"4,keyasint,omitempty"`
	// Failing counts the partitions whose last upload, trim or deletion failed, or in which a consumer has recently met
	// a missing or corrupt object. Problem is one of the errors.
	Failing int    `json:"failing,omitempty" cbor:"5,keyasint,omitempty"`
	Problem string `json:"problem,omitempty" cbor:"6,keyasint,omitempty"`
	// PendingSeconds is the age of the oldest closed segment that is not uploaded.
	PendingSeconds int64 `json:"pendingSeconds" cbor:"7,keyasint,omitempty"`
	// Scrub is nil if the node has no store, or runs an earlier release.
	Scrub *TierScrub `json:"scrub,omitempty" cbor:"8,keyasint,omitempty"`
	// OldVersionBytes is the size of the noncurrent versions in a versioned bucket, unless OldVersionsProblem is set.
	OldVersionBytes    int64  `json:"oldVersionBytes,omitempty" cbor:"9,keyasint,omitempty"`
	OldVersionsProblem string `json:"oldVersionsProblem,omitempty" cbor:"10,keyasint,omitempty"`
}

// topicBytes are the sizes of the partitions of a topic that this node leads.
type topicBytes struct{ local, remote int64 }

// overview returns nil if the node has neither a store nor tiered partitions.
func (t *tiering) overview() (*TieringOverview, map[string]topicBytes) {
	o, topics := &TieringOverview{}, map[string]topicBytes{}
	for led := range t.led() {
		v, waiting, ok := led.view()
		if !ok {
			continue
		}
		sum := topics[v.Topic.Name]
		topics[v.Topic.Name] = topicBytes{sum.local + led.p.Bytes(), sum.remote + v.Log.Bytes()}
		o.Partitions, o.PendingSeconds = o.Partitions+1, max(o.PendingSeconds, int64(waiting.Seconds()))
	}
	switch {
	case t.store != nil:
		t.addProblems(o)
	case o.Partitions == 0:
		return nil, nil
	default:
		o.Failing, o.Problem = o.Partitions, "the node has no tiering.location"
	}
	return o, topics
}

func (t *tiering) addProblems(o *TieringOverview) {
	health := t.store.Health()
	o.Location, o.StoreID, o.StoreProblem = t.store.String(), health.ID, health.Problem
	o.OldVersionBytes, o.OldVersionsProblem = t.h.o.TierStore.OldVersions()
	t.mu.Lock()
	defer t.mu.Unlock()
	o.Scrub = &TierScrub{}
	for key, k := range t.mu.kept {
		if err := cmp.Or(k.err, t.store.Damage(key.Topic, key.Index)); err != nil {
			o.Failing, o.Problem = o.Failing+1, max(o.Problem, k.problem(err))
		}
		report := k.keeper.Report()
		o.Scrub.add(k.p.Name(), key.Index, report)
		if report.Surveyed {
			o.Scrub.Verified++
		} else {
			o.Scrub.Pending++
		}
	}
	o.Scrub.keep(overviewFindingsMax)
	o.Problem = cmp.Or(o.Problem, tier.Explain(cmp.Or(t.mu.purgeError, t.mu.comparison.mismatch)))
}

func (t *tiering) writePrometheus(w io.Writer) {
	o, topics := t.overview()
	if o == nil {
		return
	}
	if t.store != nil {
		t.store.WritePrometheus(w)
	}
	text := fmt.Appendf(nil, "sluice_tier_failing_partitions %d\nsluice_tier_oldest_pending_seconds %d\n",
		o.Failing, o.PendingSeconds)
	if o.Scrub != nil {
		text = fmt.Appendf(text, "sluice_tier_missing_offsets %d\nsluice_tier_unverified_partitions %d\n",
			o.Scrub.MissingOffsets, o.Scrub.Pending)
		for _, f := range o.Scrub.Findings {
			if f.Kind == TierMissing {
				text = fmt.Appendf(text, "sluice_tier_gap_offsets{topic=%q,partition=\"%d\",records=%q} %d\n",
					f.Topic, f.Partition, f.Gap, f.End-f.Start)
			}
		}
	}
	if o.OldVersionBytes > 0 {
		text = fmt.Appendf(text, "sluice_tier_old_version_bytes %d\n", o.OldVersionBytes)
	}
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		text = fmt.Appendf(text, "sluice_tier_local_bytes{topic=%q} %d\nsluice_tier_remote_bytes{topic=%q} %d\n",
			name, topics[name].local, name, topics[name].remote)
	}
	_, _ = w.Write(text)
}
