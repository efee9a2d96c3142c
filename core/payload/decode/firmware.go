package decode

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"sluice/core/payload"
	jsonformat "sluice/core/payload/json"
	"sluice/core/record"
)

// The fields and last topic levels that describe firmware, in lower case and without separators. A plain "version" is
// more often that of the message's schema.
var (
	versionNames = []string{
		"fw", "fwver", "fwversion", "firmware", "firmwarever", "firmwareversion", "swver", "swversion",
		"softwareversion", "appversion",
	}
	platformNames = []string{"arch", "architecture", "chip", "hardware", "platform"}
)

// Description is what a message says about the firmware of its device.
type Description struct {
	Version, Platform string
	// StandIn is set for a message that has no readings, but shows that a device exists. It is the result of a typical
	// message of that device, so the user's mappings name it as they name its readings.
	StandIn *Result
}

// Describe returns what the decoded message says about its device. Only a Resolver may call it.
func (r *Result) Describe(m *payload.Message) (d Description) {
	parent, last := "", r.Source
	if at := strings.LastIndexByte(r.Source, '/'); at > 0 {
		parent, last = r.Source[:at], r.Source[at+1:]
	}
	switch {
	case r.Mapping == "tasmota-control" && last == "INFO1", r.Mapping == "tasmota-status":
		d = describeTasmota(parseJSON(m.Value))
		if _, name, _ := strings.Cut(parent, "/"); d.Version != "" {
			d.StandIn = r.standIn(m, "tele/"+name+"/STATE", []byte(`{"UptimeSec":1}`))
		}
	case r.Mapping == "shelly-control" && last == "announce":
		doc := parseJSON(m.Value)
		d.Version = cmp.Or(doc.Lookup("ver").Text(), doc.Lookup("fw_ver").Text())
		d.Platform = doc.Lookup("model").Text()
		if r.Source == "shellies/announce" {
			if doc.Lookup("gen") != nil { // its prefix is unknown here, and it also announces itself below that
				return Description{}
			}
			parent += "/" + doc.Lookup("id").Text()
		}
		if d.Version != "" {
			d.StandIn = r.standIn(m, parent+"/status/sys", []byte(`{"uptime":1}`))
		}
	case last == "update" && strings.HasPrefix(parent, "$aws/things/") && strings.HasSuffix(parent, "/shadow"):
		d = r.describeShadow(m)
	case r.in.Document != nil && r.in.Document.Shape == payload.Object:
		d = describeObject(r.in.Document, m.Value)
	case parent != "" && !r.in.City && isOneOf(last, versionNames) && r.Mapping == "":
		d.Version = string(payload.Trim(m.Value))
		if len(r.Readings) == 0 && shortLine(d.Version) != "" {
			d.StandIn = r.standIn(m, parent+"/value", []byte("1"))
		}
	}
	d.Version, d.Platform = shortLine(d.Version), shortLine(d.Platform)
	return d
}

// describeObject runs for most messages, so it examines only their top level.
func describeObject(doc *payload.Node, message []byte) (d Description) {
	if doc == nil {
		return d
	}
	for i := range doc.Children {
		switch n := &doc.Children[i]; {
		case n.Shape == payload.Object && n.Key == "update": // Zigbee2MQTT has -1 for an unknown version
			if version := n.Lookup("installed_version").Text(); !strings.HasPrefix(version, "-") {
				d.Version = cmp.Or(version, d.Version)
			}
		case n.Shape == payload.Object && isOneOf(n.Key, versionNames):
			d.Version = cmp.Or(d.Version, asWritten(n.Lookup("version"), message))
		case n.Shape != payload.Scalar || n.Value.Kind() == payload.Bool(true).Kind():
		case isOneOf(n.Key, versionNames):
			d.Version = cmp.Or(d.Version, asWritten(n, message))
		case n.Value.Kind() == payload.String("").Kind() && isOneOf(n.Key, platformNames):
			d.Platform = cmp.Or(d.Platform, n.Text())
		}
	}
	if d.Version == "" { // the platform may be that of a railway station
		return Description{}
	}
	return d
}

