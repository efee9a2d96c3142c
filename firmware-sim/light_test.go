package firmwaresim

import (
	"strings"
	"testing"
	"time"
)

func TestStreetLightDims(t *testing.T) {
	var l streetLight
	for _, c := range []struct{ command, topic, reading string }{
		{`ON`, "/id", `"value":true}`},
		{`{"brightness":0}`, "/id", `"lamp":false,"brightness":0}`},
		{`{"brightness":60}`, "/id", `"lamp":true,"brightness":60}`},
		{`{"brightness":101}`, "/id/failed", `"lamp":true,"brightness":60}`},
		{`{"on":false}`, "/id", `"lamp":false,"brightness":60}`},
	} {
		topic, _ := l.execute("id", []byte(c.command))
		reading := string(l.reading("t", time.Unix(0, 0)).Payload)
		if !strings.HasSuffix(topic, c.topic) || !strings.HasSuffix(reading, c.reading) {
			t.Errorf("%s: the response is on %s, and the reading is %s", c.command, topic, reading)
		}
	}
}
