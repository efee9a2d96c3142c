package input

import (
	"errors"

	"sluice/edge/internal/kafkasource"
)

type kafkaSettings []kafkasource.Config

func (kafkaSettings) name() string          { return "kafka_sources" }
func (kafkaSettings) pointLists() []string  { return nil }
func (kafkaSettings) checkFiles() error     { return nil }
func (s kafkaSettings) validate(bool) error { return kafkasource.Validate(s) }

func (s kafkaSettings) open(o Options) (Input, error) {
	if len(s) > 0 && o.Cluster == nil {
		return nil, errors.New("kafkaSources: the gateway has no connection to a cluster")
	}
	return kafkasource.Open(s, kafkasource.Options{
		Door: o.Door, Journal: o.Journal, Gateway: o.Gateway, Connect: o.Cluster, AwaitRoom: o.AwaitRoom,
		Logger: o.Logger.With("component", "kafka-source"),
	}), nil
}
