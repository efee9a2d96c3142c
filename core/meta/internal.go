package meta

import (
	"maps"
	"slices"

	"sluice/core/kafka/kcode"
)

const (
	cleanupPolicy = "cleanup.policy"
	minInsync     = "min.insync.replicas"
	minLag        = "min.compaction.lag.ms"
	maxLag        = "max.compaction.lag.ms"
)

// ofCoordinators tells whether coordinators write the topic, and remove its records themselves.
func ofCoordinators(topic string) bool { return IsInternal(topic) && topic != AuditTopic }

// CheckTopicChange refuses settings that are valid one by one, but not together or not for this topic. Now are the topic's own settings, nil for a new topic.
// Applying a command does not call it: nodes of earlier releases accept such settings.
func CheckTopicChange(now map[string]string, c ConfigChange) *kcode.Refusal {
	if policy, set := c.Set[cleanupPolicy]; set && ofCoordinators(c.Name) {
		if list := SplitList(policy); !slices.Contains(list, "compact") || slices.Contains(list, "delete") { // it would be shown and have no effect
			return kcode.Refuse(kcode.InvalidConfig,
				"The cleanup.policy of the internal topic %s must be compact. "+
					"Other policies would have no effect, because only the coordinators remove records from this topic.", c.Name)
		}
	}
	// Lags that an earlier release let in stop no change that leaves them as they are.
	before, after := NewTopicSettings(now, nil), NewTopicSettings(c.over(now), nil)
	changed := before.MinCompactionLagMs != after.MinCompactionLagMs || before.MaxCompactionLagMs != after.MaxCompactionLagMs
	if changed && after.MinCompactionLagMs > after.MaxCompactionLagMs {
		return kcode.Refuse(kcode.InvalidConfig, "conflict topic config setting %s (%d) > %s (%d)", minLag, after.MinCompactionLagMs, maxLag, after.MaxCompactionLagMs)
	}
	return nil
}

// CheckTopicChange is the function of that name for a topic that exists. It also refuses to ask more of a coordinator's write than a majority of the replicas.
func (i *Image) CheckTopicChange(c ConfigChange) *kcode.Refusal {
	if refused := i.CheckSchemaLevel(c.Name, c.Set); refused != nil {
		return refused
	}
	if refused := i.CheckTiering(c); refused != nil {
		return refused
	}
	now := i.Config(c.Type, c.Name)
	if t := i.Topic(c.Name); t != nil && ofCoordinators(c.Name) && c.Set[minInsync] != now[minInsync] {
		if majority := int(t.ReplicationFactor)/2 + 1; NewTopicSettings(c.Set, nil).MinInsyncReplicas > majority {
			return kcode.Refuse(kcode.InvalidConfig,
				"Writes to topic %s always wait for a majority of the replicas (%d), "+
					"so %s cannot exceed that number.",
				c.Name, majority, minInsync)
		}
	}
	return CheckTopicChange(now, c)
}

// KeepingCompact returns the change so that a topic of the coordinators goes back to compact where another topic would go back to the default cleanup.policy.
func (c ConfigChange) KeepingCompact() ConfigChange {
	_, set := c.Set[cleanupPolicy]
	if c.Type != ResourceTopic || !ofCoordinators(c.Name) || set || !c.Replace && !slices.Contains(c.Delete, cleanupPolicy) {
		return c
	}
	values := map[string]string{cleanupPolicy: "compact"}
	maps.Copy(values, c.Set)
	c.Set = values
	return c
}

// over returns the settings of a resource after the change.
func (c ConfigChange) over(now map[string]string) map[string]string {
	values := map[string]string{}
	if !c.Replace {
		maps.Copy(values, now)
	}
	for _, name := range c.Delete {
		delete(values, name)
	}
	maps.Copy(values, c.Set)
	return values
}
