package meta

import (
	"maps"
	"slices"
	"strings"

	"sluice/core/kafka/kcode"
)

// SchemaValidation is what a topic requires of its records' keys or values.
type SchemaValidation struct {
	Required bool   // a registered schema
	Strategy string // TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy
}

// The subject name strategies of Confluent's serializers.
const (
	TopicNameStrategy       = "TopicNameStrategy"
	RecordNameStrategy      = "RecordNameStrategy"
	TopicRecordNameStrategy = "TopicRecordNameStrategy"
)

const (
	strategyPackage = "io.confluent.kafka.serializers.subject."
	schemaKeyPrefix = "confluent."
)

// schemaKeys returns the topic settings for one part of a record, "key" or "value".
func schemaKeys(part string, field func(*TopicSettings) *SchemaValidation) []*ConfigKey {
	strategy := func(v string) string { return strings.TrimPrefix(strings.TrimSpace(v), strategyPackage) }
	known := oneOf(TopicNameStrategy, RecordNameStrategy, TopicRecordNameStrategy)
	return []*ConfigKey{
		boolKey(schemaKeyPrefix+part+".schema.validation", func(s *TopicSettings) *bool { return &field(s).Required },
			"Whether each non-null record "+part+" must have a schema id that is registered under the "+
				"topic's subject. Only the id is checked, not the data."),
		textKey(schemaKeyPrefix+part+".subject.name.strategy", TypeString, strategyPackage+TopicNameStrategy,
			func(v string) string { return known(strategy(v)) },
			func(s *TopicSettings, v string) { field(s).Strategy = strategy(v) },
			"The subjects that schema validation accepts for a record's "+part+": TopicNameStrategy, "+
				"RecordNameStrategy or TopicRecordNameStrategy."),
	}
}

// CheckSchemaLevel rejects the schema registry's topic and the settings of schema validation until the cluster has
// LevelSchemas. A node of an earlier release would ignore both.
func (i *Image) CheckSchemaLevel(topic string, set map[string]string) *kcode.Refusal {
	const fix = "requires a finalized upgrade: upgrade all nodes, then run `sluice cluster finalize`."
	if i.Level() >= LevelSchemas {
		return nil
	}
	if topic == SchemaTopic && i.Topic(topic) == nil {
		return kcode.Refuse(kcode.InvalidTopic, "The topic %s %s", topic, fix)
	}
	for _, name := range slices.Sorted(maps.Keys(set)) {
		if strings.HasPrefix(name, schemaKeyPrefix) {
			return kcode.Refuse(kcode.InvalidConfig, "The setting %s %s", name, fix)
		}
	}
	return nil
}
