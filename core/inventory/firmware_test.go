package inventory

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice/core/payload/decode"
)

// announce decodes a message that may have no readings, and returns its error.
func (s *site) announce(topic, value string, at time.Time) error {
	time.Sleep(time.Second)
	out := decode.Result{Discover: true}
	s.decoder.Decode(sent(plug, topic, value, at), &out)
	return out.Err
}

func (s *site) firmware(selector string) string {
	s.append(s.proposed())
	parsed, err := ParseSelector(selector)
	if err != nil {
		s.Fatal(err)
	}
	var all []string
	for _, d := range s.Select(parsed) {
		all = append(all, strings.TrimSpace(fmt.Sprint(d.Name, " ", d.Firmware.Version, " ", d.Firmware.Platform)))
	}
	return strings.Join(all, ", ")
}

func TestFirmwareIsTakenFromMessages(t *testing.T) {
	for _, c := range [][3]string{
		{"pump", `{"flow":1,"firmwareVersion":"1.2.0","arch":"armv7"}`, "pump 1.2.0 armv7"},
		{"pump", `{"flow":1,"FW_VER":17}`, "pump 17"},
		{"pump", `{"flow":1,"firmware":{"version":"v3"}}`, "pump v3"},
		{"pump", `{"flow":1,"version":"1.0","platform":"4b","firmware":true}`, "pump"},
		{"pump", `{"flow":1,"fw":"1\u001b[2J"}`, "pump"},
		{"pump/firmware", "2.0.1", "pump 2.0.1"},
		{"tele/plug/INFO1", `{"Info1":{"Module":"Gosund","Version":"14.1.0(release-tasmota)"}}`, "tasmota/plug 14.1.0"},
		{"stat/plug/STATUS2", `{"StatusFWR":{"Version":"14.1.0(minimal)","Hardware":"ESP8266EX"}}`,
			"tasmota/plug 14.1.0(minimal) ESP8266EX"},
		{"stat/plug/STATUS5", `{"StatusNET":{"Hostname":"plug"}}`, ""},
		{"shellyplus1-a8/announce", `{"id":"shellyplus1-a8","model":"SNSW-001X16EU","ver":"1.4.4"}`,
			"shellyplus1-a8 1.4.4 SNSW-001X16EU"},
		{"shellies/announce", `{"id":"shelly1-b9","model":"SHSW-1","fw_ver":"20230913/v1.14.0"}`,
			"shellies/shelly1-b9 20230913/v1.14.0 SHSW-1"},
		{"shellies/announce", `{"id":"shellyplus1-a8","gen":2,"ver":"1.4.4"}`, ""},
		{"zigbee2mqtt/lamp", `{"brightness":1,"update":{"installed_version":16777235}}`, "zigbee2mqtt/lamp 16777235"},
		{"zigbee2mqtt/lamp", `{"brightness":1,"update":{"installed_version":-1}}`, "zigbee2mqtt/lamp"},
		{"$aws/things/a/shadow/update", `{"state":{"reported":{"on":true,"firmware":"2"}},"version":7}`,
			"$aws/things/a/shadow/update 2"},
		{"$aws/things/a/shadow/update", `{"state":{"reported":{"colour":"red"}}}`, "$aws/things/a/shadow/update"},
	} {
		simulate(t, "", func(s *site) {
			if err := s.announce(c[0], c[1], time.Now()); err != nil {
				t.Errorf("%s %s: %v", c[0], c[1], err)
			}
			s.want(s.firmware(""), c[2])
		})
	}
}

func TestFirmwareFollowsTheNewestMessage(t *testing.T) {
	simulate(t, "", func(s *site) {
		report := func(version string, at time.Time) {
			if err := s.announce("pump", `{"flow":1,"fw":"`+version+`"}`, at); err != nil {
				t.Fatal(err)
			}
		}
		first := time.Now()
		report("v1.0", first)
		s.publish(plug, "valve", `{"flow":1}`)
		s.want(s.firmware("version=1.0"), "pump v1.0")
		s.want(s.firmware(`version=""`), "valve")
		report("2.0", time.Now())
		report("v1.0", time.Now()) // it falls back before the registry is written
		s.want(s.firmware("pump"), "pump v1.0")
		report("2.0", time.Now())
		s.want(s.firmware("pump"), "pump 2.0")
		written := len(s.log)
		report("v1.0", first) // a record is read again
		report("2.0", time.Now())
		s.publish(plug, "pump", `{"flow":1}`)
		s.want(s.firmware("version=2.*"), "pump 2.0")
		s.want(fmt.Sprint(len(s.log)-written), "0")
	})
}
