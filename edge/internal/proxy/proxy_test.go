package proxy

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

const signature = "\r\n\r\n\x00\r\nQUIT\n"

var headers = map[string]string{
	"PROXY TCP4 192.0.2.7 192.0.2.1 4000 1883\r\n":     "192.0.2.7:4000",
	"PROXY TCP6 2001:db8::7 2001:db8::1 4000 1883\r\n": "[2001:db8::7]:4000",
	"PROXY TCP4 127.0.0.1 192.0.2.1 4000 1883\r\n":     "<nil>",
	"PROXY UNKNOWN\r\n":                                "<nil>",
	signature + "\x20\x00\x00\x00":                     "<nil>", // LOCAL

	signature + "\x21\x11\x00\x0c\xc0\x00\x02\x07\xc0\x00\x02\x01\x0f\xa0\x07\x5b":              "192.0.2.7:4000",
	signature + "\x21\x11\x00\x10\xc0\x00\x02\x07\xc0\x00\x02\x01\x0f\xa0\x07\x5b\x04\x00\x01x": "192.0.2.7:4000",
	signature + "\x20\x11\x00\x0c\xc0\x00\x02\x07\xc0\x00\x02\x01\x0f\xa0\x07\x5b":              "<nil>",

	"PROXY TCP4 192.0.2.700 192.0.2.1 4000 1883\r\n": "error",
	"PROXY " + strings.Repeat("x", 200):              "error",
	signature + "\x21\x11\xff\xff":                   "error",
	"POST / HTTP/1.1\r\n":                            "error",
}

func TestHeaderIsReadAndNothingMore(t *testing.T) {
	for header, want := range headers {
		r := strings.NewReader(header + "payload")
		client, _, err := readHeader(iotest.HalfReader(r))
		if (err != nil) != (want == "error") {
			t.Errorf("%q: error %v, want %s", header, err, want)
		}
		if rest, _ := io.ReadAll(r); err == nil && (fmt.Sprint(client) != want || string(rest) != "payload") {
			t.Errorf("%q: client %v, then %q; want %s", header, client, rest, want)
		}
	}
}

func FuzzHeader(f *testing.F) {
	for header := range headers {
		f.Add(header)
	}
	f.Fuzz(func(t *testing.T, data string) {
		r := strings.NewReader(data)
		_, read, _ := readHeader(r)
		if rest, _ := io.ReadAll(r); string(read)+string(rest) != data {
			t.Errorf("read %q, and left %q", read, rest)
		}
	})
}

func TestValidate(t *testing.T) {
	for from, valid := range map[string]bool{
		"10.0.0.5": true, "10.0.0.0/24": true, "fd00::/8": true, "0.0.0.0/0": false, "balancer": false, "10.0.0.5:80": false,
	} {
		if err := (Config{From: []string{from}}).Validate(); (err == nil) != valid {
			t.Errorf("%s: error %v", from, err)
		}
	}
}
