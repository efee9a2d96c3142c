package edge

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"sluice/edge/modbus"
	"sluice/edge/reduce"
	"sluice/edge/source"
)

// inputs are the parts that put records into the buffer without a device connecting to the gateway.
type inputs struct {
	modbus  *modbus.Master
	sources *source.Sources
	reducer *reduce.Reducer
}

func (c *Config) validateInputs() error {
	for i, line := range c.Modbus {
		for j, unit := range line.Units {
			if unit.Writes && !c.Commands.Enabled {
				return fmt.Errorf("modbus[%d].units[%d].writes: requires commands.enabled: true", i, j)
			}
		}
	}
	return errors.Join(modbus.Validate(c.Modbus), source.Validate(c.MQTTSources))
}

// openInputs must run before the journal is replayed.
func (g *Gateway) openInputs() (err error) {
	in, budget := &g.inputs, g.config.Buffer.BudgetBytes
	in.reducer = reduce.New(reduce.Options{
		Door: g.door, Journal: g.journal, Clock: g.clock, BudgetBytes: budget,
		Logger: g.logger.With("component", "reduction"),
	})
	if in.sources, err = source.Open(g.config.MQTTSources, source.Options{
		Door: g.door, Journal: g.journal, Gateway: g.name, BudgetBytes: budget,
		Logger: g.logger.With("component", "mqtt-source"),
	}); err != nil {
		return err
	}
	if in.modbus, err = modbus.Open(g.config.Modbus, modbus.Options{
		Door: g.door, Logger: g.logger.With("component", "modbus"), Handle: g.commands.Handle,
		Presence: func(device string, online bool, reason string) { g.presence.Set(device, "modbus", online, reason) },
	}); err != nil {
		return err
	}
	g.http.Show(Component{Name: "reduction", Part: in.reducer})
	g.http.Show(Component{Name: "mqtt_sources", Part: in.sources})
	g.http.Show(Component{Name: "modbus", Part: in.modbus})
	return nil
}

// start runs the inputs until ctx ends. The result waits for that, and must be called before the buffer stops.
func (in *inputs) start(ctx context.Context) (await func()) {
	var all sync.WaitGroup
	all.Go(func() { in.modbus.Run(ctx) })
	all.Go(func() { in.sources.Run(ctx) })
	all.Go(func() { in.reducer.Run(ctx) })
	return func() {
		all.Wait()
		in.reducer.Flush()
	}
}

// Sources are the MQTT brokers to which the gateway subscribes.
func (g *Gateway) Sources() *source.Sources { return g.inputs.sources }

// ModbusAlarms reports the Modbus units that are offline.
func (g *Gateway) ModbusAlarms() []string { return g.inputs.modbus.Alarms() }
