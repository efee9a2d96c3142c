package decode

import (
	"strings"
	"testing"
)

func TestFailedResponses(t *testing.T) {
	config, err := ParseConfig([]byte(`failures: [{match: {filter: valve/+/reply, payload: "ERR*"}}]`))
	if err != nil {
		t.Fatal(err)
	}
	d, err := New(config, nil)
	if err != nil {
		t.Fatal(err)
	}
	const log = "zigbee2mqtt/bridge/logging"
	logged := func(level, text string) string { return `{"level":"` + level + `","message":"z2m: ` + text + `"}` }
	for _, c := range []struct{ topic, value, reason, responseTopic string }{
		{"stat/plug/RESULT", `{"Command":"Unknown"}`, "Command Unknown", ""},
		{"plug/stat/RESULT", `{"Command":"Error","Input":"DIMMER x"}`, "Command Error", ""},
		{"stat/plug/RESULT", `{"POWER":"ON"}`, "", ""},
		{"stat/plug/RESULT", `Command`, "", ""},
		{"me/rpc", `{"id":1,"src":"shellyplus1-a8","dst":"me","error":{"code":-105,"message":"Bad id=3"}}`,
			"error -105: Bad id=3", ""},
		{"me/rpc", `{"id":1,"src":"shellyplus1-a8","dst":"me","result":{"was_on":false}}`, "", ""},
		{"zigbee2mqtt/bridge/response/device/rename", `{"data":{},"status":"error","error":"No such device"}`,
			"No such device", ""},
		{"zigbee2mqtt/bridge/response/permit_join", `{"data":{"time":254},"status":"ok"}`, "", ""},
		{log, logged("error", "Publish 'set' 'state' to 'hall/Ana's lamp' failed: 'Error: timed out'"), "timed out",
			"zigbee2mqtt/hall/Ana's lamp"},
		{log, logged("error", "No converter available for 'colour' on 'lamp': (3)"), "converter",
			"zigbee2mqtt/lamp"},
		{log, logged("error", "Entity 'lamb' is unknown"), "is unknown", "zigbee2mqtt/lamb"},
		{log, logged("error", "Publish 'get' 'state' to 'lamp' failed: 'Error'"), "", ""},
		{log, `{"level":"error"}`, "", ""},
		{"zigbee2mqtt/lamp", `{"state":"ON","error":"none"}`, "", ""},
		{"valve/3/reply", "ERR 7", defaultReason, ""},
		{"valve/3/reply", "OK", "", ""},
	} {
		if c.responseTopic == "" {
			c.responseTopic = c.topic
		}
		reason, topic := d.Failure(c.topic, []byte(c.value))
		if (reason == "") != (c.reason == "") || !strings.Contains(reason, c.reason) || topic != c.responseTopic {
			t.Errorf("%s %s: got %q for %s, want %q for %s", c.topic, c.value, reason, topic, c.reason, c.responseTopic)
		}
	}
}
