package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"sluice/cmd/internal/bridge"
	"sluice/cmd/internal/conf"
)

func TestNotifyTest(t *testing.T) {
	came := make(chan string, 10)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		if came <- string(text); r.URL.Path == "/gone" {
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer service.Close()
	file := writeFile(t, "alerts.yaml", fmt.Sprintf(`notify:
  - {name: operations, language: fr, webhook: {url: %[1]s, body: '{"value": {value}, "rule": "{rule}"}'}}
  - {name: chat, webhook: {url: %[1]s/gone}}
`, service.URL))
	if got := ok(t, "", "alert", "notify-test", file, "operations"); got != "operations: sent\n" {
		t.Errorf("printed %q", got)
	}
	if got := <-came; got != `{"value": 31.5, "rule": "sluice.test"}` {
		t.Errorf("the service got %s", got)
	}
	r := sluice(t, "", "alert", "notify-test", file)
	if want := "operations: sent\nchat: failed: the service returned HTTP 404: \"\"\n"; r.code != 1 || r.out != want {
		t.Errorf("%+v", r)
	}
	if r := sluice(t, "", "alert", "notify-test", file, "sms"); r.code != 2 ||
		!strings.Contains(r.err, `has no notification target named "sms": choose from operations, chat`) {
		t.Errorf("%+v", r)
	}
}

func TestTargetsOfTheManual(t *testing.T) {
	pages := documents(t)
	for _, page := range []string{"docs/data/notifications.md", "docs/data/builtin-alerts.md"} {
		for _, block := range strings.Split(pages[page], "```yaml\n")[1:] {
			text, _, _ := strings.Cut(block, "```")
			if err := conf.Parse(page, []byte(text), &bridge.AlertRules{}); err != nil {
				t.Error(err)
			}
		}
	}
}
