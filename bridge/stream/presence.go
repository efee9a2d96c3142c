package stream

import (
	"encoding/json"
	"hash/crc32"
	"slices"
	"time"

	"sluice/bridge/skew"
	"sluice/core/devicemsg"
	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/record"
	"sluice/core/systopic"
)

// The measures of the readings that presence records become.
const (
	measurePresence  = "presence"  // of a device: online or offline
	measureHeartbeat = "heartbeat" // of a gateway; only silence rules see it
)

// presenceReading converts a record of the presence topic into that of a reading. A device's state counts from the time
// at which it changed, so a change that arrives late is evaluated like any late reading. ok is false for a record that
// gives no reading.
func (e *Engine) presenceReading(r Record) (_ Record, ok bool) {
	var p devicemsg.Presence
	if json.Unmarshal(r.Value, &p) != nil || p.Gateway == "" || p.State == "" {
		e.Counts.Unread++
		return r, false
	}
	reading := payload.Reading{
		Time: r.Time, Device: p.Device, Measure: measurePresence, Value: payload.String(string(p.State)), Primary: true,
		Labels: []payload.Label{{Name: "gateway", Value: p.Gateway}, {Name: "protocol", Value: p.Protocol}},
	}
	switch since := p.Since.UnixMilli(); {
	case p.Device == "" && p.State != devicemsg.Online:
		return r, false // a gateway that stops gives no sign of life
	case p.Device == "":
		reading.Device, reading.Measure = p.Gateway, measureHeartbeat
		reading.Interval = int64(p.HeartbeatSeconds) * time.Second.Milliseconds()
	case skew.Valid(since):
		reading.Time = min(since, r.Time)
	}
	r.Key, r.Time, r.Value = reading.Device, reading.Time, canonical.Append(nil, &reading)
	r.Headers = canonical.AppendHeaders([]record.Header{{Key: payload.HeaderGateway, Value: []byte(p.Gateway)}}, &reading)
	return r, true
}

// ignoresPresence reports whether a reading of the presence topic is for the other kind of rule.
func (r *rule) ignoresPresence(reading *payload.Reading) bool {
	return r.Topic == systopic.Presence && (r.Function == "silence") != (reading.Measure == measureHeartbeat)
}

// followsPresence reports whether the rule follows the state of devices. The count of its cells identifies a gateway.
func (r *rule) followsPresence() bool { return r.Topic == systopic.Presence && r.isState() }

func gatewayTag(m *message) uint32 {
	return max(1, crc32.ChecksumIEEE((&payload.Message{Headers: m.Headers}).Header(payload.HeaderGateway)))
}

// currentPresence returns n, less the trailing cells of gateways that the device has left. A gateway notices only after
// a keep-alive timeout that a roaming device has gone, so only the gateway of the latest connection decides.
func (g *group) currentPresence(n int) int {
	for _, online := range slices.Backward(g.cells[:n]) {
		if g.text(online.text) == string(devicemsg.Online) {
			for g.cells[n-1].count != online.count {
				n--
			}
			break
		}
	}
	return n
}

// lintPresence reports the presence rules that can never fire.
func (r *Rule) lintPresence() (all []error) {
	if r.Topic != systopic.Presence || r.Function == "silence" {
		return nil
	}
	if !r.hasCondition() && r.Function != "count" {
		all = append(all, r.wrong("topic", "can never match: presence is not a number; "+
			`use "equals: offline" instead of a threshold`, r.Topic))
	}
	for _, state := range r.Equals {
		is := func(a devicemsg.Availability) bool { return sameState(parseState(state), parseState(string(a))) }
		if !is(devicemsg.Online) && !is(devicemsg.Offline) {
			all = append(all, r.wrong("equals", "can never match: use online or offline; "+
				`to detect a gateway that has stopped reporting (its devices show as unknown), use "function: silence"`, state))
		}
	}
	return all
}
