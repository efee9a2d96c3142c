package document

import (
	"regexp"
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
	name      // names the value or the measures beside it
	part      // a channel or register, which precedes the names of the measures beside it
	clock     // the time of the readings
	shortTime // t: a clock if it holds a time, and otherwise a measure
	otherTime // last_seen: omitted if it holds a time, and otherwise a measure
	duration  // run_time: omitted if it holds a recent time, and otherwise a measure
	times     // an array of the times of the arrays beside it
	latitude
	longitude
	device
	sensor // a part of a device, which becomes a device of its own
	id
	conventional // deviceMac: the device, if no other field names one
	identifier
	frame    // an identifier which shows that the text in "data" is an encoded radio frame
	metadata // an object whose time and device apply to its parent
	location // an object whose position applies to its parent
	list     // an envelope; if it is an array, its name is not a part of its measures' names
	omitted  // neither a reading nor a label
	roleCount
)

// term is a known field name. Of several fields with the same role, the one with the lowest rank applies. Each name has
// two ranks: the second is for spellings with separators.
type term struct {
	role role
	rank uint16
}

// vocabulary has the names in lower case and without separators, in the order of their ranks.
var vocabulary = []struct {
	role  role
	names string
}{
	{value, "value val measurementvalue doublevalue integervalue booleanvalue stringvalue"},
	{shortValue, "v body"},
	{unit, "unit units u uom unitofmeasure unitofmeasurement unitcode engunit engunits"},
	{quality, "quality q qc"},
	{name, `tagpath propertyalias resourcename measure measurement metric variable parameter quantity
		property tagname name n tag displayname key valuetype sensortype type label`},
	{part, "measurementid datasetwriterid channel address addr port"},
	// The time of the measurement ranks before a time without a qualifier, and a time of delivery ranks last.
	{clock, `sourcetimestamp phenomenontime measuredat observedat sampledat recordedat dateobserved dateobservedto
		measurementtime readingtime sampletime eventtime timestamp timestampms timestamputc ts tsms tst time timems
		timeutc datetime dateutc utc utctime utctimestamp utcdatetime epoch epochtime unix unixtime
		unixtimestamp timeinstant devicetime devicetimestamp sensortime logtime gpstime localtime`},
	{shortTime, "t dt at tm when origin seconds timeinseconds timestamps times"},
	{clock, "createdat timecreated reportedat publishedat receivedat gatewaytime enqueuedtime date"},
	{otherTime, `lastseen lastupdate lastupdated updated created modified started since sunrise sunset lastreset
		gwts wtst lc lastchange lastchanged`},
	{duration, "received"},
	{latitude, "lat latitude gpslat bestlat"},
	{longitude, "lon lng long longitude gpslon gpslng bestlon"},
	{device, `deviceid devid deveui device devicename nodeid node stationid meterid machineid assetid clientid
		thingname serialnumber serialno serial sn imei eui coreid chipid esp8266id esp32id macaddress mac hostname host
		source`},
	{sensor, "sensorid sensorname sensor idx"},
	{id, "id"},
	{identifier, `uuid guid imsi iccid msisdn seq seqno sequence sequencenumber measurementsequencenumber msgid
		messageid eventno nonce tid cid lrcid version ver fw fwversion firmware firmwareversion swversion hwversion
		softwareversion dataformat ip ipaddress ssid bssid devaddr mactype model`},
	{frame, "fcnt fcntup fcntdn fport seqnumber"},
	{metadata, "meta metadata header head message"},
	{location, "coordinates latlng latlon gps gnss location loc position pos coord coords geo geometry context"},
	{list, `data values vals samples readings measurements metrics records items results points series history tags
		sensors entries events messages batch payload observations datapoints telemetry sensordatavalues
		propertyvalues`},
	{omitted, "nanos offsetinnanos sourcepicoseconds serverpicoseconds uatype password passkey apikey token secret"},
}

var terms = func() map[string]term {
	m := map[string]term{}
	for _, group := range vocabulary {
		for n := range strings.FieldsSeq(group.names) {
			m[n] = term{group.role, uint16(2 * len(m))}
		}
	}
	for _, n := range deviceNames() {
		if _, known := m[n]; !known {
			m[n] = term{conventional, uint16(2 * len(m))}
		}
	}
	return m
}()

var (
	// Names up to these ranks identify a device or a sensor at any depth. The others could describe a network
	// interface or a peer, so they apply only at the top of a message or a sample.
	nestedDeviceRank = terms["deveui"].rank + 1
	nestedSensorRank = terms["sensorid"].rank + 1
	// Names from this rank on, such as "type", name only a value.
	vagueNameRank = terms["displayname"].rank
	// A declared timestamp such as collected_at ranks between the times without a qualifier and those of delivery.
	measuringRank = terms["createdat"].rank - 1
)

// keyBytesMax exceeds the longest name in the vocabulary.
const keyBytesMax = 28

