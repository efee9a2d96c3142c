package opcua

import (
	"fmt"
	"time"
)

const (
	// alarmAfter is how long a server may be unreachable, or a point bad, before the gateway raises an alarm.
	alarmAfter = 30 * time.Second
	// alarmFor is how long a frozen timestamp is an alarm.
	alarmFor = time.Hour
	// clockTolerance is the difference between two times that raises an alarm.
	clockTolerance = time.Minute
)

// The kinds of alarms, the most urgent first.
const (
	alarmList = iota
	alarmOffline
	alarmPoints
	alarmQueue
	alarmClock
	alarmFrozen
	alarmKinds
)

// Alarms returns one line for each kind of problem, however many servers have it.
func (c *Client) Alarms() (alarms []string) {
	var all [alarmKinds][]string
	for _, d := range c.devices {
		for kind, text := range d.alarms(time.Now()) {
			if text != "" {
				all[kind] = append(all[kind], "OPC UA server "+d.config.Name+" "+text)
			}
		}
	}
	for _, kind := range all {
		if len(kind) > 1 {
			kind[0] += fmt.Sprintf(" (and %d more servers)", len(kind)-1)
		}
		alarms = append(alarms, kind[:min(1, len(kind))]...)
	}
	return alarms
}

// alarms have few figures, because each new text is reported and notified.
func (d *device) alarms(now time.Time) (texts [alarmKinds]string) {
	s := d.snapshot()
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.list.Load() == nil:
		texts[alarmList] = "is not collected: " + s.Error
	case !s.Online && s.Error != "" && now.Sub(d.down) >= alarmAfter:
		texts[alarmOffline] = "is not connected: " + s.Error
	}
	if !s.Online {
		return texts
	}
	switch {
	case s.RejectedPoints > 0:
		texts[alarmPoints] = fmt.Sprintf("rejects %d of its points; "+
			"test the list with `sluice-edge opcua read`, or set poll: true", s.RejectedPoints)
	case s.BadPoints > 0 && now.Sub(d.badSince) >= alarmAfter:
		texts[alarmPoints] = "has points without a value; list them with `sluice-edge opcua read`"
	}
	if d.config.outruns(d.memory.state) {
		texts[alarmQueue] = fmt.Sprintf("keeps %d value(s) of a point and sends every %v ms, so faster changes are "+
			"lost; raise its limits, or set sampling: %[2]vms", s.QueueSize, s.IntervalMs)
	}
	if d.clock.offset.Abs() > clockTolerance && !d.config.CorrectClock {
		texts[alarmClock] = "has a clock that differs from the gateway's by more than a minute; " +
			"set the clocks, or set correctClock: true"
	}
	if now.Sub(d.frozen) < alarmFor {
		texts[alarmFrozen] = "changes values without changing their source timestamps (see frozen_point in /status); " +
			"correct the server, or set timestamp: server"
	}
	return texts
}
