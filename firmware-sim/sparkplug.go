package firmwaresim

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	paho "github.com/eclipse/paho.mqtt.golang"
	"google.golang.org/protobuf/encoding/protowire"
)

// Data types of sparkplug_b.proto.
const (
	int32Type   = 3
	int64Type   = 4
	doubleType  = 10
	booleanType = 11
	stringType  = 12
)

const rebirthMetric = "Node Control/Rebirth"

// proto builds a Protobuf message from the field numbers of sparkplug_b.proto.
type proto []byte

func (p proto) number(field protowire.Number, v uint64) proto {
	return protowire.AppendVarint(protowire.AppendTag(p, field, protowire.VarintType), v)
}

func (p proto) bytes(field protowire.Number, v []byte) proto {
	return protowire.AppendBytes(protowire.AppendTag(p, field, protowire.BytesType), v)
}

func (p proto) double(field protowire.Number, v float64) proto {
	return protowire.AppendFixed64(protowire.AppendTag(p, field, protowire.Fixed64Type), math.Float64bits(v))
}

// declared returns a metric with a name and a type.
func declared(name string, dataType uint64) proto {
	return proto{}.bytes(1, []byte(name)).number(4, dataType)
}

// pumpPayload returns a DBIRTH, which declares the metrics, or a DDATA, which has only their aliases.
func pumpPayload(s *sample, birth bool) proto {
	payload := proto{}.number(1, uint64(s.at.UnixMilli()))
	for i, m := range []struct {
		name, unit string
		dataType   uint64
		value      proto
	}{
		{"temperature", "°C", doubleType, proto{}.double(13, s.temperature)},
		{"power", "W", int32Type, proto{}.number(10, uint64(math.Round(10*s.power)))},
		{"running", "", booleanType, proto{}.number(14, protowire.EncodeBool(s.on()))},
	} {
		metric := m.value.number(2, uint64(i+1))
		if birth {
			metric = append(metric, declared(m.name, m.dataType)...)
		}
		if birth && m.unit != "" {
			unit := proto{}.number(1, stringType).bytes(8, []byte(m.unit))
			metric = metric.bytes(9, proto{}.bytes(1, []byte("engUnit")).bytes(2, unit))
		}
		if !birth && s.late {
			metric = metric.number(5, 1) // is_historical
		}
		payload = payload.bytes(2, metric)
	}
	return payload
}

func sparkplugTopic(s *sample, messageType string) string {
	topic := "spBv1.0/factory/" + messageType + "/" + s.place
	if messageType[0] == 'D' {
		topic += "/pump"
	}
	return topic
}

func sparkplugData(s *sample) []Message {
	return []Message{{sparkplugTopic(s, "DDATA"), pumpPayload(s, false)}}
}

// edgeNode is the session of a Sparkplug edge node with one device, a pump.
type edgeNode struct {
	last *sample
	seq  uint8

	// The MQTT client's goroutines change these.
	bdSeq  atomic.Uint32
	unborn atomic.Bool // births must precede the next data
}

func newEdgeNode(a *appliance) *edgeNode {
	n := &edgeNode{last: &a.last}
	n.unborn.Store(true)
	return n
}

// configure registers the death as the last will of each connection, and subscribes to rebirth requests.
func (n *edgeNode) configure(o *paho.ClientOptions) {
	deathTopic, commandTopic := sparkplugTopic(n.last, "NDEATH"), sparkplugTopic(n.last, "NCMD")
	connected := o.OnConnect
	o.SetCleanSession(true).SetBinaryWill(deathTopic, n.bdSeqPayload(), 1, false)
	o.SetReconnectingHandler(func(_ paho.Client, o *paho.ClientOptions) {
		if !n.unborn.Swap(true) { // further attempts keep the number, which no birth has used
			n.bdSeq.Add(1)
		}
		o.SetBinaryWill(deathTopic, n.bdSeqPayload(), 1, false)
	})
	o.SetOnConnectHandler(func(c paho.Client) {
		connected(c)
		c.Subscribe(commandTopic, 1, func(_ paho.Client, m paho.Message) {
			if bytes.Contains(m.Payload(), []byte(rebirthMetric)) {
				n.unborn.Store(true)
			}
		})
	})
}

func (n *edgeNode) bdSeqPayload() proto {
	return proto{}.bytes(2, declared("bdSeq", int64Type).number(11, uint64(n.bdSeq.Load()%256)))
}

func (n *edgeNode) births() []Message {
	node := n.bdSeqPayload().number(1, uint64(n.last.at.UnixMilli()))
	node = node.bytes(2, declared(rebirthMetric, booleanType).number(14, 0))
	return []Message{
		{sparkplugTopic(n.last, "NBIRTH"), node}, {sparkplugTopic(n.last, "DBIRTH"), pumpPayload(n.last, true)},
	}
}

func (n *edgeNode) death() Message {
	return Message{sparkplugTopic(n.last, "NDEATH"), n.bdSeqPayload()}
}

// numbered returns the message with the next sequence number. It is added last because births overtake queued data.
func (n *edgeNode) numbered(m Message) Message {
	if strings.Contains(m.Topic, "/NBIRTH/") {
		n.seq = 0
	}
	m.Payload = proto(slices.Clip(m.Payload)).number(3, uint64(n.seq))
	n.seq++
	return m
}
