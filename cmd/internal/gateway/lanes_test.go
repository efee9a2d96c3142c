package gateway

import (
	"fmt"
	"strings"
	"testing"
)

func TestPriorityLanes(t *testing.T) {
	for names, want := range map[string]string{
		"": "[]", "alarms": `["alarms"]`, "alarms default": `["alarms"]`, "alarms default bulk": `["alarms" ""]`,
	} {
		var u Uplink
		for name := range strings.FieldsSeq(names) {
			u.Lanes = append(u.Lanes, Lane{Name: name})
		}
		if got := fmt.Sprintf("%q", u.priorityLanes()); got != want {
			t.Errorf("%q: got %s, want %s", names, got, want)
		}
	}
}

func TestCheckRemoteLeavesLocalSettingsToTheGateway(t *testing.T) {
	for text, want := range map[string]string{
		"routing: [{filter: a, topic: a, lane: alarms}]":                          "",
		"mqtt: {tls: {listen: ':8883'}}":                                          "",
		"http: {tlsListen: ':8443'}":                                              "",
		"tokens: {issuer: a}":                                                     "",
		"modbus: [{url: 'tcp://a:1', units: [{name: a, map: m, writes: true}]}]":  "",
		"uplink: {tls: {cert: new.pem}, sasl: {user: other}}":                     "",
		"uplink: {compression: rar}":                                              "must be none, gzip",
		"uplink: {lanes: [{name: a}]}\nrouting: [{filter: a, topic: a, lane: b}]": "is not in uplink.lanes",
	} {
		if err := CheckRemote(text); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
