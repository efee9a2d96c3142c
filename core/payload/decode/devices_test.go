package decode

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// TestDevices decodes messages in the forms of real devices. The samples in testdata/devices are written for this
// project and are model-labelled. Not every one was checked against the vendor's documentation, and none was captured
// from hardware. The files have two commands:
//
//	message family=(NAME) [hex] [mapped]   the first line is the topic, and the rest is the payload
//	mappings                               the mappings file for the following messages that are marked as mapped
//
// The -rewrite flag updates the expected results.
func TestDevices(t *testing.T) {
	datadriven.Walk(t, "testdata/devices", func(t *testing.T, path string) {
		var mapped *Decoder
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "mappings" {
				mapped = decoderOf(t, d.Input)
				return ""
			}
			if d.Cmd != "message" || !d.HasArg("family") {
				d.Fatalf(t, "expected mappings, or message family=(NAME)")
			}
			topic, value, _ := strings.Cut(d.Input, "\n")
			if d.HasArg("hex") {
				value = fromHex(t, value)
			}
			decoder := Default()
			if d.HasArg("mapped") {
				decoder = mapped
			}
			return strings.Join(describe(decoder, message(topic, value)), "\n")
		})
	})
}

func decoderOf(t *testing.T, mappings string) *Decoder {
	t.Helper()
	d, err := compileText(mappings, nil)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func fromHex(t *testing.T, text string) string {
	t.Helper()
	b, err := hex.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestOnlyUnknownShapesAreGuessed(t *testing.T) {
	mapped := decoderOf(t, "mappings: [{name: m, match: {filter: mapped}}]")
	for _, d := range []*Decoder{mapped, mapped.WithText([]string{"mode"})} {
		for _, c := range []struct {
			topic, payload string
			guessed        bool
		}{
			{"plant/7", `{"a":{"b":1}}`, true},
			{"mapped", `{"a":{"b":1}}`, false},
			{"tele/plug/SENSOR", `{"ENERGY":{"Power":1}}`, false},
			{"plant/7/level", `{"value":1,"unit":"m"}`, false},
			{"plant/7/level", `1`, false},
			{"plant/7", `[{"n":"level","v":1}]`, false},
			{cityKey, `{"value":1,"rssi":-70}`, false},
		} {
			var r Result
			d.Decode(message(c.topic, c.payload), &r)
			if r.Guessed != c.guessed || len(r.Readings) == 0 {
				t.Errorf("%s %s: %d readings, guessed: %t", c.topic, c.payload, len(r.Readings), r.Guessed)
			}
		}
	}
}
