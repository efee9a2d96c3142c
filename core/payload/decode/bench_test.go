package decode

import (
	"testing"

	"sluice/core/payload"
	"sluice/core/payload/canonical"
)

const cityKey = "city/north/temperature/t-17"

var benchmarkSamples = []struct{ name, topic, payload string }{
	{"number", cityKey, "21.53"},
	{"json-value", cityKey, `{"timestamp":"2026-12-20T10:00:00.123Z","value":21.53,"unit":"Cel"}`},
	{"senml-json", cityKey, `[{"bn":"urn:dev:sim:t-17","bt":1797760800.123,"u":"Cel","v":21.53}]`},
	{"senml-cbor", cityKey, "\x81\xa4\x21\x70urn:dev:sim:t-17\x22\xfb\x41\xda\xc9\xe9\xc8\x07\xdf\x3b\x01\x63Cel" +
		"\x02\xfb\x40\x35\x87\xae\x14\x7a\xe1\x48"},
	{"number-any-topic", "plant/7/temperature", "21.53"},
	{"json-object", "plant/7", `{"ts":1797760800123,"temperature":21.53,"humidity":60,"battery":97,"door":true}`},
	{"json-five", "plant/7",
		`{"temperature":21.53,"humidity":60,"pressure":1013.2,"battery_level":97,"signalStrength":-71}`},
	{"cbor-object", "plant/7",
		"\xa4\x6btemperature\xfa\x41\xaa\x66\x66\x68humidity\x18\x3c\x67battery\x18\x61\x64door\xf5"},
	{"influx", "influx/plant", "env,host=pump-7 temperature=21.53,humidity=60i 1797760800123000000"},
	{"sparkplug", "spBv1.0/plant/NDATA/node1", "\x08\x80\xaa\x93\x97\xa9\x34\x12\x18\x0a\x0btemperature\x20\x0a" +
		"\x69\x48\xe1\x7a\x14\xae\x87\x35\x40\x18\x01"},
	{"reading", "plant/7", `{"time":"2026-12-20T10:00:00.123Z","device":"plant/7","measure":"temperature",` +
		`"type":"number","value":21.53}`},
	{"things-stack", "v3/app@ttn/devices/lht1/up", `{"end_device_ids":{"device_id":"lht1"},` +
		`"received_at":"2026-12-20T10:00:00Z","uplink_message":{"f_port":2,"decoded_payload":{"t":21.53,"rh":60}}}`},
	{"tasmota", "tele/plug1/SENSOR",
		`{"Time":"2026-12-20T13:07:00","AM2301":{"Temperature":21.5,"Humidity":44.1},"TempUnit":"C"}`},
}

func BenchmarkDecode(b *testing.B) {
	run := func(name string, d *Decoder, topic, text string) {
		b.Run(name, func(b *testing.B) {
			m := message(topic, text, payload.HeaderClient, "t-17", "mqtt.qos", "1", payload.HeaderArrival, "1797768420000")
			if name == (canonical.Format{}).Name() {
				m.Headers = canonical.AppendHeaders(m.Headers, &payload.Reading{})
			}
			var result Result
			b.ReportAllocs()
			for b.Loop() {
				if d.Decode(m, &result); len(result.Readings) == 0 {
					b.Fatal(result.Err)
				}
			}
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "msgs/s")
			b.ReportMetric(float64(len(result.Readings)), "readings/msg")
		})
	}
	for _, s := range benchmarkSamples {
		run(s.name, Default(), s.topic, s.payload)
	}
	run("jq", withMapping(b, `jq: 'split(";") | {temperature: .[0], humidity: .[1]}'`), "plant/7", "21.53;60")
}
