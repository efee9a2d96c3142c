package meta

import (
	"fmt"
	"strings"

	"sluice/core/kafka/kcode"
	"sluice/core/systopic"
)

// Topics of the cluster itself.
const (
	OffsetsTopic     = systopic.Offsets
	TransactionTopic = systopic.Transactions
	ShareTopic       = systopic.Shares
	SchemaTopic      = systopic.Schemas
	AuditTopic       = systopic.Audit // kept by time, unlike the others
)

// ownTopics are the topics that the cluster, the gateways, the alerts and the connectors make when they first need them.
var ownTopics = systopic.All()

// OwnTopicLike returns the topic of Sluice's own that has this name or collides with it, and "" if there is none.
func OwnTopicLike(name string) string {
	name = NormalizedName(name)
	for _, own := range ownTopics {
		if len(own) == len(name) && NormalizedName(own) == name {
			return own
		}
	}
	return ""
}

// topicNameMax is Kafka's limit, so that `<name>-<partition>` fits a file name.
// Limit: Characters in a topic name.
const topicNameMax = 249

// NormalizedName returns what two topic names must not share: metrics cannot tell `.` from `_`.
func NormalizedName(topic string) string { return strings.ReplaceAll(topic, ".", "_") }

// IsInternal tells whether the topic belongs to the cluster itself.
func IsInternal(topic string) bool {
	return topic == OffsetsTopic || topic == TransactionTopic || topic == ShareTopic || topic == SchemaTopic ||
		topic == AuditTopic
}

// ValidateTopicName checks a name by Kafka's rules and refuses it with kcode.InvalidTopic.
func ValidateTopicName(name string) error {
	if reason := topicNameReason(name); reason != "" {
		return kcode.Refuse(kcode.InvalidTopic, "Topic name is invalid: %s", reason)
	}
	return nil
}

func topicNameReason(name string) string {
	switch {
	case name == "":
		return "the empty string is not allowed"
	case name == "." || name == "..":
		return "'.' or '..' is not allowed"
	case len(name) > topicNameMax:
		return fmt.Sprintf("the length of '%s' is longer than the max allowed length %d", name, topicNameMax)
	case strings.ContainsFunc(name, illegalInName):
		return fmt.Sprintf("'%s' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'", name)
	}
	return ""
}

func illegalInName(r rune) bool {
	switch {
	case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9':
		return false
	}
	return r != '.' && r != '_' && r != '-'
}
