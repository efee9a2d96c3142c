package conf

import (
	"strings"
	"testing"
)

type anything map[string]any

func (*anything) Validate() error { return nil }

func TestPrintRedactsSecretsInsideValues(t *testing.T) {
	for _, c := range []struct{ section, name, value, want string }{
		{"postgres", "url", "host=h password=S&S port=1", "host=h password=<redacted> port=1"},
		{"postgres", "url", `password = 'S \' S' sslpassword=S\ S`, "password = <redacted> sslpassword=<redacted>"},
		{"postgres", "url", "host=h password=S://S", "host=h password=<redacted>"},
		{"postgres", "url", "host=h sslkey=/k passfile=/p", "host=h sslkey=/k passfile=/p"},
		{"from", "url", "postgres://h/d?password=S&sslkey=/k", "postgres://h/d?password=<redacted>&sslkey=/k"},
		{"from", "url", "postgres://u@x:S@S@h/d", "postgres://u@x:<redacted>@h/d"},
		{"http", "url", "http://h/?token=S&a=1&api_key=S", "http://h/?token=<redacted>&a=1&api_key=<redacted>"},
		{"tokens", "keys", "https://h/keys?sig=S", "https://h/keys?sig=<redacted>"},
		{"slack", "url", "https://h/services/S", "https://h/<redacted>"},
		{"slack", "url", "{secret}", "{secret}"},
		{"teams", "url", "https://h/S?sig=S", "https://h/<redacted>"},
		{"webhook", "url", "https://u:S@h/S", "https://u:<redacted>@h/<redacted>"},
		{"webhook", "url", "https://h/x?token={secret}&sig=S", "https://h/x?token={secret}&sig=<redacted>"},
		{"webhook", "body", "token=S&key={key}", "token=<redacted>&key={key}"},
		{"webhook", "body", `{"routing_key": "S", "a": {"apiKey":"S\"S"}, "dedup_key": "x-{alert}", "text": "t"}`,
			`{"routing_key": "<redacted>", "a": {"apiKey":"<redacted>"}, "dedup_key": "x-{alert}", "text": "t"}`},
		{"webhook", "body", `{"token": "{secret}", "key": "S"}`, `{"token": "{secret}", "key": "<redacted>"}`},
		{"slack", "url", "h/services/S", "<redacted>"},
		{"http", "url", "https://u:S@h/ingest/S?a=1&key=S", "https://u:<redacted>@h/<redacted>?a=1&key=<redacted>"},
		{"headers", "X-Auth-Key", "S", "<redacted>"},
		{"headers", "Authorization", "Bearer {secret}", "Bearer {secret}"},
		{"tls", "key", "key=1.pem", "key=1.pem"},
	} {
		n, err := Node(anything{c.section: anything{c.name: c.value}})
		if err != nil {
			t.Fatal(err)
		}
		if got := n.Content[1].Content[1].Value; got != c.want {
			t.Errorf("%s.%s: got %q, want %q", c.section, c.name, got, c.want)
		}
	}
}

func TestRedactedURLIsRejected(t *testing.T) {
	for _, url := range []string{
		"https://h/<redacted>", "https://h/?token=<redacted>", "password = <redacted>", `{"key": "<redacted>"}`,
	} {
		err := Parse("f", []byte("a: {url: '"+url+"'}"), &anything{})
		if err == nil || !strings.Contains(err.Error(), "a.url: was redacted") {
			t.Errorf("%s: %v", url, err)
		}
	}
}
