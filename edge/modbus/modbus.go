// Package modbus polls Modbus TCP and RTU devices into readings, and writes their registers on command.
//
// One goroutine serves each line and sends one request at a time. A point that cannot be read gives a reading with bad
// quality and no value. A unit that does not respond is polled less often, so that it does not starve the others. A
// read is repeated, and split until the register that fails is alone. A write is sent at most once.
//
// The protocol is implemented here because a late RTU response must never count for the next request, and because
// serial ports must work with the high file descriptors of a gateway that has thousands of connections.
package modbus

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"sluice/core/devicemsg"
	"sluice/edge/command"
	"sluice/edge/ingest"
)

// Options of Open.
type Options struct {
	Door   *ingest.Door
	Logger *slog.Logger
	// Handle registers the handler of a unit's commands.
	Handle func(device string, handler command.Handler)
	// Presence is called after each poll.
	Presence func(device string, online bool, reason string)
}

// Master polls all lines of a gateway.
type Master struct{ pollers []*poller }

// Open reads the register maps of valid lines. It does not connect.
func Open(lines []Line, o Options) (*Master, error) {
	m := &Master{}
	for i, l := range lines {
		p := &poller{o: o, client: newClient(&l), writes: make(chan func())}
		for j, c := range l.Units {
			u, err := newUnit(c)
			if err != nil {
				return nil, fmt.Errorf("modbus[%d].units[%d].map: %w", i, j, err)
			}
			if len(u.ignored) > 0 {
				o.Logger.Warn("ignoring unknown columns in the register map", "file", c.Map, "columns", u.ignored)
			}
			one := &polled{unit: u, status: Status{Name: c.Name, URL: l.URL, ID: c.id(), Points: len(u.points)}}
			p.units = append(p.units, one)
			o.Handle(c.Name, func(ctx context.Context, c devicemsg.Command) ([]byte, error) {
				return p.command(ctx, one, c.Payload)
			})
		}
		m.pollers = append(m.pollers, p)
	}
	return m, nil
}

// Run polls until ctx ends.
func (m *Master) Run(ctx context.Context) {
	var all sync.WaitGroup
	for _, p := range m.pollers {
		all.Go(func() { p.run(ctx) })
	}
	all.Wait()
}

// Status is an entry of the section "modbus" of /status. Counts are since the start.
type Status struct {
	Name      string `json:"name"`
	URL       string `json:"url"`
	ID        int    `json:"id"`
	Online    bool   `json:"online"`
	Points    int    `json:"points"`
	BadPoints int    `json:"bad_points"`      // in the last poll
	Error     string `json:"error,omitempty"` // of the first of them

	Polls        int64 `json:"polls"`
	FailedPolls  int64 `json:"failed_polls"`  // the unit did not respond
	SkippedPolls int64 `json:"skipped_polls"` // the line was busy, the unit in backoff, or the buffer full
	BadReadings  int64 `json:"bad_readings"`
	Writes       int64 `json:"writes"`
	FailedWrites int64 `json:"failed_writes"`
}

// Alarms reports the units that did not respond to their last poll, in one line however many they are.
func (m *Master) Alarms() []string {
	offline := slices.DeleteFunc(m.statuses(), func(s Status) bool { return s.Online || s.Polls == 0 })
	if len(offline) == 0 {
		return nil
	}
	alarm := fmt.Sprintf("Modbus unit %s is not responding", offline[0].Name)
	if len(offline) > 1 {
		alarm = fmt.Sprintf("%d Modbus units are not responding, among them %s", len(offline), offline[0].Name)
	}
	return []string{alarm + "; check the power, wiring and unit id"}
}

// Status returns a []Status.
func (m *Master) Status() any { return m.statuses() }

func (m *Master) statuses() []Status {
	all := []Status{}
	for _, p := range m.pollers {
		p.mu.Lock()
		for _, u := range p.units {
			all = append(all, u.status)
		}
		p.mu.Unlock()
	}
	return all
}

var labelEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// WritePrometheus writes the metrics.
func (m *Master) WritePrometheus(w io.Writer) {
	for _, s := range m.statuses() {
		label := labelEscaper.Replace(s.Name)
		write := func(name string, v int64) { _, _ = fmt.Fprintf(w, "%s{device=\"%s\"} %d\n", name, label, v) }
		write("sluice_modbus_online", map[bool]int64{true: 1}[s.Online])
		write("sluice_modbus_polls_total", s.Polls)
		write("sluice_modbus_failed_polls_total", s.FailedPolls)
		write("sluice_modbus_skipped_polls_total", s.SkippedPolls)
		write("sluice_modbus_bad_readings_total", s.BadReadings)
		write("sluice_modbus_writes_total", s.Writes)
		write("sluice_modbus_failed_writes_total", s.FailedWrites)
	}
}
