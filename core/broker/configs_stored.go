package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/meta"
)

// unheededMax bounds how many stored settings a start tells of.
const unheededMax = 100

// tellUnheeded logs which stored settings do not hold, and what holds in their place: another release has accepted what this one refuses.
func (b *Broker) tellUnheeded() {
	view, left := b.configView(), unheededMax
	tell := func(kind kmsg.ConfigResourceType, name string, source kmsg.ConfigSource) {
		entries, _ := b.describeConfigs(view, kind, name)
		for _, e := range entries {
			stored, ok := e.unheeded()
			if !ok || left == 0 || e.source != source {
				continue
			}
			left--
			holds := "nothing"
			if e.value != nil {
				holds = *e.value
			}
			b.log.Warn(
				"a stored configuration value is invalid in this release and is not in effect: "+
					"remove the setting or set a valid value",
				"resource", kind, "name", name, "setting", e.key.Name,
				"stored", stored, "holds", holds, "reason", meta.ValidateConfig(int8(kind), name, e.key.Name, stored))
		}
	}
	tell(kmsg.ConfigResourceTypeBroker, "", kmsg.ConfigSourceDynamicDefaultBrokerConfig)
	tell(kmsg.ConfigResourceTypeBroker, nodeName(b.self()), kmsg.ConfigSourceDynamicBrokerConfig)
	for _, name := range view.image.ConfigNames(meta.ResourceTopic) {
		tell(kmsg.ConfigResourceTypeTopic, name, kmsg.ConfigSourceDynamicTopicConfig)
	}
}
