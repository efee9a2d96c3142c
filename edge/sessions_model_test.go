package edge

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"sluice/core/vfs"
)

// modelClient is a persistent QoS 2 subscriber with a will, and what the gateway owes it.
type modelClient struct {
	id         string
	conn       *rawDevice // nil while offline
	hasSession bool
	subscribed bool
	owed       []string        // messages that it has not received, in order
	held       map[uint16]bool // packet ids between PUBLISH and PUBREL
	will       string          // that the gateway holds
}

// sessionModel drives a gateway, and knows what it must have stored.
type sessionModel struct {
	t        *testing.T
	r        *rand.Rand
	g        *gateway
	mem      *vfs.Mem
	clients  []*modelClient
	retained string
	wills    []string
	serial   int
}

func TestSessionsFollowTheModelThroughPowerCuts(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &sessionModel{t: t, r: rand.New(rand.NewPCG(seed, 0)), mem: vfs.NewMem()}
			c := testConfig(t)
			c.MQTT.Window = 1 + m.r.IntN(6)
			m.g = startGateway(t, m.mem, c)
			for _, id := range []string{"a", "b", "c"} {
				m.clients = append(m.clients, &modelClient{id: id, held: map[uint16]bool{}})
			}
			for range 200 {
				m.step(m.clients[m.r.IntN(len(m.clients))])
			}
			m.finish()
		})
	}
}

func (m *sessionModel) unique() string {
	m.serial++
	return fmt.Sprint(m.serial)
}

func (m *sessionModel) step(c *modelClient) {
	switch n := m.r.IntN(20); {
	case n < 2:
		m.cutPower()
	case n < 6:
		m.publish(c)
	case n < 7:
		m.retained = m.unique()
		d, _ := m.g.connect(4, hello{id: "sender", clean: true})
		d.publish(publish{topic: "kept", payload: m.retained, qos: 1, id: 1, retain: true})
		d.acked(puback, 1)
	case c.conn == nil && n < 9:
		m.g.endSession(c.id)
		m.publishesWill(c)
		*c = modelClient{id: c.id, held: map[uint16]bool{}}
	case c.conn == nil:
		m.connect(c)
	case n < 9:
		m.g.drop(c.conn, c.id)
		c.conn = nil
		m.publishesWill(c)
	case n < 10 || !c.subscribed:
		m.toggleSubscription(c)
	case len(c.owed)+len(c.held) > 0:
		m.receive(c)
	}
}

func (m *sessionModel) publish(c *modelClient) {
	payloads := []string{m.unique(), m.unique(), m.unique()}[m.r.IntN(3):]
	m.g.sendQoS2("t/"+c.id, payloads...)
	if c.subscribed {
		c.owed = append(c.owed, payloads...)
	}
}

func (m *sessionModel) publishesWill(c *modelClient) {
	if c.will != "" {
		m.wills = append(m.wills, c.will)
	}
	c.will = ""
	same(m.t, m.g.wills(), m.wills...)
}

func (m *sessionModel) connect(c *modelClient) {
	var present bool
	c.will = m.unique()
	c.conn, present = m.g.connect(4, hello{id: c.id, will: c.will})
	if present != c.hasSession {
		m.t.Fatalf("%s: session present is %v", c.id, present)
	}
	c.hasSession = true
}

func (m *sessionModel) toggleSubscription(c *modelClient) {
	request, response := frame(0x82, slices.Concat([]byte{0, 1}, text("t/"+c.id), []byte{2})), byte(0x90)
	if c.subscribed {
		request, response = frame(0xA2, append([]byte{0, 1}, text("t/"+c.id)...)), 0xB0
	}
	c.conn.send(request)
	for m.receive(c) != response {
		continue
	}
	c.subscribed = !c.subscribed
}

// receive handles one packet as MQTT 4.3.3 prescribes, and returns its first byte.
func (m *sessionModel) receive(c *modelClient) byte {
	first, body := c.conn.next()
	switch {
	case first == pubrel:
		id := binary.BigEndian.Uint16(body)
		delete(c.held, id)
		c.conn.send(ack(pubcomp, id))
	case first>>4 == 3:
		id, payload := splitPublish(body)
		if !c.held[id] {
			if len(c.owed) == 0 || payload != c.owed[0] {
				m.t.Fatalf("%s received %s, and is owed %v", c.id, payload, c.owed)
			}
			c.owed, c.held[id] = c.owed[1:], true
		}
		c.conn.send(ack(pubrec, id))
	}
	return first
}

func (m *sessionModel) cutPower() {
	disk := rand.New(rand.NewPCG(m.r.Uint64(), 0)) // its use depends on timing
	m.g, m.mem = m.g.cutPower(m.mem, func() bool { return disk.IntN(2) == 0 })
	for _, c := range m.clients {
		c.conn = nil
	}
	if m.retained != "" {
		d, _ := m.g.connect(4, hello{id: "sender", clean: true})
		d.subscribe("kept", 0)
		d.gets("kept", m.retained)
	}
}

// finish has each client receive all that it is owed. A new last message shows that nothing else was queued.
func (m *sessionModel) finish() {
	m.cutPower()
	for _, c := range m.clients {
		m.connect(c)
		if !c.subscribed {
			m.toggleSubscription(c)
		}
		m.publish(c)
		for len(c.owed)+len(c.held) > 0 {
			m.receive(c)
		}
	}
	same(m.t, m.g.wills(), m.wills...)
}
