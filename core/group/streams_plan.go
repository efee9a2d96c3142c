package group

import (
	"fmt"
	"slices"
	"strings"

	"sluice/core/kafka/kcode"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Parts of a topology, as the members of a streams group describe it and clients know it.
type (
	// Topology is what a Kafka Streams application reads and keeps: subtopologies, which run on their own and pass records on by topics.
	Topology = kmsg.StreamsGroupHeartbeatRequestTopology
	// Subtopology has one task for each partition that it reads.
	Subtopology = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	// CopartitionGroup are topics of a subtopology that are joined.
	CopartitionGroup = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
	// InternalTopic is one that the application needs for itself.
	InternalTopic = kmsg.TopicInfo
)

// StreamsStatus tells the members of a streams group what is wrong with it.
type StreamsStatus struct {
	Code   StreamsCode
	Detail string
}

// StreamsCode numbers what can be wrong, as clients know it.
type StreamsCode int8

// What can be wrong.
const (
	StaleTopology       StreamsCode = iota // the member's topology is older than the group's
	MissingSourceTopics                    // the application reads topics that do not exist
	WronglyPartitioned                     // topics that are joined have different numbers of partitions, or an internal topic has another one than it needs
	MissingInternal                        // internal topics do not exist yet
	ShutdownApplication                    // a member asks all of them to stop

	// invalidTopology is no status: a topology that makes no sense, whatever topics there are, is refused.
	invalidTopology StreamsCode = -1
)

// Bounds, all far above what applications have: a coordinator works out a whole topology at once.
const (
	subtopologiesMax     = 5_000
	streamsTasksMax      = 50_000
	streamsPartitionsMax = 1 << 20 // of one internal topic
	statusNamesMax       = 10      // topics that a status names: more would not be read
)

// plan is a topology beside the topics that there are.
type plan struct {
	problem *StreamsStatus  // nil: it can run
	missing []InternalTopic // to be created, with their numbers of partitions
	parts   []part          // in the topology's order
}

// part is a subtopology with the number of its tasks.
type part struct {
	*Subtopology
	tasks int32
}

func (p *part) stateful() bool { return len(p.StateChangelogTopics) > 0 }

// planner finds the numbers of partitions of a topology's topics.
type planner struct {
	*Topology
	topics   Topics
	internal map[string]int32 // of internal topics, as far as they are known yet
}

// newPlan compares a topology with the cluster's topics.
func newPlan(t *Topology, topics Topics) plan {
	p := &planner{t, topics, map[string]int32{}}
	for _, step := range []func() *StreamsStatus{p.findSources, p.countRepartitions, p.copartition} {
		if problem := step(); problem != nil {
			return plan{problem: problem}
		}
	}
	return p.complete()
}

func problem(code StreamsCode, format string, args ...any) *StreamsStatus {
	return &StreamsStatus{code, fmt.Sprintf(format, args...)}
}

// partitions returns how many partitions a topic has, or is to have; 0: that is not known.
func (p *planner) partitions(topic string) int32 {
	if _, n, ok := p.topics.Topic(topic); ok {
		return n
	}
	return p.internal[topic]
}

func (p *planner) findSources() *StreamsStatus {
	missing := map[string]struct{}{}
	for i := range p.Subtopologies {
		for _, name := range p.Subtopologies[i].SourceTopics {
			if _, _, ok := p.topics.Topic(name); !ok {
				missing[name] = struct{}{}
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return problem(MissingSourceTopics, "Source topics %s are missing.", listed(sortedKeys(missing)))
}

// listed names the first few topics.
func listed(names []string) string {
	if more := len(names) - statusNamesMax; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:statusNamesMax], ", "), more)
	}
	return strings.Join(names, ", ")
}

// countRepartitions gives each repartition topic as many partitions as the application says, or as the widest topic has that is read by the subtopology that writes to it. That may be a
// repartition topic itself, so it goes round until all are known.
func (p *planner) countRepartitions() *StreamsStatus {
	for i := range p.Subtopologies {
		for _, t := range p.Subtopologies[i].RepartitionSourceTopics {
			if t.NumPartitions != 0 {
				p.internal[t.Topic] = t.NumPartitions
			}
		}
	}
	for more := true; more; {
		more = false
		for i := range p.Subtopologies {
			s := &p.Subtopologies[i]
			widest := p.widest(s)
			for _, sink := range s.RepartitionSinkTopics {
				if widest > 0 && p.internal[sink] == 0 {
					p.internal[sink], more = widest, true
				}
			}
		}
	}
	for i := range p.Subtopologies {
		for _, t := range p.Subtopologies[i].RepartitionSourceTopics {
			if p.internal[t.Topic] == 0 {
				return problem(invalidTopology,
					"Cannot determine the number of partitions of repartition topic %s: nothing writes to it, or "+
						"the topology has a cycle.", t.Topic)
			}
		}
	}
	return nil
}

// widest is the largest number of partitions of the topics that a subtopology reads, as far as it is known.
func (p *planner) widest(s *Subtopology) (n int32) {
	for _, t := range s.RepartitionSourceTopics {
		n = max(n, p.internal[t.Topic])
	}
	for _, name := range s.SourceTopics {
		n = max(n, p.partitions(name))
	}
	return n
}

