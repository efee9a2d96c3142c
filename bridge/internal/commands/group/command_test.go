package group

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"sluice/core/devicemsg"
)

// encoding/json compacts and escapes raw JSON, but a device must get the bytes that the sender wrote.
func TestPayloadSurvivesBeingStored(t *testing.T) {
	for given, want := range map[string]string{`"ON"`: "ON", `1.50`: "1.50", `{ "if": "a<b" }`: `{ "if": "a<b" }`} {
		c := Command{Payload: json.RawMessage(given)}
		if err := c.normalize(); err != nil {
			t.Fatal(err)
		}
		document, err := json.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		var stored Command
		if err := json.Unmarshal(document, &stored); err != nil {
			t.Fatal(err)
		}
		got := string(stored.parsed().Payload)
		if got != want || stored.Lifetime() != 15*time.Minute {
			t.Errorf("%s: got %s with a TTL of %v, want %s with the default", given, got, stored.Lifetime(), want)
		}
	}
}

func TestPayloadLimitCountsDecodedBytes(t *testing.T) {
	for size, valid := range map[int]bool{8192: true, 8193: false} {
		c := Command{Payload: json.RawMessage(`"` + strings.Repeat(`\n`, size) + `"`)}
		if err := c.normalize(); (err == nil) != valid {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}

func TestEachDeviceOfAHubGetsItsOwnInstallTarget(t *testing.T) {
	shared := devicemsg.Command{Install: &devicemsg.Install{Target: "{client}/{rest}"}}
	for device, want := range map[string]string{"zigbee/hall/lamp": "hub/hall/lamp", "plug": "hub/plug"} {
		got := addressed(shared, &Target{Connection: "login", Client: "hub", Hardware: device})
		if got.Device != "login" || got.Install.Target != want {
			t.Errorf("%s: sent to %s for %s, want login and %s", device, got.Device, got.Install.Target, want)
		}
	}
}
