package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/history"
)

// awaitBody waits until a response contains all parts.
func awaitBody(t *testing.T, url string, parts ...string) string {
	t.Helper()
	for late := time.After(testTimeout); ; {
		_, body := httpGet(t, url)
		if has(parts...)(body) {
			return body
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-late:
			t.Fatalf("%s lacks %q: %s", url, parts, body)
		}
	}
}

// A running bridge rebuilds what its topics hold after an aborted transaction, deleted records and a recreated topic.
func TestReadingsRebuild(t *testing.T) { simulated(t, testReadingsRebuild) }

func testReadingsRebuild(t *testing.T) {
	core, dir := startCore(t, t.TempDir()), t.TempDir()
	mappings := filepath.Join(dir, "mappings.yaml")
	client, err := kgo.NewClient(kgo.SeedBrokers(core.address("kafka")), testDialer(), kgo.TransactionalID("rebuild"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(err)
	defer client.Close()
	check(os.WriteFile(mappings, nil, 0o600))
	hour := time.Now().Truncate(time.Hour)
	send := func(end kgo.TransactionEndTry, at time.Time, value string) {
		check(client.BeginTransaction())
		r := &kgo.Record{Topic: "mqtt", Key: []byte("m/1/t"), Value: []byte(value), Timestamp: at}
		check(client.ProduceSync(t.Context(), r).FirstErr())
		check(client.EndTransaction(t.Context(), end))
	}
	ok(t, "", "topic", "create", "mqtt")
	bridge := start(t, "bridge", "--core", core.address("kafka"), "--page", "127.0.0.1:0",
		"--data", dir, "--mappings", mappings)
	api := "http://" + bridge.address("page") + "/api/v1/"
	points := func(device string) string { return api + "history?measure=t&resolution=hour&device=" + device }
	point := func(at time.Time, v int) string {
		return fmt.Sprintf(`{"t":%d,"a":%d,"l":%[2]d,"h":%[2]d,"n":1}`, at.UnixMilli(), v)
	}
	old := hour.Add(-5 * time.Hour)
	send(kgo.TryCommit, old, "1")
	send(kgo.TryCommit, hour, "2")
	send(kgo.TryAbort, time.Now(), "666")
	awaitBody(t, points("m/1"), `"points":[`+point(old, 1)+","+point(hour, 2)+"]")

	_, err = kadm.NewClient(client).DeleteRecords(t.Context(), kadm.Offsets{"mqtt": {0: {Topic: "mqtt", At: 1}}})
	check(err)
	check(os.WriteFile(mappings, []byte(`mappings: [{match: {filter: "m/#"}, device: right}]`), 0o600))
	want := "Rebuilt the sensor history from " + old.Add(time.Hour).UTC().Format(time.RFC3339)
	if out := ok(t, "", "readings", "rebuild", "--data", dir); !has(want,
		"Records read: 1. Readings aggregated: 1.")(out) {
		t.Errorf("the report is %s", out)
	}
	for _, name := range []string{"m/1", "right"} { // the device continues under its new name
		awaitBody(t, points(name), `"points":[`+point(old, 1)+","+point(hour, 2)+"]")
	}
	awaitBody(t, api+"devices", `"device":"right","value":2,`, `"total":1,`)

	ok(t, "", "topic", "delete", "mqtt")
	ok(t, "", "topic", "create", "mqtt", "--if-not-exists")
	ok(t, "3\n", "produce", "mqtt", "--key", "m/1/t")
	awaitBody(t, api+"devices", `"device":"right","value":3,`)
	r := sluice(t, "", "readings", "rebuild", "--data", dir)
	if inSameHour := strings.Contains(r.err, "nothing to rebuild"); r.code != 0 && !inSameHour {
		t.Errorf("after the topic was recreated: %+v", r)
	}
	awaitBody(t, points("right"), fmt.Sprintf(`{"t":%d,`, hour.UnixMilli()), `"l":2,`)

	bridge.stop()
	r = sluice(t, "", "readings", "rebuild", "--data", dir)
	if r.code != 1 || !strings.Contains(r.err, history.ErrNotRunning.Error()) {
		t.Errorf("without a bridge: %+v", r)
	}
}
