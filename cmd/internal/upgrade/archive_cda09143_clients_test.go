//go:build upgrade

package upgrade

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/core/porttest"
)

// archiveWebSink is where the connector "web" of cda09143.tar.gz sends its records.
const archiveWebSink = "127.0.0.1:29099"

// checkBridge lists the alerts before the bridge starts, because a bridge resolves old alerts by itself.
func (a archive) checkBridge() {
	t := a.t
	var alerts []alert
	a.sluice(&alerts, "alert", "list", "-b", archiveKafka)
	hot := alert{Alert: "d3b8042ed5", State: "firing", Rule: "hot", Zone: "north"}
	hot.Acknowledged.By, hot.Acknowledged.Note = "operator", "fan is coming"
	equal(t, "alerts", alerts, []alert{hot})
	type silence struct{ Alert, Rule, Zone string }
	var silences []silence
	a.sluice(&silences, "alert", "silence", "--list", "-b", archiveKafka)
	equal(t, "silences", silences, []silence{{"2cd69c95dd", "le*", "north"}})

	defer a.startBridge().kill()
	const path = "/api/v1/history?resolution=day&from=2026-12-25T00:00:00Z&to=2026-12-29T00:00:00Z&"
	day := time.Date(2026, time.December, 25, 0, 0, 0, 0, time.UTC)
	for query, want := range map[string]point{
		"zone=south&measure=temperature": {day.UnixMilli(), 9.55, 0, 20, 60},
		"zone=south&measure=humidity":    {day.UnixMilli(), 41, 40.5, 41.5, 60},
		"zone=south&measure=door":        {day.UnixMilli(), 0.25, 0, 1, 60},
		"zone=north&measure=temperature": {day.AddDate(0, 0, 3).UnixMilli(), 28.25, 20, 36, 4},
	} {
		a.checkPoints(path+query, []point{want})
	}
}

// checkConnectors runs the sinks that need no database. Each must add the 10 values that it has not written yet.
func (a archive) checkConnectors() {
	t := a.t
	equal(t, "dead letters", values(t, archiveKafka, "sluice.dead-letter"), []string{"not a reading", "not a reading"})
	equal(t, "copied rows", len(values(t, archiveKafka, "connect.rows", readCommitted)), 10)
	var source struct{ After string }
	if err := json.Unmarshal([]byte(latest(t, archiveKafka, "sluice.connect-state")["rows"]), &source); err != nil {
		t.Fatal(err)
	}
	equal(t, "position of the source", source.After, "10")

	posted := a.serveWebSink()
	a.write("sinks.yaml", regexp.MustCompile(`(?m)^.*postgres://.*\n`).ReplaceAllString(a.read("connect.yaml"), ""))
	defer a.launch("sluice connect runs", "sluice", "connect", "run", "sinks.yaml").stop()
	files := func(pattern string) func() string {
		return func() (text string) {
			names, _ := filepath.Glob(filepath.Join(a.dir, pattern))
			for _, name := range names {
				data, _ := os.ReadFile(name) // a failed read shows as missing values
				text += string(data)
			}
			return text
		}
	}
	for name, sink := range map[string]struct {
		text    func() string
		value   string
		written []string
	}{
		"files": {files("sinks/files/levels/*.csv"), `,tank/1,(\d+),`, series("%d", 40)},
		"lake":  {files("sinks/lake/levels/*/*.jsonl"), `"value":"?(\d+)`, series("%d", 40)},
		"web":   {posted, `"value":"?(\d+)`, series("%d", 40)[30:]},
	} {
		wait(t, "the sink "+name+" has each value once", func() error {
			var got []string
			for _, m := range regexp.MustCompile(sink.value).FindAllStringSubmatch(sink.text(), -1) {
				got = append(got, m[1])
			}
			if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(sink.written))) {
				return fmt.Errorf("it has %q in %.500s", got, sink.text())
			}
			return nil
		})
	}
}

// serveWebSink returns a function that returns all request bodies so far.
func (a archive) serveWebSink() func() string {
	var mu sync.Mutex
	var bodies strings.Builder
	l, err := net.Listen("tcp", archiveWebSink)
	if err != nil {
		a.t.Fatal(err)
	}
	server := &httptest.Server{Listener: l, Config: &http.Server{}}
	server.Config.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		_, _ = io.Copy(&bodies, r.Body) // a failed read shows as missing values
	})
	server.Start()
	a.t.Cleanup(server.Close)
	return func() string {
		mu.Lock()
		defer mu.Unlock()
		return bodies.String()
	}
}

// emptyNode starts a new cluster, and returns its node and the address of its schema registry.
func (a archive) emptyNode() (n *node, registry string) {
	n = newNode(a.t, 1)
	registry = porttest.Address(a.t)
	a.write("empty.yaml", "schemaRegistry: {listen: '"+registry+"'}\ntiering: {location: '"+a.t.TempDir()+"'}")
	n.process = a.launch("sluice core 1 serves", "sluice", append(n.args(), "-c", "empty.yaml")...)
	return n, registry
}

func (a archive) checkCoreBackups() {
	for _, format := range []string{"format-2", "format-3"} {
		backup := filepath.Join(a.dir, "backups", format)
		n, registry := a.emptyNode()
		run(a.t, current(a.t).program("sluice"), "backup", "check", backup)
		run(a.t, current(a.t).program("sluice"), "restore", backup, "-b", n.kafka)
		a.checkRecordsAndGroups(n.kafka)
		if format == "format-3" {
			a.checkSchemas("admin:admin-password@" + registry)
			a.checkTypedTopics(n.kafka, 186) // the last message came after the backup
		}
		n.stop()
	}
}

// checkGatewayBackup forwards to an empty cluster, so that every record there comes from the backup.
func (a archive) checkGatewayBackup() {
	n, _ := a.emptyNode()
	data := filepath.Join(a.dir, "restored")
	run(a.t, current(a.t).program("sluice-edge"), "restore", filepath.Join(a.dir, "backups", "gateway"),
		"--data", data, "--without-core")
	a.launch("sluice-edge serves", "sluice-edge", "-c", "unsent.yaml", "--data", data, "--core", n.kafka)
	a.checkUnsent(n.kafka, "restored", series("b%d", 300)[100:])
}
