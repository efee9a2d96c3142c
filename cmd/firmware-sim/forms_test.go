package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/payload/sparkplug"
	"sluice/core/record"
	firmwaresim "sluice/firmware-sim"
)

// formReadings has a line for each message: the device and its readings. An @ marks the payload's own time.
var formReadings = map[string]string{
	"json":    `building/workshop temperature=19.7@ humidity=46.9@ fan=true@`,
	"senml":   `senml/greenhouse temperature=19.6Cel@ humidity=49.5%RH@`,
	"tasmota": `tasmota/office-plug ENERGY.Power=95W ENERGY.Voltage=230V ENERGY.Current=0.414A`,
	"shelly": `shellyplus1pm-a8032ab10001 switch:0.output=true switch:0.apower=99.5W switch:0.voltage=230.1V
		shellies/shellyht-7A0002 temperature=21
		shellies/shellyht-7A0002 humidity=48.5%`,
	"zigbee2mqtt": `zigbee2mqtt/garage battery=97% humidity=44.1% linkquality=134 temperature=20.6°C`,
	"esphome": `esp-pantry temperature=19.8
		esp-pantry switch.fan=true`,
	"rtl_433":     `rtl_433/attic/events/Nexus-TH/1/171 battery_ok=1 temperature_C=20.2°C humidity=52%`,
	"thingsstack": `v3/farm@ttn/devices/greenhouse humidity=46.4@ rssi=-92dBm@ snr=7.5dB@ temperature=20.5@`,
	"chirpstack": `application/6f1c2a9e-3b47-4d58-9a60-0c5e7d21b8f4/device/a840410001810001` +
		` humidity=48.3@ rssi=-88dBm@ snr=9dB@ temperature=19.5@`,
	"influx": `telegraf/cellar-pi temperature=20.2°C@ ups.load_watts=84@ ups.online=true@`,
	"sparkplug": `factory/garage online=true
		factory/garage/pump online=true temperature=20.6°C@ power=1098W@ running=true@
		factory/garage/pump temperature=20.6°C@ power=1098W@ running=true@`,
}

func TestEachFormDecodes(t *testing.T) {
	sent := time.Date(2026, 12, 20, 10, 0, 0, 0, time.UTC)
	for _, form := range firmwaresim.Forms() {
		item := form + "=1"
		if form == "shelly" {
			item = form // both generations
		}
		s, err := scenario("", "", 0, []string{item})
		if err != nil {
			t.Fatal(err)
		}
		var session sparkplug.Session
		var got, want []string
		for _, m := range s.FormMessages(sent) {
			got = append(got, describe(t, m, &session, sent))
		}
		for line := range strings.Lines(formReadings[form]) {
			want = append(want, strings.TrimSpace(line))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", form, diff)
		}
	}
}

// describe decodes a message as it is stored by a gateway that receives it a second after it was sent.
func describe(t *testing.T, m firmwaresim.Message, session *sparkplug.Session, sent time.Time) (line string) {
	stored := payload.Message{Key: []byte(m.Topic), Value: m.Payload, Time: sent.Add(time.Second).UnixMilli()}
	if topic, ok := sparkplug.ParseTopic(m.Topic); ok {
		stored.Headers = []record.Header{{Key: sparkplug.Header, Value: session.Observe(topic, m.Payload, sent).Header}}
	}
	var result decode.Result
	if decode.Default().Decode(&stored, &result); result.Err != nil || result.Skipped > 0 {
		t.Errorf("%s: error %v, warnings %q", m.Topic, result.Err, result.Warnings)
	}
	for i, r := range result.Readings {
		if i == 0 || r.Device != result.Readings[i-1].Device {
			line += r.Device
		}
		if line += fmt.Sprintf(" %s=%v%s", r.Measure, r.Value, r.Unit); r.Time == sent.UnixMilli() {
			line += "@"
		} else if r.Time != stored.Time {
			t.Errorf("%s: %s has the time %d", m.Topic, r.Measure, r.Time)
		}
	}
	return line
}

func TestFormsReplaceTheDefaultCity(t *testing.T) {
	for _, c := range []struct {
		devices, want int
		forms         []string
	}{{0, 1008, nil}, {0, 22, []string{"all"}}, {36, 39, []string{"tasmota=3"}}} {
		if s, err := scenario("", "", c.devices, c.forms); err != nil || s.Devices() != c.want {
			t.Errorf("%+v: %d devices, error %v", c, s.Devices(), err)
		}
	}
}
