package meta

import (
	"strings"

	"sluice/core/kafka/kcode"
)

// CheckInternalConfigs refuses retention for a topic of the coordinators. It would be shown and have no effect.
func CheckInternalConfigs(topic string, set map[string]string) *kcode.Refusal {
	if IsInternal(topic) && topic != AuditTopic && strings.Contains(set["cleanup.policy"], "delete") {
		return kcode.Refuse(kcode.InvalidConfig, "The cleanup.policy of the internal topic %s stays compact: its coordinators remove the records that they no longer need.", topic)
	}
	return nil
}
