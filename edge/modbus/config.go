package modbus

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"sluice/core/payload"
)

// Defaults and limits of the settings.
const (
	// timeoutDefault suits serial devices and local networks. timeoutMax allows for satellite links.
	timeoutDefault = time.Second
	timeoutMax     = time.Minute
	// intervalMin keeps a typing error from flooding the buffer.
	intervalDefault = 10 * time.Second
	intervalMin     = 100 * time.Millisecond
	intervalMax     = 24 * time.Hour
	// baudDefault and even parity are the defaults of the Modbus serial line specification.
	baudDefault = 19200
	// registersMax and bitsMax are the protocol's limits of one read.
	// Limit: Registers in one Modbus request.
	registersMax = 125
	bitsMax      = 2000
	// linesMax and unitsMax catch a generated file that has gone wrong. Each line has a goroutine and a socket.
	// Limit: Modbus lines.
	linesMax = 1000
	// Limit: Modbus units.
	unitsMax = 1000
)

// Line is one entry of the list "modbus" in a gateway's file: a TCP connection or a serial line, and the units on it.
type Line struct {
	// `tcp://HOST:PORT`, `rtu:///dev/DEVICE` for a serial line, or `rtu+tcp://HOST:PORT` for RTU through a serial
	// converter. The default port is 502.
	URL string `yaml:"url"`
	// Baud rate of a serial line, from 300 to 921600. 0 means 19200.
	Baud int `yaml:"baud"`
	// Parity of a serial line: `even` (the default), `odd` or `none`.
	Parity string `yaml:"parity"`
	// Stop bits of a serial line: 1 or 2. 0 means 1.
	StopBits int `yaml:"stopBits"`
	// Timeout for connecting and for each response, at most 1m. On a serial line the transmission time is added. 0
	// means 1s.
	Timeout time.Duration `yaml:"timeout"`
	// Wait before each request, for devices that need a rest between requests.
	Pause time.Duration `yaml:"pause"`
	Units []Unit        `yaml:"units"`
}

// Unit is a device on a line.
type Unit struct {
	// Name of the Modbus unit. It is used as the device name in readings, commands and presence (online state).
	Name string `yaml:"name"`
	// Unit id (slave address): 1 to 247 with RTU, 0 to 255 with TCP. If empty, 1.
	ID *int `yaml:"id"`
	// File of the [register map](register-maps.md), in CSV or YAML. It is reloaded when it changes.
	Map string `yaml:"map"`
	// Zone of the unit's readings: an area by which the dashboard and alerts group devices.
	Zone string `yaml:"zone"`
	// Poll interval, from 100ms to 24h. 0 means 10s.
	Interval time.Duration `yaml:"interval"`
	// Poll at multiples of the interval in UTC, such as at each quarter of an hour.
	Align bool `yaml:"align"`
	// Byte order of the values for which the register map sets none: `ABCD` (the default), `CDAB`, `BADC` or `DCBA`.
	Order string `yaml:"order"`

	// Two values can be read in one request if at most this many unmapped addresses lie between them.
	MaxGap int `yaml:"maxGap"`
	// Maximum number of registers in one request. 0 means 125. A request for coils or discrete inputs may read 16 times
	// as many.
	MaxRegisters int `yaml:"maxRegisters"`

	// Allow commands to write the values that the register map marks as `writable`. It requires `commands.enabled`.
	Writes bool `yaml:"writes"`
	// Write with functions 15 and 16 only, for devices that lack 5 and 6.
	WriteMultiple bool `yaml:"writeMultiple"`
}

// endpoint is a parsed URL.
type endpoint struct {
	address     string // host and port, or the path of a device
	serial, rtu bool
}

func parseURL(text string) (endpoint, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.User != nil || u.RawQuery != "":
	case u.Scheme == "rtu" && u.Host == "" && filepath.IsAbs(u.Path):
		return endpoint{filepath.Clean(u.Path), true, true}, nil
	case (u.Scheme == "tcp" || u.Scheme == "rtu+tcp") && u.Hostname() != "" && len(u.Path) <= 1:
		return endpoint{net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "502")), false, u.Scheme != "tcp"}, nil
	}
	return endpoint{}, fmt.Errorf("url: %q: must be tcp://HOST:PORT, rtu:///dev/DEVICE or rtu+tcp://HOST:PORT", text)
}

