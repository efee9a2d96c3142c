package firmwaresim

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/mochi-mqtt/server/v2/packets"
)

func TestSetForms(t *testing.T) {
	s := Default()
	err := s.SetForms([]string{"tasmota", "shelly=10"})
	if err != nil || !maps.Equal(s.Forms, map[string]int{"tasmota": 2, "shelly": 10}) || s.Devices() != 1020 {
		t.Errorf("forms %v, %d devices, error %v", s.Forms, s.Devices(), err)
	}
	for _, item := range []string{"shelly=", "shelly=1001", "nest"} {
		if s.SetForms([]string{item}) == nil {
			t.Errorf("%s was accepted", item)
		}
	}
}

func TestSparkplugSession(t *testing.T) {
	b := startBroker(t)
	s := Default()
	s.Broker, s.DevicesPerSet, s.Interval, s.Forms = b.url, 0, 20*time.Millisecond, map[string]int{sparkplugForm: 1}
	s.Reconnect.Every = 0
	f, err := NewFleet(s, nil)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- f.Run(ctx) }()
	// await returns the payload of the nth message of a type.
	await := func(messageType string, n int) []byte {
		var found []packets.Packet
		b.until(t, messageType, func(all []packets.Packet) bool {
			found = slices.DeleteFunc(all, func(p packets.Packet) bool { return !strings.Contains(p.TopicName, messageType) })
			return len(found) >= n
		})
		return found[n-1].Payload
	}
	bdSeq := func(n uint64) []byte { return proto{}.bytes(2, declared("bdSeq", int64Type).number(11, n)) }

	await("DDATA", 1)
	// The link stays down until the will is published: the broker drops it if a new connection takes over first.
	f.devices[0].link.cut(time.Hour)
	if death := await("NDEATH", 1); !bytes.Equal(death, bdSeq(0)) {
		t.Errorf("last will %x", death)
	}
	f.devices[0].link.cut(0)
	if birth := await("NBIRTH", 2); !bytes.HasPrefix(birth, bdSeq(1)) || !bytes.HasSuffix(birth, proto{}.number(3, 0)) {
		t.Errorf("second birth %x", birth)
	}

	// The request is retained because the node may not have subscribed yet.
	host := paho.NewClient(clientOptions(b.url, "host", "", ""))
	host.Connect().Wait()
	defer host.Disconnect(0)
	request := proto{}.bytes(2, declared(rebirthMetric, booleanType).number(14, 1))
	host.Publish("spBv1.0/factory/NCMD/garage", 1, true, []byte(request))
	await("NBIRTH", 3)

	cancel()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if death := await("NDEATH", 2); !bytes.Equal(death, bdSeq(1)) {
		t.Errorf("death at shutdown %x", death)
	}
}
