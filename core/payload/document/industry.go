package document

import (
	"strings"

	"sluice/core/payload"
)

// suffixUnits are the units that the last word of a field's name can only mean. A single letter could be a phase.
var suffixUnits = [...]struct{ word, unit string }{
	{"kwh", "kWh"}, {"wh", "Wh"}, {"kw", "kW"}, {"kvarh", "kvarh"}, {"gj", "GJ"}, {"m3", "m³"}, {"m3h", "m³/h"},
}

// unitInName returns the unit of a field such as total_energy_kwh, or "".
func unitInName(key string) string {
	if key == "total_act" || key == "total_act_ret" { // Shelly's active energy
		return "Wh"
	}
	at := strings.LastIndexByte(key, '_')
	if at < 1 {
		return ""
	}
	for _, s := range suffixUnits {
		// In pm25_ug_m3 and price_per_kwh, it is the denominator.
		if isOneOf(key[at+1:], s.word) && !isRatio(key[:at]) {
			return s.unit
		}
	}
	return ""
}

func isRatio(name string) bool {
	for word := range strings.SplitSeq(name, "_") {
		if isOneOf(word, "per", "ug", "mg", "g", "kg", "bq", "price", "cost", "tariff", "eur", "usd", "ct") {
			return true
		}
	}
	return false
}

// sharesUnit reports whether a field is one period, phase or statistic of its object's quantity, and so has its unit.
func sharesUnit(key string) bool {
	return isOneOf(key, "cumulative", "total", "hour", "day", "today", "yesterday", "week", "month", "year",
		"l1", "l2", "l3", "min", "max", "avg", "mean")
}

// settleStatus makes the StatusCode of an OPC UA data value its quality. Its two highest bits are the severity.
func (f *fields) settleStatus(n *payload.Node, roles []role) {
	for i := range n.Children {
		status := &n.Children[i]
		if status.Key != "StatusCode" {
			continue
		}
		if status.Shape == payload.Object {
			status = status.Lookup("Code")
		} else if n.Lookup("SourceTimestamp") == nil && n.Lookup("ServerTimestamp") == nil {
			return
		}
		if code, ok := status.Float(); ok && code >= 0 && code < 1<<32 {
			severity := [...]string{"good", "uncertain", payload.QualityBad, payload.QualityBad}[uint32(code)>>30]
			roles[i], f.of[quality], f.status = omitted, text(severity), true
		}
		return
	}
}
