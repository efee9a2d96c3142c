package document

import (
	"strings"

	"sluice/core/payload"
)

// noteIdentifiers adds the fields of an object that may tell devices apart, although no name contains their values.
func (w *walker) noteIdentifiers(n *payload.Node, f *fields, roles []role, path string) {
	for i, r := range roles {
		child := &n.Children[i]
		if child == f.of[device] || child == f.of[sensor] || child == f.of[part] || child == f.of[name] ||
			!mayIdentify(child, r) {
			continue
		}
		field := join(path, child.Key)
		if w.lists > 0 {
			field = "[]." + field
		}
		value := child.Text()
		if value != "" && max(len(field), len(value)) <= payload.LabelBytesMax && !isAboutTransport(field) {
			w.pending = append(w.pending, payload.Identifier{Field: field, Value: value})
		}
	}
}

// closeIdentifiers gives the identifiers of a message or an element, from a position in pending, to its readings.
func (w *walker) closeIdentifiers(from, firstReading int) {
	for _, id := range w.pending[from:] {
		id.From, id.To = firstReading, len(w.out.Readings)
		if id.From < id.To {
			w.out.Identifiers = append(w.out.Identifiers, id)
		}
	}
	w.pending = w.pending[:from]
}

func mayIdentify(n *payload.Node, r role) bool {
	kind := identifyingKind(n)
	if n.Shape != payload.Scalar || kind != payload.Text && kind != payload.Integer {
		return false
	}
	switch r {
	case id, device, sensor, conventional:
		return true
	case part:
		return !isOneOf(n.Key, "port")
	case measure, identifier:
		if kind == payload.Integer && r == measure {
			return endsWithWord(n.Key, "no", "nr", "sn", "serial", "imei")
		}
		return isOneOf(n.Key, "uuid", "guid", "uid", "imsi", "iccid", "devaddr", "unit", "tag", "name", "label", "key",
			"source", "topic", "context", "location", "room", "site") ||
			endsWithWord(n.Key, "id", "identifier", "uuid", "guid", "eui", "mac", "addr", "address", "name", "key",
				"serial", "sn", "imei", "no", "nr")
	}
	return false
}

// isAboutTransport reports whether a name belongs to a message or its route. Such a field varies for a single device.
func isAboutTransport(name string) bool {
	return containsAny(strings.ToLower(name), "gateway", "gw", "parent", "router", "wifi", "ssid", "cell", "ipaddr",
		"ip_addr", "messageid", "message_id", "msg", "packet", "frame", "request_id", "requestid", "session", "seq")
}