// asWritten returns a field's text. A number keeps the digits of the message, because version 1.10 is not 1.1.
func asWritten(n *payload.Node, message []byte) string {
	if n == nil || n.Shape != payload.Scalar || n.Value.Kind() == payload.String("").Kind() {
		return n.Text()
	}
	value, _ := n.Float()
	for rest := range bytes.SplitSeq(message, []byte(n.Key)) {
		rest = bytes.TrimLeft(rest, "\"':= \t\r\n")
		digits := string(rest[:len(rest)-len(bytes.TrimLeft(rest, "0123456789."))])
		if written, err := strconv.ParseFloat(digits, 64); err == nil && written == value {
			return digits
		}
	}
	return n.Text()
}

// describeTasmota omits the name of the build, unless a device only passes through it during an update.
func describeTasmota(doc *payload.Node) Description {
	version := cmp.Or(doc.Lookup("StatusFWR.Version").Text(), doc.Lookup("Info1.Version").Text(),
		doc.Lookup("Version").Text())
	if number, build, _ := strings.Cut(version, "("); !strings.Contains(build, "minimal") &&
		!strings.Contains(build, "safeboot") {
		version = number
	}
	return Description{Version: version, Platform: doc.Lookup("StatusFWR.Hardware").Text()}
}

func (r *Result) describeShadow(m *payload.Message) Description {
	d := describeObject(parseJSON(m.Value).Lookup("state.reported"), m.Value)
	if len(r.Readings) > 0 || r.Ignored {
		return d
	}
	var update struct {
		State struct {
			Reported map[string]any `json:"reported"`
		} `json:"state"`
	}
	if json.Unmarshal(payload.Trim(m.Value), &update) != nil || len(update.State.Reported) == 0 {
		return d
	}
	update.State.Reported["level"] = 1 // the other fields stay, because a mapping may name the device by one
	if value, err := json.Marshal(update); err == nil {
		d.StandIn = r.standIn(m, r.Source, value)
	}
	return d
}

// standIn decodes another message of the same sender. It returns nil if that has no readings either.
func (r *Result) standIn(m *payload.Message, topic string, value []byte) *Result {
	if r.decoder == nil {
		return nil
	}
	other := *m
	other.Value = value
	other.Headers = append(slices.Clip(m.Headers), record.Header{Key: payload.HeaderTopic, Value: []byte(topic)})
	out := &Result{Discover: true, Uncounted: true}
	r.decoder.decodeForResolver(&other, out)
	if len(out.Readings) == 0 {
		return nil
	}
	out.decoder = r.decoder
	return out
}

// parseJSON returns nil for anything else.
func parseJSON(value []byte) *payload.Node {
	doc, err := jsonformat.Format{}.ParseIn(new(payload.Arena), value)
	if err != nil {
		return nil
	}
	return doc
}

// isOneOf compares a name without its case and separators.
func isOneOf(name string, names []string) bool {
	const bytesMax = 20
	if name == "" || len(name) > bytesMax || !slices.ContainsFunc(names, func(n string) bool {
		return n[0] == name[0]|0x20
	}) {
		return false
	}
	plain := make([]byte, 0, bytesMax)
	for i := range len(name) {
		if name[i] != '_' && name[i] != '-' {
			plain = append(plain, name[i]|0x20)
		}
	}
	return slices.ContainsFunc(names, func(n string) bool { return bytes.Equal(plain, []byte(n)) })
}

// shortLine returns a copy of a text that can be a version, or else "".
func shortLine(text string) string {
	if len(text) > payload.UnitBytesMax || strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c > '~' }) {
		return ""
	}
	return strings.Clone(strings.TrimSpace(text))
}
