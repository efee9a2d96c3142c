package firmwaresim

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// Message is an MQTT message of a simulated device.
type Message struct {
	Topic   string
	Payload []byte
}

// form is the topics and payloads of one family of devices.
type form struct {
	name   string
	encode func(s *sample) []Message
}

const sparkplugForm = "sparkplug"

var forms = []form{
	{"json", plainJSON}, {"senml", senmlPack}, {"tasmota", tasmota}, {"shelly", shelly}, {"zigbee2mqtt", zigbee2mqtt},
	{"esphome", esphome}, {"rtl_433", rtl433}, {"thingsstack", thingsStack}, {"chirpstack", chirpStack},
	{"influx", influxLines}, {sparkplugForm, sparkplugData},
}

// Forms returns the names of the device forms that a scenario can select.
func Forms() []string {
	names := make([]string, len(forms))
	for i, f := range forms {
		names[i] = f.name
	}
	return names
}

// sample is one measurement of a device. Each form sends some of its values.
type sample struct {
	number int    // of the device within its form, from 1
	place  string // unique within the form
	count  int    // of the device's measurements
	at     time.Time
	late   bool // measured while offline

	temperature, humidity, power float64
}

func (s *sample) on() bool    { return s.power > 50 }
func (s *sample) utc() string { return s.at.UTC().Format(time.RFC3339Nano) }

var (
	places = []string{"workshop", "greenhouse", "office", "cellar", "garage", "pantry"}

	indoorTemperature = Kind{"temperature", "Cel", func(h, _ float64) float64 { return 20 + 2*daily(h, 16) }, 0.8, 5, 40}
	indoorHumidity    = Kind{"humidity", "%RH", func(h, _ float64) float64 { return 48 - 6*daily(h, 16) }, 3, 10, 100}
	appliancePower    = Kind{"power", "W", func(h, _ float64) float64 { return 70 + 40*daily(h, 13) }, 15, 0, 2000}
)

// appliance produces the samples of a device that is not a city sensor.
type appliance struct {
	form                         *form
	last                         sample
	random                       *rand.Rand
	temperature, humidity, power *sensor
}

// appliances returns the devices that the scenario's forms select.
func (s *Scenario) appliances() (all []*appliance) {
	for i := range forms {
		for n := range s.Forms[forms[i].name] {
			r := rand.New(rand.NewPCG(s.Seed, uint64((i+1)*devicesMax+n))) // the city has the numbers below devicesMax
			place := places[(i+n)%len(places)]
			if n >= len(places) {
				place = fmt.Sprintf("%s-%d", place, n/len(places)+1)
			}
			all = append(all, &appliance{
				form: &forms[i], last: sample{number: n + 1, place: place}, random: r,
				temperature: newSensor(&indoorTemperature, 0, r), humidity: newSensor(&indoorHumidity, 0, r),
				power: newSensor(&appliancePower, 0, r),
			})
		}
	}
	return all
}

// measure takes a sample at the time now, which the device's clock shows as at.
func (a *appliance) measure(at, now time.Time, late bool) []Message {
	tenths := func(s *sensor) float64 { return math.Round(10*s.read(now)) / 10 }
	s := &a.last
	s.count, s.at, s.late = s.count+1, at, late
	s.temperature, s.humidity, s.power = tenths(a.temperature), tenths(a.humidity), tenths(a.power)
	return a.form.encode(s)
}

// FormMessages returns the first messages of the devices that the scenario's forms select, without connecting them.
// They are the same for the same scenario and time.
func (s Scenario) FormMessages(at time.Time) (all []Message) {
	for _, a := range s.appliances() {
		messages := a.measure(at, at, false)
		if a.form.name == sparkplugForm {
			node := newEdgeNode(a)
			messages = slices.Concat(node.births(), messages)
			for i := range messages {
				messages[i] = node.numbered(messages[i])
			}
		}
		all = append(all, messages...)
	}
	return all
}

func text(topic, format string, args ...any) Message {
	return Message{topic, fmt.Appendf(nil, format, args...)}
}

func onOff(on bool) string {
	if on {
		return "ON"
	}
	return "OFF"
}

func plainJSON(s *sample) []Message {
	return []Message{text("building/"+s.place, `{"ts":%d,"temperature":%v,"humidity":%v,"fan":%v}`,
		s.at.UnixMilli(), s.temperature, s.humidity, s.on())}
}

