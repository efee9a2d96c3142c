package bridge

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"sluice/bridge/stream"
)

func TestReloadRules(t *testing.T) {
	dir := t.TempDir()
	config, file := filepath.Join(dir, "bridge.yaml"), filepath.Join(dir, "alerts.yaml")
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	rules := func(name string) string { return "rules: [{name: " + name + ", topic: mqtt, above: 1}]" }
	const target = "\nnotify: [{name: desk, webhook: {url: 'http://127.0.0.1/a'}}]"
	write(config, "alerts: {"+rules("inline")+"}")
	write(file, rules("a")+target)
	synctest.Test(t, func(t *testing.T) {
		applied := make(chan []stream.Rule, 1)
		r := newReloader(config, file, func(rules []stream.Rule) { applied <- rules }, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = r.Run(ctx) }() // it returns no error
		for _, step := range []struct {
			name, path, text string
			hangup           bool
			rules, alarm     string
			restart          bool
		}{
			{name: "an edit", path: file, text: "# moved\n" + rules("b") + target, rules: "inline b"},
			{name: "invalid YAML", path: file, text: "rules: [", alarm: "alerts.yaml: line 1"},
			{name: "a rule that cannot match", path: file, text: "rules: [{name: c, topic: a/#, above: 1}]",
				alarm: "can never match"},
			{name: "a name in both files", path: file, text: rules("inline"), alarm: "duplicate name"},
			{name: "a removed target", path: file, text: rules("d"), rules: "inline d", restart: true},
			{name: "SIGHUP", path: file, text: rules("e") + target, hangup: true, rules: "inline e"},
			{name: "the configuration file", path: config, text: "alerts: {" + rules("f") + "}", rules: "f e"},
		} {
			if write(step.path, step.text); step.hangup {
				r.hangups <- syscall.SIGHUP
			} else {
				time.Sleep(3 * reloadPoll)
			}
			synctest.Wait()
			var names []string
			if len(applied) > 0 {
				for _, rule := range <-applied {
					names = append(names, rule.Name)
				}
			}
			status := r.Status().(reloadStatus)
			alarms := strings.Join(status.Alarms, "")
			if strings.Join(names, " ") != step.rules || status.RestartRequired != step.restart ||
				(alarms == "") != (step.alarm == "") || !strings.Contains(alarms, step.alarm) {
				t.Errorf("%s: applied %q, status %+v", step.name, names, status)
			}
		}
	})
}
