package mqtt

import (
	"testing"
	"time"
)

func TestOnlyTheFirstEqualRetainedMessagesAreRepeats(t *testing.T) {
	s := &Server{config: Config{RetainedMax: 10}}
	s.retained.topics = map[string]*kept{}
	for _, topic := range []string{"steady", "changing"} {
		s.retained.set(&message{Topic: topic, Payload: []byte("1")}, 10)
	}
	c, connected := &conn{server: s, bridge: true}, time.Now()
	for i, m := range []struct {
		topic, payload string
		after          time.Duration
		want           bool
	}{
		{"steady", "1", 0, true}, {"steady", "1", time.Second, true}, {"steady", "1", repeatWindow, false},
		{"changing", "1", time.Hour, true}, {"changing", "2", time.Hour, false}, {"changing", "1", time.Hour, false},
		{"new", "1", time.Hour, false},
	} {
		c.read = connected.Add(m.after)
		if got := c.repeatsRetained(&publishPacket{retain: true, payload: []byte(m.payload)}, m.topic); got != m.want {
			t.Errorf("message %d, %+v: got %v", i, m, got)
		}
	}
}
