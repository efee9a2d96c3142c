package firmwaresim

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"sync/atomic"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
)

// streetLight is a lamp that commands switch. It uses the gateway's standard command and response topics.
type streetLight struct {
	on       atomic.Bool
	dimmed   atomic.Pointer[float64] // the brightness in percent; it is reported once a command has set it
	switched chan struct{}           // makes its device report at once
}

// newStreetLight returns the light with the given number, from 1. The lights take turns among the zones.
func newStreetLight(s *Scenario, number int, m *counters) *device {
	id := fmt.Sprint("street-light-", number)
	d := &device{
		id: id, topic: "city/" + s.Zones[(number-1)%len(s.Zones)] + "/lamp/" + id,
		random: rand.New(rand.NewPCG(s.Seed, uint64((len(forms)+1)*devicesMax+number))),
		light:  &streetLight{switched: make(chan struct{}, 1)},
	}
	d.configure(s, m)
	return d
}

func (l *streetLight) configure(o *paho.ClientOptions, id string) {
	connected := o.OnConnect
	o.SetClientID(id).SetOrderMatters(true).SetOnConnectHandler(func(c paho.Client) {
		connected(c)
		c.Subscribe("$sluice/commands/+", 1, nil)
	}).SetDefaultPublishHandler(func(c paho.Client, m paho.Message) {
		topic, response := l.execute(path.Base(m.Topic()), m.Payload())
		go c.Publish(topic, 1, false, response) // an ordered handler must not wait for the client
	})
}

// execute takes {"on":true}, {"on":false}, {"brightness":60}, ON or OFF, and returns the response.
func (l *streetLight) execute(id string, payload []byte) (topic, response string) {
	var command struct {
		On         *bool
		Brightness *float64
	}
	switch text := strings.ToUpper(strings.TrimSpace(string(payload))); {
	case text == "ON" || text == "OFF":
		command.On = new(text == "ON")
	case json.Unmarshal(payload, &command) != nil || command.On == nil && command.Brightness == nil:
		return "$sluice/responses/" + id + "/failed", `unknown command: send {"on":true} or {"on":false}`
	}
	if percent := command.Brightness; percent != nil {
		if *percent < 0 || *percent > 100 {
			return "$sluice/responses/" + id + "/failed", "the brightness must be from 0 to 100"
		}
		l.dimmed.Store(percent)
		command.On = cmp.Or(command.On, new(*percent > 0))
	}
	l.on.Store(*command.On)
	select {
	case l.switched <- struct{}{}:
	default:
	}
	return "$sluice/responses/" + id, fmt.Sprintf(`{"on":%t}`, *command.On)
}

func (l *streetLight) reading(topic string, at time.Time) Message {
	timestamp := at.UTC().Format(time.RFC3339Nano)
	if percent := l.dimmed.Load(); percent != nil {
		return text(topic, `{"timestamp":%q,"lamp":%t,"brightness":%v}`, timestamp, l.on.Load(), *percent)
	}
	return text(topic, `{"timestamp":%q,"value":%t}`, timestamp, l.on.Load())
}
