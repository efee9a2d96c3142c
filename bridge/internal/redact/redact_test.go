package redact

import "testing"

func TestURL(t *testing.T) {
	for text, want := range map[string]string{
		"htps://hooks.example.org/services/KEY": "htps://hooks.example.org/<redacted>",
		"https://{zone}.example.org?key=KEY":    "https://{zone}.example.org/<redacted>",
		"mqtt://user:KE/Y@broker":               "mqtt://<redacted>",
		"mqtt://broker:1883":                    "mqtt://broker:1883",
		"hooks.example.org/services/KEY":        "<redacted>",
		"https:/hooks.example.org/KEY":          "<redacted>",
	} {
		if got := URL(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestResponse(t *testing.T) {
	const address, body = "https://h1.example.org/ingest/plainkey?sig=a%2Fb%2Fc9", `{"routing_key": "R0UT1NG", "v": 2}`
	headers := map[string]string{"Authorization": "GenieKey 5f3a-77c1", "Content-Type": "application/json"}
	for response, want := range map[string]string{
		"Cannot POST /ingest/plainkey":               "Cannot POST /<redacted>",
		`{"error":"routing_key R0UT1NG is invalid"}`: `{"error":"routing_key <redacted> is invalid"}`,
		"bad signature a/b/c9":                       "bad signature <redacted>",
		"unknown key 5f3a-77c1":                      "unknown key <redacted>",
		"h1.example.org needs application/json, v 2": "h1.example.org needs application/json, v 2",
	} {
		if got := Response([]byte(response), address, headers, body); string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
