package replica

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"sluice/core/internal/tier"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
)

// A node lists this many findings in an overview, and in the response to a verification. It counts the others.
const overviewFindingsMax, verifyFindingsMax = 20, 1000

// TierVerification asks for a comparison of tiered topics with the store. The client repeats it until no partition is
// pending, which also passes it on to new leaders.
type TierVerification struct {
	// ID is a random number other than zero that stays the same in the repetitions.
	ID     uint32   `json:"id" cbor:"1,keyasint"`
	Topics []string `json:"topics,omitempty" cbor:"2,keyasint,omitempty"` // nil for all
	// Checksums reads every object. Acknowledge ends the reports of what is found.
	Checksums   bool `json:"checksums,omitempty" cbor:"3,keyasint,omitempty"`
	Acknowledge bool `json:"acknowledge,omitempty" cbor:"4,keyasint,omitempty"`
}

// TierScrub is what comparing tiered partitions with the store has found.
type TierScrub struct {
	// Verified partitions have been compared, and Pending ones not yet. Problem is an error of one of those.
	Verified int    `json:"verified" cbor:"1,keyasint,omitempty"`
	Pending  int    `json:"pending" cbor:"2,keyasint,omitempty"`
	Problem  string `json:"problem,omitempty" cbor:"3,keyasint,omitempty"`
	// UnreadOffsets remain in the current passes over the checksums.
	UnreadOffsets int64 `json:"unreadOffsets" cbor:"4,keyasint,omitempty"`
	// HealedSegments were uploaded again.
	HealedSegments int `json:"healedSegments" cbor:"5,keyasint,omitempty"`
	// MissingOffsets is the size of all findings of the kind "missing".
	MissingOffsets int64 `json:"missingOffsets" cbor:"6,keyasint,omitempty"`
	// Findings has the worst first. Omitted more did not fit.
	Findings []TierFinding `json:"findings,omitempty" cbor:"7,keyasint,omitempty"`
	Omitted  int           `json:"omitted,omitempty" cbor:"8,keyasint,omitempty"`
}

// The kinds of a TierFinding.
const (
	TierMissing      = "missing"      // neither the store nor a disk has the records
	TierOnDisk       = "on-disk"      // only the disks have them
	TierStranded     = "stranded"     // the store has them from before a loss, and the partition may not
	TierAcknowledged = "acknowledged" // missing, as an operator knows
)

// TierFinding is a range of offsets in which the store differs from a partition.
type TierFinding struct {
	Kind      string `json:"kind" cbor:"10,keyasint"`
	Topic     string `json:"topic" cbor:"11,keyasint"`
	Partition int32  `json:"partition" cbor:"12,keyasint"`
	tier.Gap
	// At selects stranded records in a restore.
	At time.Time `json:"at,omitzero" cbor:"13,keyasint"`
}

// add counts the report of a partition.
func (s *TierScrub) add(topic string, index int32, r tier.Report) {
	s.UnreadOffsets += r.Unread
	s.HealedSegments += r.Healed
	list := func(kind string, gaps []tier.Gap) {
		for _, g := range gaps {
			s.Findings = append(s.Findings, TierFinding{Kind: kind, Topic: topic, Partition: index, Gap: g})
		}
	}
	list(TierMissing, r.Gaps)
	list(TierOnDisk, r.OnDisk)
	list(TierAcknowledged, r.Acknowledged)
	for _, g := range r.Gaps {
		s.MissingOffsets += g.End - g.Start
	}
	for _, x := range r.Stranded {
		s.Findings = append(s.Findings, TierFinding{Kind: TierStranded, Topic: topic, Partition: index,
			Gap: tier.Gap{Start: x.Start, End: x.End}, At: x.At})
	}
}

// keep sorts the findings, and omits those beyond a limit.
func (s *TierScrub) keep(limit int) {
	order := []string{TierMissing, TierOnDisk, TierStranded, TierAcknowledged}
	slices.SortFunc(s.Findings, func(a, b TierFinding) int {
		return cmp.Or(cmp.Compare(slices.Index(order, a.Kind), slices.Index(order, b.Kind)),
			cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Start, b.Start))
	})
	if len(s.Findings) > limit {
		s.Omitted += len(s.Findings) - limit
		s.Findings = s.Findings[:limit]
	}
}

