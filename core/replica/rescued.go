package replica

import (
	"sluice/core/meta"
	"sluice/core/partition"
)

// withRescue adds to the first report after a rescue where the survivor's records end. Consumers may have committed
// offsets beyond that, which new records reuse. The leader epochs show the place, so any later leader finds it too.
func (r *replica) withRescue(report *meta.ReportShard) meta.Command {
	image := r.h.Image()
	from, ok := image.RescuedIn(r.id, report.Term)
	if !ok {
		return report
	}
	c := &meta.ReportRescue{Report: *report, From: from, Ends: make(map[meta.TopicID]map[int32]int64)}
	for t := range image.ShardTopics(r.id) {
		c.Ends[t.ID] = make(map[int32]int64)
		for _, part := range t.Partitions {
			if p, ok := r.set.Get(partition.Key{Topic: t.ID, Index: part.Index}); ok && part.Shard == r.id {
				_, c.Ends[t.ID][part.Index] = p.EpochEnd(p.LeaderEpoch(from) - 1)
			}
		}
	}
	return c
}
