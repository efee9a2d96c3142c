package sparkplug

import "strings"

const (
	namespace = "spBv1.0/"
	// certificates is the prefix under which a Sparkplug-aware broker retains copies of births.
	certificates = "$sparkplug/certificates/"
)

// Message types.
const (
	nodeBirth     = "NBIRTH"
	nodeData      = "NDATA"
	nodeDeath     = "NDEATH"
	nodeCommand   = "NCMD"
	deviceBirth   = "DBIRTH"
	deviceData    = "DDATA"
	deviceDeath   = "DDEATH"
	deviceCommand = "DCMD"
	hostState     = "STATE"
)

// Topic is an MQTT topic of the form spBv1.0/<group>/<type>/<node>[/<device>]. A STATE topic has only a Type.
type Topic struct{ Group, Type, Node, Device string }

// ParseTopic reports false if the topic is not a Sparkplug B topic.
func ParseTopic(topic string) (Topic, bool) {
	rest, ok := strings.CutPrefix(topic, namespace)
	if !ok {
		return Topic{}, false
	}
	var t Topic
	t.Group, rest, _ = strings.Cut(rest, "/")
	t.Type, rest, _ = strings.Cut(rest, "/")
	t.Node, t.Device, _ = strings.Cut(rest, "/")
	if t.Group == hostState && t.Node == "" {
		return Topic{Type: hostState}, true
	}
	switch t.Type {
	case nodeBirth, nodeData, nodeDeath, nodeCommand:
		ok = t.Device == ""
	case deviceBirth, deviceData, deviceDeath, deviceCommand:
		ok = t.Device != ""
	default:
		ok = false
	}
	if !ok || t.Group == "" || t.Node == "" {
		return Topic{}, false
	}
	return t, true
}

// FromNode reports whether an edge node publishes on the topic: it is a birth, data or a death.
func (t Topic) FromNode() bool {
	return t.isBirth() || t.isDeath() || t.Type == nodeData || t.Type == deviceData
}

// NodeID identifies the edge node as <group>/<node>.
func (t Topic) NodeID() string { return t.Group + "/" + t.Node }

// CommandTopic returns the topic on which the edge node receives commands.
func (t Topic) CommandTopic() string { return namespace + t.Group + "/" + nodeCommand + "/" + t.Node }

func (t Topic) isBirth() bool { return t.Type == nodeBirth || t.Type == deviceBirth }
func (t Topic) isDeath() bool { return t.Type == nodeDeath || t.Type == deviceDeath }

// deviceName returns the device of the topic's readings.
func (t Topic) deviceName() string {
	if t.Device == "" {
		return t.NodeID()
	}
	return t.NodeID() + "/" + t.Device
}
