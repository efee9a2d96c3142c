package devicemsg

import (
	"strings"
	"testing"
	"time"
)

func TestInstall(t *testing.T) {
	want, now := Install{Artifact: "plug@14.1.0", Profile: ProfileTasmota, Target: "plug"}, time.Now()
	value, err := Command{Device: "d", Install: &want}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	c, err := ParseCommand(nil, value, 0, now)
	if err != nil || *c.Install != want || c.Expires.Sub(now) != 48*time.Hour || c.Timeout != 2*time.Hour {
		t.Fatalf("%s was parsed as %+v, %v", value, c, err)
	}
	for fields, want := range map[string]string{
		`"install":{"artifact":"a","profile":"shelly"}`:                 "must be NAME@VERSION",
		`"install":{"artifact":"a@1"}`:                                  "must be one of standard",
		`"install":{"artifact":"a@1","profile":"gateway"}`:              "must be used together",
		`"install":{"artifact":"a@1","profile":"zigbee2mqtt"}`:          "install.target",
		`"install":{"artifact":"a@1","profile":"shelly","force":true}`:  `unknown field "force"`,
		`"install":{"artifact":"a@1","profile":"shelly"},"payload":"x"`: "must not be set together",
		`"install":{"artifact":"a@1","profile":"shelly"},"cancel":"x"`:  "send a separate command",
		`"install":"a@1"`: "install: must be a JSON object",
	} {
		_, err := ParseCommand([]byte("d"), []byte("{"+fields+"}"), 0, now)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", fields, err, want)
		}
	}
}
