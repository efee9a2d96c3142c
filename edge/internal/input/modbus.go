package input

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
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
	if err := in.Reload(); in.current.Load() == nil {
		return nil, err
	} else if err != nil {
		o.Logger.Error("not polling the Modbus units whose register maps are invalid", "error", err)
	}
	for _, line := range s {
		for _, unit := range line.Units {
			o.Commands.Handle(unit.Name, func(ctx context.Context, c devicemsg.Command) ([]byte, error) {
				return in.execute(ctx, unit.Name, c)
			})
		}
	}
	return in, nil
}

func (in *modbusInput) execute(ctx context.Context, unit string, c devicemsg.Command) ([]byte, error) {
	in.commands.RLock()
	defer in.commands.RUnlock()
	handler := in.current.Load().handlers[unit]
	if handler == nil {
		return nil, fmt.Errorf("%w: the unit's register map is invalid", command.ErrRefused)
	}
	return handler(ctx, c)
}

// usable returns the lines with the units whose register maps are valid, and the errors of the others by their names.
func (s modbusSettings) usable() (lines []modbus.Line, invalid map[string]error) {
	invalid = map[string]error{}
	for i, line := range s {
		line.Units = nil
		for j, unit := range s[i].Units {
			if err := unit.CheckMap(); err != nil {
				invalid[unit.Name] = fmt.Errorf("modbus[%d].units[%d].map: %w", i, j, err)
			} else {
				line.Units = append(line.Units, unit)
			}
		}
		if len(line.Units) > 0 {
			lines = append(lines, line)
		}
	}
	return lines, invalid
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
	invalid  error // why some units are missing
	replaced context.Context
	replace  context.CancelFunc
}

func (in *modbusInput) Reload() (err error) {
	m := &master{digest: in.settings.digest(), handlers: map[string]command.Handler{}}
	old := in.current.Load()
	if old != nil && old.digest == m.digest {
		return old.invalid
	}
	lines, invalid := in.settings.usable()
	for _, unit := range slices.Sorted(maps.Keys(invalid)) {
		if old != nil && old.handlers[unit] != nil { // it keeps its previous map
			return invalid[unit]
		}
		m.invalid = cmp.Or(m.invalid, invalid[unit])
	}
	if m.Master, err = modbus.Open(lines, modbus.Options{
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
	return m.invalid
}

// Run runs one master after the other, because a serial port can be open only once.
func (in *modbusInput) Run(ctx context.Context) {
	for ctx.Err() == nil && len(in.settings) > 0 {
		m := in.current.Load()
		running, stop := context.WithCancel(ctx)
		context.AfterFunc(m.replaced, stop)
		m.Run(running)
		<-running.Done() // it has returned at once if it has no unit
		stop()
	}
}

func (in *modbusInput) Alarms() []string {
	m := in.current.Load()
	if m.invalid != nil {
		return append(m.Alarms(), "a Modbus unit is not polled: "+m.invalid.Error())
	}
	return m.Alarms()
}

func (in *modbusInput) Status() any                 { return in.current.Load().Status() }
func (in *modbusInput) WritePrometheus(w io.Writer) { in.current.Load().WritePrometheus(w) }
