package input

import (
	"errors"

	"sluice/edge/internal/kafkasource"
	"sluice/edge/internal/opcua"
	"sluice/edge/modbus"
	"sluice/edge/source"
)

// Config has the settings of all inputs.
type Config struct {
	MQTTSources []source.Config
	Modbus      []modbus.Line
	OPCUA       []opcua.Server
	Kafka       []kafkasource.Config
	// Commands is whether the gateway accepts commands, which writes require.
	Commands bool
}

// table lists the protocols.
func (c Config) table() []protocol {
	return []protocol{
		sourceSettings(c.MQTTSources), modbusSettings(c.Modbus), opcuaSettings(c.OPCUA), kafkaSettings(c.Kafka),
	}
}

// protocol is the settings of one input.
type protocol interface {
	// name is the input's section in /status.
	name() string
	// validate reads no files.
	validate(commands bool) error
	pointLists() []string
	// checkFiles reads the point lists. A missing one is not an error, because it may exist only on the gateway host.
	checkFiles() error
	open(o Options) (Input, error)
}

// Validate names the settings and values that are wrong.
func (c Config) Validate() (err error) {
	for _, p := range c.table() {
		err = errors.Join(err, p.validate(c.Commands))
	}
	return err
}

// PointLists returns the files that Reload reads.
func (c Config) PointLists() (files []string) {
	for _, p := range c.table() {
		files = append(files, p.pointLists()...)
	}
	return files
}

// CheckFiles reads the point lists that exist.
func (c Config) CheckFiles() (err error) {
	for _, p := range c.table() {
		err = errors.Join(err, p.checkFiles())
	}
	return err
}
