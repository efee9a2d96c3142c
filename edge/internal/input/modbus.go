package input

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"

	"sluice/core/devicemsg"
	"sluice/edge/command"
	"sluice/edge/modbus"
)

// ModbusName is the name of the Modbus input.
const ModbusName = "modbus"

type modbusSettings []modbus.Line

func (modbusSettings) name() string        { return ModbusName }
func (s modbusSettings) checkFiles() error { return modbus.CheckFiles(s) }

func (s modbusSettings) validate(commands bool) error {
	for i, line := range s {
		for j, unit := range line.Units {
			if unit.Writes && !commands {
				return fmt.Errorf("modbus[%d].units[%d].writes: requires commands.enabled: true", i, j)
			}
		}
	}
	return modbus.Validate(s)
}

func (s modbusSettings) pointLists() (files []string) {
	for _, line := range s {
		for _, unit := range line.Units {
			files = append(files, unit.Map)
		}
	}
	return files
}

// digest identifies the contents of the register maps.
func (s modbusSettings) digest() (sum [sha256.Size]byte) {
	for _, file := range s.pointLists() {
		content, _ := os.ReadFile(file) // modbus.Open reports the error
		sum = sha256.Sum256(append(content, sum[:]...))
	}
	return sum
}

func (s modbusSettings) open(o Options) (Input, error) {
	in := &modbusInput{settings: s, o: o}
	if err := in.Reload(); err != nil {
		return nil, err
	}
	for device := range in.current.Load().handlers {
		o.Commands.Handle(device, func(ctx context.Context, c devicemsg.Command) ([]byte, error) {
			in.commands.RLock()
			defer in.commands.RUnlock()
			return in.current.Load().handlers[device](ctx, c)
		})
	}
	return in, nil
}

// modbusInput replaces its master when a register map changes.
type modbusInput struct {
	settings modbusSettings
	o        Options
	current  atomic.Pointer[master]
	commands sync.RWMutex // read-locked during a command, so that no command waits for a master that has stopped
}

// master is a modbus.Master with one version of the register maps.
type master struct {
	*modbus.Master
	digest   [sha256.Size]byte
	handlers map[string]command.Handler
	replaced context.Context
	replace  context.CancelFunc
}

func (in *modbusInput) Reload() (err error) {
	m := &master{digest: in.settings.digest(), handlers: map[string]command.Handler{}}
	if old := in.current.Load(); old != nil && old.digest == m.digest {
		return nil
	}
	if m.Master, err = modbus.Open(in.settings, modbus.Options{
		Door: in.o.Door, Logger: in.o.Logger.With("component", "modbus"), Presence: in.o.presenceOf("modbus"),
		Handle: func(device string, h command.Handler) { m.handlers[device] = h },
	}); err != nil {
		return err
	}
	m.replaced, m.replace = context.WithCancel(context.Background())
	in.commands.Lock()
	defer in.commands.Unlock()
	if old := in.current.Swap(m); old != nil {
		old.replace()
	}
	return nil
}

// Run runs one master after the other, because a serial port can be open only once.
func (in *modbusInput) Run(ctx context.Context) {
	for ctx.Err() == nil && len(in.settings) > 0 {
		m := in.current.Load()
		running, stop := context.WithCancel(ctx)
		context.AfterFunc(m.replaced, stop)
		m.Run(running)
		stop()
	}
}

func (in *modbusInput) Alarms() []string            { return in.current.Load().Alarms() }
func (in *modbusInput) Status() any                 { return in.current.Load().Status() }
func (in *modbusInput) WritePrometheus(w io.Writer) { in.current.Load().WritePrometheus(w) }