// Validate checks a list of lines. It does not read the register maps.
func Validate(lines []Line) error {
	if len(lines) > linesMax {
		return fmt.Errorf("modbus: %d entries: at most %d are allowed", len(lines), linesMax)
	}
	ports, names := map[string]bool{}, map[string]bool{}
	for i, l := range lines {
		if err := l.Validate(); err != nil {
			return fmt.Errorf("modbus[%d].%w", i, err)
		}
		if e, _ := parseURL(l.URL); e.rtu && ports[e.address] {
			return fmt.Errorf("modbus[%d].url: %q is used twice: list all its units in one entry", i, l.URL)
		} else if e.rtu {
			ports[e.address] = true
		}
		for j, u := range l.Units {
			if names[u.Name] {
				return fmt.Errorf("modbus[%d].units[%d].name: %q is used twice", i, j, u.Name)
			}
			names[u.Name] = true
		}
	}
	return nil
}

// CheckFiles reads the register maps. A missing file is not an error, because it may exist only on the gateway host.
func CheckFiles(lines []Line) error {
	for i, l := range lines {
		for j, u := range l.Units {
			if _, err := newUnit(u); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("modbus[%d].units[%d].map: %w", i, j, err)
			}
		}
	}
	return nil
}

// CheckMap reads the unit's register map.
func (u Unit) CheckMap() error {
	_, err := newUnit(u)
	return err
}

// Validate names the field and the value that are wrong.
func (l *Line) Validate() error {
	e, err := parseURL(l.URL)
	switch {
	case err != nil:
		return err
	case !e.serial && (l.Baud != 0 || l.Parity != "" || l.StopBits != 0):
		return fmt.Errorf("url: %q: baud, parity and stopBits apply only to a serial line (rtu://)", l.URL)
	case l.Baud != 0 && speeds[l.Baud] == 0:
		return fmt.Errorf("baud: %d: must be a standard rate from 300 to 921600, such as 9600 or 19200", l.Baud)
	case l.Parity != "" && l.Parity != "even" && l.Parity != "odd" && l.Parity != "none":
		return fmt.Errorf("parity: %q: must be even, odd or none", l.Parity)
	case l.StopBits < 0 || l.StopBits > 2:
		return fmt.Errorf("stopBits: %d: must be 1 or 2", l.StopBits)
	case l.Timeout < 0 || l.Timeout > timeoutMax:
		return fmt.Errorf("timeout: %v: must be positive and at most %v", l.Timeout, timeoutMax)
	case l.Pause < 0 || l.Pause > timeoutMax:
		return fmt.Errorf("pause: %v: must be from 0 to %v", l.Pause, timeoutMax)
	case len(l.Units) == 0 || len(l.Units) > unitsMax:
		return fmt.Errorf("units: must list 1 to %d units", unitsMax)
	}
	for i, u := range l.Units {
		if err := u.validate(e.rtu); err != nil {
			return fmt.Errorf("units[%d].%w", i, err)
		}
	}
	return nil
}

// nameBytesMax is the limit of a device's name in commands and presence.
const nameBytesMax = 256

func (u *Unit) validate(rtu bool) error {
	_, badOrder := parseOrder(u.Order)
	switch id := u.id(); {
	case u.Name == "" || len(u.Name) > nameBytesMax || u.Name != payload.CleanText(u.Name) ||
		strings.ContainsAny(u.Name, "+#"):
		return fmt.Errorf("name: %q: must be 1 to %d bytes of text without + or #", u.Name, nameBytesMax)
	case rtu && (id < 1 || id > 247):
		return fmt.Errorf("id: %d: must be from 1 to 247 with RTU", id)
	case id < 0 || id > 255:
		return fmt.Errorf("id: %d: must be from 0 to 255", id)
	case u.Map == "":
		return errors.New("map: must name the file of a register map, in YAML or CSV")
	case len(u.Zone) > payload.NameBytesMax:
		return fmt.Errorf("zone: the location name must be at most %d bytes long", payload.NameBytesMax)
	case u.Interval != 0 && (u.Interval < intervalMin || u.Interval > intervalMax):
		return fmt.Errorf("interval: %v: must be from %v to 24h", u.Interval, intervalMin)
	case badOrder != nil:
		return badOrder
	case u.MaxGap < 0 || u.MaxGap > bitsMax:
		return fmt.Errorf("maxGap: %d: must be from 0 to %d", u.MaxGap, bitsMax)
	case u.MaxRegisters < 0 || u.MaxRegisters > registersMax:
		return fmt.Errorf("maxRegisters: %d: must be from 1 to %d", u.MaxRegisters, registersMax)
	case u.WriteMultiple && !u.Writes:
		return errors.New(`writeMultiple: requires "writes: true" on the same unit`)
	}
	return nil
}

func (u *Unit) id() int {
	if u.ID == nil {
		return 1
	}
	return *u.ID
}
