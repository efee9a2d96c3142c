package backup

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// keptSettings decide which records a topic accepts and keeps. A restored topic keeps their effective values, even if
// they came from the lost cluster's configuration file. The values here are Kafka's defaults.
var keptSettings = map[string]string{
	"cleanup.policy": "delete", "retention.ms": "604800000", "retention.bytes": "-1",
	"delete.retention.ms": "86400000", "min.compaction.lag.ms": "0",
	"max.message.bytes": "1048588", "message.timestamp.type": "CreateTime",
}

// inheritedValues returns those of keptSettings that a topic has from its cluster.
func inheritedValues(configs []kadm.Config) map[string]string {
	values := map[string]string{}
	for _, c := range configs {
		if keptSettings[c.Key] != "" && c.Source != kmsg.ConfigSourceDynamicTopicConfig && c.Value != nil {
			values[c.Key] = *c.Value
		}
	}
	return values
}

// keepInherited adds to the settings of each topic the inherited values that differ from the target's defaults.
func (r *restore) keepInherited(ctx context.Context, s *State) {
	defaults := r.topicDefaults(ctx)
	changed := map[string][]string{} // topics by setting and value
	for i := range s.Topics {
		t := &s.Topics[i]
		for name, value := range t.Inherited {
			if r.used[t.Name] || defaults[name] == value {
				continue
			}
			if t.Settings == nil {
				t.Settings = map[string]string{}
			}
			t.Settings[name] = value
			changed[name+"="+value] = append(changed[name+"="+value], t.Name)
		}
	}
	for _, setting := range slices.Sorted(maps.Keys(changed)) {
		r.note("%s was the default of the original cluster, and is now a setting of these topics: %s", setting,
			abbreviate(changed[setting]))
	}
}

// topicDefaults returns the settings that a new topic would get. It assumes Kafka's defaults if the cluster does not
// report them.
func (r *restore) topicDefaults(ctx context.Context) map[string]string {
	const name = "sluice-restore-defaults" // never created
	found, _ := r.admin.ValidateCreateTopics(ctx, 1, -1, nil, name)
	defaults := maps.Clone(keptSettings)
	maps.Copy(defaults, inheritedValues(slices.Collect(maps.Values(found[name].Configs))))
	return defaults
}
