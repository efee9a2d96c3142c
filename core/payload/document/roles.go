package document

import (
	"strings"
)

// role is what a field's name suggests about its content.
type role uint8

const (
	measure role = iota
	value
	shortValue // v: the value, unless the object has other measures, where it may be a voltage
	unit
	quality
	name      // names the value beside it
	clock     // the time of the readings
	shortTime // t: a time if it looks like one, and otherwise a measure
	otherTime // a time that is not that of the readings, such as last_seen
	latitude
	longitude
	device
	id
	identifier
	metadata // an object whose time and device apply to its parent
	location // an object whose position applies to its parent
	list     // an array whose name is not a part of its measures' names
)

// roles maps names, in lower case and without separators, to their roles.
var roles = func() map[string]role {
	m := map[string]role{}
	for r, names := range map[role]string{
		value:      "value val",
		shortValue: "v",
		unit:       "unit units u uom unitofmeasure unitofmeasurement unitcode engunit engunits",
		quality:    "quality q",
		name: `name n measure measurement metric variable parameter quantity property tag tagname key type valuetype
			sensortype label`,
		clock: `time timestamp ts datetime date epoch unix unixtime unixtimestamp epochtime utc timeutc dateutc tst
			timestampms timems tsms timestamputc eventtime measuredat observedat sampledat recordedat createdat
			receivedat publishedat dateobserved phenomenontime sourcetimestamp measurementtime readingtime sampletime`,
		shortTime: "t dt at tm",
		otherTime: "lastseen lastupdate lastupdated updated created modified started since sunrise sunset lastreset",
		latitude:  "lat latitude",
		longitude: "lon lng long longitude",
		device: `device deviceid devid devicename deveui sensor sensorid sensorname nodeid stationid meterid machineid
			assetid clientid thingname serial serialnumber serialno sn mac macaddress imei`,
		id: "id",
		identifier: `uuid guid eui imsi iccid msisdn seq seqno sequence sequencenumber msgid messageid fcnt fport
			version ver fw fwversion firmware firmwareversion swversion hwversion softwareversion ip ipaddress ssid bssid
			model address addr channel port`,
		metadata: "meta metadata header head",
		location: "gps gnss location loc position pos coord coords coordinates geo",
		list: `data values samples readings measurements metrics records items results points series history tags
			sensors entries events messages batch payload observations datapoints telemetry sensordatavalues`,
	} {
		for n := range strings.FieldsSeq(names) {
			m[n] = r
		}
	}
	return m
}()

// keyBytesMax exceeds the longest name in roles.
const keyBytesMax = 24

func roleOf(key string) role {
	var buf [keyBytesMax]byte
	n := 0
	for i := 0; i < len(key) && n < len(buf); i++ {
		switch c := key[i]; {
		case c == '_' || c == '-' || c == '@' || c == ' ':
		case c >= 'A' && c <= 'Z':
			buf[n], n = c+'a'-'A', n+1
		default:
			buf[n], n = c, n+1
		}
	}
	if r, ok := roles[string(buf[:n])]; ok {
		return r
	}
	switch {
	case endsWithWord(key, "id", "uuid", "eui", "version"):
		return identifier
	case endsWithWord(key, "time", "timestamp", "ts", "at", "date", "epoch"):
		return otherTime
	}
	return measure
}

// endsWithWord reports whether the last word of a name in snake, kebab or camel case is one of the given words. So
// sensor_id and gatewayID end with "id", and grid and GRID do not.
func endsWithWord(key string, words ...string) bool {
	for _, word := range words {
		at := len(key) - len(word)
		if at < 1 || !strings.EqualFold(key[at:], word) {
			continue
		}
		before := key[at-1]
		if before == '_' || before == '-' || before == ' ' || before == '.' || !isUpper(before) && isUpper(key[at]) {
			return true
		}
	}
	return false
}

func isUpper(c byte) bool { return c >= 'A' && c <= 'Z' }

// statistics describe the value beside them, so their names mean nothing without the name of that value.
var statistics = map[string]bool{
	"min": true, "max": true, "minimum": true, "maximum": true, "avg": true, "average": true, "mean": true,
	"median": true, "sum": true, "count": true, "stddev": true, "raw": true, "rate": true, "delta": true, "pre": true,
}

// dataTypes are values of a "type" field that do not name a measure.
var dataTypes = map[string]bool{
	"number": true, "float": true, "double": true, "int": true, "integer": true, "real": true, "bool": true,
	"boolean": true, "string": true, "text": true, "property": true,
}

// isName reports whether the value of an "id" field names a device or a tag. Numbers, UUIDs and long hashes usually
// identify a message.
func isName(id string) bool {
	const hashMin = 20
	if len(id) >= hashMin && strings.Trim(id, "0123456789abcdefABCDEF-") == "" {
		return false
	}
	return strings.Trim(id, "0123456789") != ""
}
