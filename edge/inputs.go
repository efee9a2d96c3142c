package edge

import (
	"context"
	"sync"

	"sluice/core/vfs"
	"sluice/edge/internal/input"
	"sluice/edge/internal/opcua"
	"sluice/edge/reduce"
	"sluice/edge/source"
)

// OPCUAServer is the settings of one OPC UA server. Its methods Browse and Read work without a running gateway.
type OPCUAServer = opcua.Server

// inputs are the parts that put records into the buffer without a device connecting to the gateway.
type inputs struct {
	all     input.Set
	reducer *reduce.Reducer
}

func (c *Config) inputs() input.Config {
	return input.Config{
		MQTTSources: c.MQTTSources, Modbus: c.Modbus, OPCUA: c.OPCUA, Kafka: c.KafkaSources, Commands: c.Commands.Enabled,
	}
}

// PointLists returns the files that Gateway.ReloadPointLists reads, such as Modbus register maps.
func (c *Config) PointLists() []string { return c.inputs().PointLists() }

// CheckPointLists reads the point lists. A missing one is not an error, because it may exist only on the gateway host.
func (c *Config) CheckPointLists() error { return c.inputs().CheckFiles() }

// openInputs must run before the journal is replayed.
func (g *Gateway) openInputs(fs vfs.FS) (err error) {
	in, budget := &g.inputs, g.config.Buffer.BudgetBytes
	in.reducer = reduce.New(reduce.Options{
		Door: g.door, Journal: g.journal, Clock: g.clock, BudgetBytes: budget,
		Logger: g.logger.With("component", "reduction"),
	})
	g.http.Show(Component{Name: "reduction", Part: in.reducer})
	in.all, err = input.Open(g.config.inputs(), input.Options{
		FS: fs, DataDir: g.config.DataDir, Gateway: g.name, BudgetBytes: budget, Door: g.door, Journal: g.journal,
		Commands: g.commands, Presence: g.presence, Logger: g.logger, Cluster: g.cluster, AwaitRoom: g.mqtt.AwaitRoom,
	})
	for _, one := range in.all {
		g.http.Show(Component{Name: one.Name, Part: one.Input})
	}
	return err
}

// start runs the inputs until ctx ends. The result waits for that, and must be called before the buffer stops.
func (in *inputs) start(ctx context.Context) (await func()) {
	var all sync.WaitGroup
	all.Go(func() { in.all.Run(ctx) })
	all.Go(func() { in.reducer.Run(ctx) })
	return func() {
		all.Wait()
		in.reducer.Flush()
	}
}

// ReloadPointLists applies the point lists that have changed. An input with an invalid list keeps its previous one.
func (g *Gateway) ReloadPointLists() error { return g.inputs.all.Reload() }

// InputAlarms reports the problems of all inputs, such as Modbus units and MQTT sources that are offline.
func (g *Gateway) InputAlarms() []string { return g.inputs.all.Alarms() }

// Sources are the MQTT brokers to which the gateway subscribes.
func (g *Gateway) Sources() *source.Sources {
	return g.inputs.all.Find(input.SourceName).(input.Sources).Sources
}

// ModbusAlarms reports the Modbus units that are offline.
func (g *Gateway) ModbusAlarms() []string { return g.inputs.all.Find(input.ModbusName).Alarms() }