func termOf(key string) term {
	var buf [keyBytesMax]byte
	n := 0
	for i := 0; i < len(key) && n < len(buf); i++ {
		switch c := key[i]; {
		case c == '_' || c == '-' || c == '@' || c == ' ':
		case isUpper(c):
			buf[n], n = c+'a'-'A', n+1
		default:
			buf[n], n = c, n+1
		}
	}
	if t, ok := terms[string(buf[:n])]; ok {
		if n < len(key) {
			t.rank++ // "value" is better than "_value"
		}
		return t
	}
	return termOfSuffix(key)
}

func termOfSuffix(key string) term {
	switch {
	case !hasSeveralWords(key):
	case endsWithWord(key, "id", "identifier", "uuid", "eui", "version", "mac", "addr", "address"):
		return term{role: identifier}
	case endsWithWord(key, "timestamp", "hex", "token", "password", "secret"):
		return term{role: omitted}
	case endsWithWord(key, "ts", "at", "date", "epoch", "when"):
		return term{role: otherTime}
	case endsWithWord(key, "time"):
		return term{role: duration}
	}
	return term{}
}

// endsWithWord reports whether the last word of a name in snake, kebab or camel case is one of the given lower-case
// words. So sensor_id and gatewayID end with "id", and grid and GRID do not.
func endsWithWord(key string, words ...string) bool {
	for _, word := range words {
		at := len(key) - len(word)
		if at >= 1 && key[at]|' ' == word[0] && startsWord(key, at) && strings.EqualFold(key[at:], word) {
			return true
		}
	}
	return false
}

func hasSeveralWords(key string) bool {
	for at := 1; at < len(key); at++ {
		if startsWord(key, at) {
			return true
		}
	}
	return false
}

// startsWord reports whether a word begins at a position of a name other than the first.
func startsWord(key string, at int) bool {
	before := key[at-1]
	return before == '_' || before == '-' || before == ' ' || before == '.' || !isUpper(before) && isUpper(key[at])
}

func isUpper(c byte) bool { return c >= 'A' && c <= 'Z' }

// isOneOf reports whether s is one of the given words, in any case.
func isOneOf(s string, words ...string) bool {
	for _, word := range words {
		if len(s) == len(word) && strings.EqualFold(s, word) {
			return true
		}
	}
	return false
}

// isStatistic reports whether a field describes the value beside it, so that its name means nothing alone.
func isStatistic(key string) bool {
	return isOneOf(key, "min", "max", "minimum", "maximum", "avg", "average", "mean", "median", "sum", "count",
		"stddev", "raw", "rate", "delta", "pre")
}

// isFault reports whether the text of a field stands where a failed sensor should have sent a number.
func isFault(key, text string) bool {
	return isOneOf(text, "error", "err", "fault", "n/a", "unavailable", "--", "---") &&
		!isOneOf(key, "status", "state", "result", "level", "severity", "type", "event", "mode", "error", "fault") &&
		!endsWithWord(key, "status", "state", "result", "level", "type", "mode")
}

// isState reports whether a text field can be a state. Times, durations and hashes are not: they change in every
// message, so they would defeat dead bands and windows.
func isState(key, text string) bool {
	switch {
	case endsWithWord(key, "unit", "uptime"), isOneOf(key, "uptime", "crc", "checksum", "hash", "signature"):
		return false
	case len(text) >= hashBytesMin && !isName(text):
		return false
	}
	return text == "" || text[0] < '0' || text[0] > '9' || !timeText.MatchString(text)
}

// timeText matches a time with seconds, or a duration of several parts: 2026-07-01T10:00:00Z, 0T01:02:03, 2d 3h 4m.
var timeText = regexp.MustCompile(
	`^(?:(?:[-\d/.]+(?:T| | days?, ))?\d+:\d\d:\d\d[-+:.\dZ]*|(?:\d+ ?(?:d|h|m|min|s),? ?){2,})$`)

// groupedDigits matches a number whose commas may separate thousands or decimals.
var groupedDigits = regexp.MustCompile(`^[-+]?\d{1,3}(,\d{3})+(\.\d+)?$`)

// isDataType reports whether the value of a field such as "type" is a data type, and so does not name a measure.
func isDataType(text string) bool {
	return isOneOf(strings.TrimRight(text, "0123456789"), "number", "float", "double", "int", "uint", "integer", "real",
		"bool", "boolean", "string", "text", "property", "point")
}

// hashBytesMin is the length from which hexadecimal text is a UUID or a hash. An EUI has 16 digits.
const hashBytesMin = 20

// isName reports whether the value of an "id" field names a device or a tag. Numbers, UUIDs and long hashes usually
// identify a message.
func isName(id string) bool {
	if len(id) >= hashBytesMin && strings.Trim(id, "0123456789abcdefABCDEF-") == "" {
		return false
	}
	return strings.Trim(id, "0123456789") != ""
}
