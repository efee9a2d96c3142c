package bridge

import (
	"context"
	"fmt"

	"sluice/bridge/readingtopic"
)

func (b *Bridge) openReadings() error {
	c := &b.config
	if c.Readings.Topic == "" {
		return nil
	}
	o := readingtopic.Options{
		Brokers: c.Core, KgoOptions: b.kafka, Inputs: c.Dashboard.Topics, Mappings: b.mappings,
		Topic: c.Readings.Topic, TopicConfigs: c.Readings.TopicConfigs, Logger: b.loggerFor("readings-topic"),
		Inspector: b.state.Inspector,
	}
	if c.Readings.Format == "avro" {
		o.Avro = b.registry
	}
	w, err := readingtopic.Open(o)
	if err != nil {
		return err
	}
	b.addComponent("readings-topic", "writes the readings topic", func(ctx context.Context) error {
		return b.writeReadings(ctx, w)
	})
	b.addStatus("readings_topic", w.Metrics(), func() any { return w.Status() })
	b.addCheck("readings topic", "warning", w.Health)
	return nil
}

// writeReadings names this instance by the host name and the dashboard's address, which distinguish running bridges
// and stay the same across a restart.
func (b *Bridge) writeReadings(ctx context.Context, w *readingtopic.Writer) error {
	host, err := b.program.Machine.hostname()
	if err != nil {
		return err
	}
	return w.Run(ctx, fmt.Sprintf("%s-%s", host, b.dashboard.Addr()))
}
