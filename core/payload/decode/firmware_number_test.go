package decode

import "testing"

func TestVersionThatIsANumberKeepsItsDigits(t *testing.T) {
	for message, want := range map[string]string{
		`{"t":3,"fw":1.10}`:                 "1.10",
		`{"fw_age":7, "fw" : 2.0}`:          "2.0",
		`{"modem":{"fw":1.5},"fw":1.20}`:    "1.20",
		`{"firmware":{"version":3.10}}`:     "3.10",
		`{"firmware":{"name":"a"},"fw":12}`: "12",
		`{"fw":"1.10"}`:                     "1.10",
	} {
		if got := describeObject(parseJSON([]byte(message)), []byte(message)).Version; got != want {
			t.Errorf("%s: got %q, want %q", message, got, want)
		}
	}
}