// copartition gives topics that are joined the same number of partitions, where the application leaves it open.
func (p *planner) copartition() *StreamsStatus {
	for i := range p.Subtopologies {
		s := &p.Subtopologies[i]
		for _, joined := range s.CopartitionGroups {
			if problem := p.align(s, joined); problem != nil {
				return problem
			}
		}
	}
	return nil
}

func (p *planner) align(s *Subtopology, joined CopartitionGroup) *StreamsStatus {
	given, open := map[string]int32{}, map[string]int32{} // by topic
	for _, at := range joined.SourceTopics {
		given[s.SourceTopics[at]] = p.partitions(s.SourceTopics[at])
	}
	for _, at := range joined.RepartitionSourceTopics {
		t := &s.RepartitionSourceTopics[at]
		if t.NumPartitions != 0 {
			given[t.Topic] = t.NumPartitions
		} else {
			open[t.Topic] = p.partitions(t.Topic)
		}
	}
	decide := given
	if len(given) == 0 {
		decide = open
	}
	var n int32
	for _, partitions := range decide {
		n = max(n, partitions)
	}
	for _, partitions := range given {
		if partitions != n {
			return problem(WronglyPartitioned, "Following topics do not have the same number of partitions: [%s]", counted(given))
		}
	}
	for name := range open {
		p.internal[name] = n
	}
	return nil
}

func counted(partitions map[string]int32) string {
	names := sortedKeys(partitions)
	for i, name := range names {
		names[i] = fmt.Sprintf("%s=%d", name, partitions[name])
	}
	return listed(names)
}

// complete finds the internal topics that are missing, and counts the tasks.
func (p *planner) complete() (out plan) {
	wanted, tasks := map[string]InternalTopic{}, 0
	for i := range p.Subtopologies {
		s := &p.Subtopologies[i]
		for _, t := range s.RepartitionSourceTopics {
			t.NumPartitions = p.internal[t.Topic]
			wanted[t.Topic] = t
		}
		n := p.widest(s)
		for _, t := range s.StateChangelogTopics {
			t.NumPartitions = n
			wanted[t.Topic] = t
		}
		out.parts = append(out.parts, part{s, n})
		tasks += int(n)
	}
	if tasks > streamsTasksMax {
		return plan{problem: problem(WronglyPartitioned,
			"The application has %d tasks, one for each partition that a subtopology reads. The limit is %d tasks.",
			tasks, streamsTasksMax)}
	}
	out.missing, out.problem = p.compare(wanted)
	return out
}

// compare returns those of the internal topics that do not exist, and what is wrong with them.
func (p *planner) compare(wanted map[string]InternalTopic) (missing []InternalTopic, _ *StreamsStatus) {
	var names []string
	for _, name := range sortedKeys(wanted) {
		t := wanted[name]
		switch _, n, ok := p.topics.Topic(name); {
		case !ok:
			missing, names = append(missing, t), append(names, name)
		case n != t.NumPartitions:
			return nil, problem(WronglyPartitioned, "Existing topic %s has different number of partitions: expected %d, found %d", name, t.NumPartitions, n)
		}
	}
	if len(missing) == 0 {
		return nil, nil
	}
	return missing, problem(MissingInternal, "Internal topics are missing: [%s]", listed(names))
}

// checkTopology refuses a topology that makes no sense, whatever topics there are.
func checkTopology(t *Topology) *kcode.Refusal {
	invalid := func(format string, args ...any) *kcode.Refusal {
		return kcode.Refuse(kcode.StreamsInvalidTopology, format, args...)
	}
	if n := len(t.Subtopologies); n == 0 || n > subtopologiesMax {
		return invalid("The topology has %d subtopologies; it must have between 1 and %d.", n, subtopologiesMax)
	}
	sources := onlySources{}
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		if len(s.SourceTopics)+len(s.RepartitionSourceTopics) == 0 {
			return invalid("No source topics found for subtopology %s", s.SubtopologyID)
		}
		for _, name := range s.SourceTopics {
			sources[name] = struct{}{}
		}
		for _, c := range s.StateChangelogTopics {
			if c.NumPartitions != 0 {
				return invalid("Changelog topic %s must have an undefined partition count, but it is set to %d.", c.Topic, c.NumPartitions)
			}
		}
		for _, r := range s.RepartitionSourceTopics {
			if r.NumPartitions < 0 || r.NumPartitions > streamsPartitionsMax {
				return invalid("Repartition topic %s cannot have %d partitions.", r.Topic, r.NumPartitions)
			}
		}
		for _, g := range s.CopartitionGroups {
			if !within(g.SourceTopics, len(s.SourceTopics)) || !within(g.RepartitionSourceTopics, len(s.RepartitionSourceTopics)) {
				return invalid("A copartition group of subtopology %s has a source topic index that is out of range.",
					s.SubtopologyID)
			}
		}
	}
	if p := newPlan(t, sources).problem; p != nil && p.Code == invalidTopology {
		return invalid("%s", p.Detail)
	}
	return nil
}

func within(indices []int16, n int) bool {
	return !slices.ContainsFunc(indices, func(i int16) bool { return i < 0 || int(i) >= n })
}

// onlySources is a cluster that has the topics that an application reads, and no other.
type onlySources map[string]struct{}

func (s onlySources) Topic(name string) (id TopicID, partitions int32, ok bool) {
	_, ok = s[name]
	return id, 1, ok
}
func (onlySources) Version() uint64               { return 1 }
func (onlySources) Name(TopicID) string           { return "" }
func (onlySources) Names(func(string, bool) bool) {}
