package input

import (
	"fmt"

	"sluice/edge/source"
)

// SourceName is the name of the input that subscribes to MQTT brokers.
const SourceName = "mqtt_sources"

type sourceSettings []source.Config

func (sourceSettings) name() string         { return SourceName }
func (sourceSettings) pointLists() []string { return nil }
func (sourceSettings) checkFiles() error    { return nil }

func (s sourceSettings) validate(commands bool) error {
	for i, c := range s {
		if len(c.Commands) > 0 && !commands {
			return fmt.Errorf("mqttSources[%d].commands: requires commands.enabled: true", i)
		}
	}
	return source.Validate(s)
}

func (s sourceSettings) open(o Options) (Input, error) {
	sources, err := source.Open(s, source.Options{
		Door: o.Door, Journal: o.Journal, Gateway: o.Gateway, BudgetBytes: o.BudgetBytes,
		Logger: o.Logger.With("component", "mqtt-source"), Commands: o.Commands, Presence: o.Presence,
	})
	return Sources{sources}, err
}

// Sources is the input that subscribes to MQTT brokers.
type Sources struct{ *source.Sources }

// Reload does nothing: a source has no point list, and reads its password and certificates for each connection.
func (Sources) Reload() error { return nil }