// AcknowledgedGaps returns the offset ranges that an operator knows to be lost, of a partition that this node leads.
func (h *Host) AcknowledgedGaps(key partition.Key) (gaps [][2]int64) {
	t := h.tiering
	t.mu.Lock()
	defer t.mu.Unlock()
	if k := t.mu.kept[key]; k != nil {
		for _, g := range k.keeper.Report().Acknowledged {
			gaps = append(gaps, [2]int64{g.Start, g.End})
		}
	}
	return gaps
}

// nodeVerification is a node's response to a TierVerification.
type nodeVerification struct {
	Scrub TierScrub `cbor:"1,keyasint"`
	// Verified are the partitions, by topic. A deposed leader may name the same ones as its successor.
	Verified map[string][]int32 `cbor:"2,keyasint,omitempty"`
}

// verify passes a request to the keepers of this node.
func (t *tiering) verify(q *TierVerification) nodeVerification {
	out, image := nodeVerification{Verified: map[string][]int32{}}, t.h.Image()
	request := tier.Request{ID: tier.ID(q.ID), Checksums: q.Checksums, Acknowledge: q.Acknowledge}
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, k := range t.mu.kept {
		topic := image.TopicByID(key.Topic)
		if topic == nil || !q.selects(image, topic) {
			continue
		}
		if k.keeper.Verify(request) {
			out.Verified[topic.Name] = append(out.Verified[topic.Name], key.Index)
		} else if k.err != nil {
			out.Scrub.Problem = max(out.Scrub.Problem, k.problem(k.err))
		}
		out.Scrub.add(topic.Name, key.Index, k.keeper.Report())
	}
	out.Scrub.keep(verifyFindingsMax)
	return out
}

func (q *TierVerification) selects(image *meta.Image, topic *meta.Topic) bool {
	return image.TopicSettings(topic).RemoteStorage && (len(q.Topics) == 0 || slices.Contains(q.Topics, topic.Name))
}

// VerifyTier has the leaders of tiered partitions compare them with the store, and returns how far they are.
func (h *Host) VerifyTier(ctx context.Context, q TierVerification) (*TierScrub, error) {
	if q.ID == 0 {
		return nil, kcode.Refuse(kcode.InvalidRequest, "The id is missing: choose a random number.")
	}
	if err := h.CatchUp(ctx); err != nil {
		return nil, err
	}
	image, partitions := h.Image(), map[string]int{}
	for topic := range image.Topics() {
		if q.selects(image, topic) {
			partitions[topic.Name] = len(topic.Partitions)
		}
	}
	for _, name := range q.Topics {
		if partitions[name] == 0 {
			return nil, kcode.Refuse(kcode.InvalidRequest, "There is no tiered topic %s.", name)
		}
	}
	all, verified := &TierScrub{}, map[string][]int32{}
	for _, node := range h.askToVerify(ctx, &q) {
		s := node.Scrub
		all.Problem, all.Findings = max(all.Problem, s.Problem), append(all.Findings, s.Findings...)
		all.UnreadOffsets += s.UnreadOffsets
		all.HealedSegments += s.HealedSegments
		all.MissingOffsets += s.MissingOffsets
		all.Omitted += s.Omitted
		for topic, indexes := range node.Verified {
			verified[topic] = append(verified[topic], indexes...)
		}
	}
	for topic, count := range partitions {
		slices.Sort(verified[topic])
		done := min(count, len(slices.Compact(verified[topic])))
		all.Verified += done
		all.Pending += count - done
	}
	all.keep(len(all.Findings))
	return all, nil
}

// askToVerify returns the responses of all nodes. That of a node that does not respond is empty.
func (h *Host) askToVerify(ctx context.Context, q *TierVerification) []nodeVerification {
	ctx, cancel := context.WithTimeout(ctx, tierAskTimeout)
	defer cancel()
	others := h.others()
	answers := make([]nodeVerification, len(others))
	var wg sync.WaitGroup
	for i, node := range others {
		wg.Go(func() {
			if h.Peers().Call(ctx, node, "tier verify", q, &answers[i]) != nil {
				answers[i] = nodeVerification{}
			}
		})
	}
	wg.Wait()
	return append(answers, h.tiering.verify(q))
}
