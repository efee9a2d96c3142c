package sparkplug

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"
	"time"
)

var pump = Topic{Group: "g", Node: "n", Device: "pump"}

// bornPump returns a session whose device has a metric of each type, with the type's name, and its code as alias.
func bornPump() *Session {
	var s Session
	var metrics [][]byte
	for code, name := range typeNames {
		metrics = append(metrics, pb(metricName, name, metricAlias, code, metricType, code))
	}
	metrics = append(metrics, int8Metric("Template/member", 0))
	observe(&s, "NBIRTH/n", message(0, pb(metricName, "Node Control/Rebirth", metricType, 11)), time.Time{})
	observe(&s, "DBIRTH/n/pump", message(1, metrics...), time.Time{})
	return &s
}

func TestWriteEncodesTheDeclaredType(t *testing.T) {
	for _, c := range []struct{ name, value, want string }{ // want is the alias, time, type and value
		{"Int8", "-2", "1001 1805 2001 50feffffff0f"},
		{"Int32", "1e6", "1003 1805 2003 50c0843d"},
		{"Int64", "-1", "1004 1805 2004 58ffffffffffffffffff01"},
		{"UInt16", "65535", "1006 1805 2006 50ffff03"},
		{"UInt32", "4294967295", "1007 1805 2007 58ffffffff0f"},
		{"UInt64", "18446744073709551615", "1008 1805 2008 58ffffffffffffffffff01"},
		{"Float", "21.5", "1009 1805 2009 650000ac41"},
		{"Double", "1", "100a 1805 200a 69000000000000f03f"},
		{"Boolean", "true", "100b 1805 200b 7001"},
		{"String", `"on"`, "100c 1805 200c 7a026f6e"},
		{"DateTime", `"1970-01-01T00:00:01Z"`, "100d 1805 200d 58e807"},
	} {
		w, err := bornPump().Write(pump, fmt.Appendf(nil, `{%q:%s}`, c.name, c.value), time.UnixMilli(5))
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		metric := append(pb(metricName, c.name), unhex(strings.ReplaceAll(c.want, " ", ""))...)
		want := pb(payloadTimestamp, 5, payloadMetrics, metric)
		if !bytes.Equal(w.Payload, want) || w.Topic != "spBv1.0/g/DCMD/n/pump" {
			t.Errorf("%s: %s %x, want %x", c.name, w.Topic, w.Payload, want)
		}
	}
}

func TestWriteRejects(t *testing.T) {
	for values, want := range map[string]string{
		`21`: "JSON object", `{}`: "JSON object", `{"Float":nan}`: "JSON object",
		`{"Speed":1}`: "does not declare", `{"Int8":1,"Int8":2}`: "twice", `{"Template/member":1}`: "templates",
		`{"Int8":128}`: "valid Int8", `{"Int8":1.5}`: "valid Int8", `{"Int8":true}`: "valid Int8",
		`{"UInt8":-1}`: "valid UInt8", `{"Float":1e39}`: "valid Float", `{"Double":null}`: "valid Double",
		`{"Boolean":2}`: "valid Boolean", `{"String":1}`: "valid String", `{"Bytes":"AA"}`: "cannot be written",
	} {
		_, err := bornPump().Write(pump, []byte(values), time.Time{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", values, err, want)
		}
	}
	s := bornPump()
	observe(s, "NDEATH/n", message(0), time.Time{})
	if _, err := s.Write(pump, []byte(`{"Int8":1}`), time.Time{}); err == nil || err.Error() != "g/n/pump is offline" {
		t.Errorf("after a death: %v", err)
	}
}

func TestWriteOmitsAnAliasThatMayBeStale(t *testing.T) {
	gap := bornPump()
	observe(gap, "NDATA/n", message(7), time.Time{})
	for _, s := range []*Session{gap, restore(t, bornPump())} {
		w, err := s.Write(pump, []byte(`{"Int8":3}`), time.UnixMilli(5))
		if err != nil || hex.EncodeToString(w.Payload) != "0805120c0a04496e7438180520015003" {
			t.Errorf("%+v, %v", w, err)
		}
	}
}

func TestWriteIsConfirmedByTheWrittenValues(t *testing.T) {
	s := bornPump()
	w, err := s.Write(pump, []byte(`{"Int8":3,"Int16":0}`), time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	data, other := pump, pump
	data.Type, other.Type, other.Device = deviceData, deviceData, "fan"
	if w.Confirmed(s, other, message(2, aliased(1, 3), aliased(2, 0))) ||
		w.Confirmed(s, data, message(3, aliased(1, 3), aliased(2, 9))) ||
		w.Confirmed(s, data, message(4, pb(metricAlias, 2, metricNull, 1))) ||
		!w.Confirmed(s, data, message(5, aliased(2, 0))) {
		t.Errorf("pending: %v", w.pending)
	}
	node := Topic{Group: "g", Node: "n", Type: nodeBirth}
	if w, err = s.Write(node, []byte(`{"Node Control/Rebirth":true}`), time.Time{}); err != nil ||
		w.Topic != "spBv1.0/g/NCMD/n" || !w.Confirmed(s, node, message(0, pb(metricName, "Node Control/Rebirth"))) {
		t.Errorf("rebirth: %+v, %v", w, err)
	}
}
