package document

import (
	"strings"

	"sluice/core/payload"
)

// suffixUnits are the units that the last word of a field's name can only mean. A single letter could be a phase, so
// the name must also contain the quantity.
var suffixUnits = [...]struct{ word, unit, quantity string }{
	{"kwh", "kWh", ""}, {"wh", "Wh", ""}, {"kw", "kW", ""}, {"kvarh", "kvarh", ""}, {"kvar", "kvar", ""},
	{"kva", "kVA", ""}, {"gj", "GJ", ""}, {"m3", "m³", ""}, {"m3h", "m³/h", ""}, {"lpm", "l/min", ""}, {"hz", "Hz", ""},
	{"dbm", "dBm", ""}, {"pct", "%", ""}, {"bar", "bar", "pressure"}, {"l", "l", "volume"},
	{"c", "°C", "flow_temperature"}, {"c", "°C", "return_temperature"}, {"c", "°C", "external_temperature"},
	{"v", "V", "voltage_at_phase"}, {"a", "A", "current_at_phase"},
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
		if isOneOf(key[at+1:], s.word) && strings.Contains(key, s.quantity) && !isRatio(key[:at]) {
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
		if status.Key != "StatusCode" && status.Key != "Status" { // since version 1.05
			continue
		}
		timed := n.Lookup("SourceTimestamp") != nil || n.Lookup("ServerTimestamp") != nil
		if !timed && n.Lookup("DataSetWriterId") != nil { // that of a data set, whose values have their own
			roles[i] = omitted
			return
		}
		if !timed && (status.Key == "Status" || status.Shape != payload.Object) {
			return
		}
		if status.Shape == payload.Object {
			status = status.Lookup("Code")
		}
		if code, ok := status.Float(); ok && code >= 0 && code < 1<<32 {
			severity := [...]string{"good", "uncertain", payload.QualityBad, payload.QualityBad}[uint32(code)>>30]
			roles[i], f.of[quality], f.status = omitted, text(severity), true
		}
		return
	}
}

// reportFrame reports the encoded frame of an uplink that has only radio figures. Those would otherwise make the
// message look understood.
func (w *walker) reportFrame(n *payload.Node, roles []role, s *scope) {
	encoded := ""
	for i := range n.Children {
		switch child := &n.Children[i]; {
		case child.Value.Kind() == payload.Text && isOneOf(child.Key, "data", "payload", "payload_hex", "payload_raw"):
			if child.Text() != "" {
				encoded = join(s.Measure, child.Key)
			}
		case child.Shape >= payload.Object && len(child.Children) > 0 && !isRadio(child.Key),
			(roles[i] == measure || roles[i] == value) && isNumeric(child) && !isRadio(child.Key):
			return
		}
	}
	if encoded != "" && !w.omits(encoded) && !w.keeps(encoded) {
		w.out.Warn("field %q: the uplink is not decoded; set a decoder in the network server, "+
			"or write a mapping with jq and fromhex or frombase64", payload.Abbreviate(encoded))
	}
}

// isRadio reports whether a network server adds the field to every uplink.
func isRadio(key string) bool {
	key = strings.ToLower(strings.ReplaceAll(key, "_", ""))
	return strings.Contains(key, "rssi") || strings.Contains(key, "snr") || strings.Contains(key, "lrr") ||
		isOneOf(key, "freq", "frequency", "toa", "dr", "datarate", "sf", "spfact", "spreadingfactor", "bandwidth", "adr",
			"adrbit", "ack", "confirmed", "offline", "replay", "late", "duplicate", "bat", "mtype", "payloadsize",
			"txpower", "nbtrans", "instantper", "meanper", "margin", "dc", "labels", "metadata", "customerdata",
			"hotspots", "gws", "gateways", "rxinfo", "txinfo")
}