func senmlPack(s *sample) []Message {
	return []Message{text("senml/"+s.place,
		`[{"bt":%d,"n":"temperature","u":"Cel","v":%v},{"n":"humidity","u":"%%RH","v":%v}]`,
		s.at.Unix(), s.temperature, s.humidity)}
}

func tasmota(s *sample) []Message {
	return []Message{text("tele/"+s.place+"-plug/SENSOR",
		`{"Time":%q,"ENERGY":{"Power":%.0f,"Voltage":230,"Current":%.3f}}`,
		s.at.Format("2006-01-02T15:04:05"), s.power, s.power/230)}
}

// shelly alternates between a relay of the second generation and a sensor of the first.
func shelly(s *sample) []Message {
	if s.number%2 == 1 {
		return []Message{text(fmt.Sprintf("shellyplus1pm-a8032ab1%04x/status/switch:0", s.number),
			`{"id":0,"source":"init","output":true,"apower":%v,"voltage":230.1}`, s.power)}
	}
	prefix := fmt.Sprintf("shellies/shellyht-7A%04X/sensor/", s.number)
	return []Message{text(prefix+"temperature", "%v", s.temperature), text(prefix+"humidity", "%v", s.humidity)}
}

func zigbee2mqtt(s *sample) []Message {
	return []Message{text("zigbee2mqtt/"+s.place, `{"battery":97,"humidity":%v,"linkquality":134,"temperature":%v}`,
		s.humidity, s.temperature)}
}

func esphome(s *sample) []Message {
	return []Message{
		text("esp-"+s.place+"/sensor/temperature/state", "%.1f", s.temperature),
		text("esp-"+s.place+"/switch/fan/state", "%s", onOff(s.on())),
	}
}

func rtl433(s *sample) []Message {
	return []Message{text("rtl_433/attic/events",
		`{"time":%q,"model":"Nexus-TH","id":%d,"channel":1,"battery_ok":1,"temperature_C":%v,"humidity":%.0f}`,
		s.at.Format(time.DateTime), 170+s.number, s.temperature, s.humidity)}
}

// frame returns the bytes of a LoRaWAN uplink in base64: temperature and humidity in tenths.
func (s *sample) frame() string {
	b := binary.BigEndian.AppendUint16(nil, uint16(math.Round(10*s.temperature)))
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint16(b, uint16(math.Round(10*s.humidity))))
}

func thingsStack(s *sample) []Message {
	return []Message{text("v3/farm@ttn/devices/"+s.place+"/up",
		`{"end_device_ids":{"device_id":%q,"application_ids":{"application_id":"farm"},"dev_eui":"70B3D57ED005%04X"},`+
			`"received_at":%q,"uplink_message":{"f_port":2,"f_cnt":%d,"frm_payload":%q,`+
			`"decoded_payload":{"temperature":%v,"humidity":%v},`+
			`"rx_metadata":[{"gateway_ids":{"gateway_id":"mast"},"rssi":-92,"snr":7.5}]}}`,
		s.place, s.number, s.utc(), s.count, s.frame(), s.temperature, s.humidity)}
}

func chirpStack(s *sample) []Message {
	const application = "6f1c2a9e-3b47-4d58-9a60-0c5e7d21b8f4"
	eui := fmt.Sprintf("a84041000181%04x", s.number)
	return []Message{text("application/"+application+"/device/"+eui+"/event/up",
		`{"time":%q,"deviceInfo":{"applicationId":%q,"deviceName":%q,"devEui":%q},"fCnt":%d,"fPort":2,"data":%q,`+
			`"object":{"temperature":%v,"humidity":%v},"rxInfo":[{"gatewayId":"0016c001f1500812","rssi":-88,"snr":9}]}`,
		s.utc(), application, s.place, eui, s.count, s.frame(), s.temperature, s.humidity)}
}

func influxLines(s *sample) []Message {
	return []Message{text("telegraf/"+s.place+"-pi",
		"temperature,host=%[1]s-pi,unit=°C value=%[2]v %[4]d\nups,host=%[1]s-pi load_watts=%.0[3]fi,online=true %[4]d\n",
		s.place, s.temperature, s.power, s.at.UnixNano())}
}
