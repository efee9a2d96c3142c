package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/internal/testkit"
)

// meters is a bridge whose history has flat/7 and flat/8. Each uses 1 kWh an hour for two days, from begin on.
type meters struct {
	*testing.T
	core, url, dir string
	begin          time.Time
	stop           func()
}

func startMeters(t *testing.T) *meters {
	m := &meters{T: t, core: startCore(t, t.TempDir()).address("kafka"), dir: t.TempDir()}
	m.begin = time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -20)
	ok(t, "", "topic", "create", "mqtt", "--partitions", "1")
	m.startBridge()
	for _, flat := range []string{"flat/7", "flat/8"} {
		var lines strings.Builder
		for hour := range int64(48) {
			fmt.Fprintf(&lines, `{"value": %d, "unit": "kWh", "time": %d}`+"\n", 100+hour, m.begin.Unix()+3600*hour)
		}
		ok(t, lines.String(), "produce", "mqtt", "--key", flat+"/energy")
	}
	awaitBody(t, m.url+"/api/v1/export?select=flat/8&from=0", ",147,")
	awaitBody(t, m.url+"/status", `"unwritten": 0`)
	return m
}

func (m *meters) startBridge() {
	bridge := start(m.T, "bridge", "--core", m.core, "--page", "127.0.0.1:0", "--data", m.dir)
	m.url, m.stop = "http://"+bridge.address("page"), bridge.stop
}

func (m *meters) history(args ...string) result {
	return sluice(m.T, "", append(append([]string{"history"}, args...), "--bridge", m.url)...)
}

// expectOnlyFlat8 checks every way of reading.
func (m *meters) expectOnlyFlat8() {
	m.Helper()
	at := fmt.Sprint(m.begin.Unix() + 24*3600)
	for _, path := range []string{
		"export?from=0", "export?from=0&resolution=hour", "export?from=0&resolution=day", "inventory/devices",
		"query?query=energy&time=" + at,
	} {
		if body := awaitBody(m.T, m.url+"/api/v1/"+path, "flat/8"); strings.Contains(body, "flat/7") {
			m.Errorf("%s has the erased device: %s", path, body)
		}
	}
}

func TestHouseholdIsErasedAfterItsRecordsHaveExpired(t *testing.T) {
	m := startMeters(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(m.core))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	_, err = kadm.NewClient(client).DeleteRecords(t.Context(), kadm.Offsets{"mqtt": {0: {Topic: "mqtt", At: 96}}})
	if err != nil {
		t.Fatal(err)
	}
	m.stop() // which saves all files
	m.startBridge()
	ok(t, "", "device", "delete", "flat/7")
	if r := m.history("erase", "flat/7", "--reason", "request 114"); r.code != 1 || !has("nothing was erased")(r.err) {
		t.Fatalf("without a confirmation: %+v", r)
	}
	r := m.history("erase", "flat/7", "--reason", "request 114", "--yes")
	if r.code != 0 || !has("complete since", "topic sluice.inventory", "backups")(r.out) || has("topic mqtt")(r.out) {
		t.Fatalf("the erasure gives %+v", r)
	}
	m.expectOnlyFlat8()
	testkit.Until(t, "a dashboard file without the name", func() bool {
		cache, err := os.ReadFile(filepath.Join(m.dir, "dashboard.bin"))
		return err == nil && !bytes.Contains(cache, []byte("flat/7"))
	})
	trail := awaitBody(t, m.url+"/api/v1/audit", "request 114")
	if has("flat/7")(trail) {
		t.Errorf("the audit trail is %s", trail)
	}
	m.stop()
	m.startBridge()
	m.expectOnlyFlat8()
}

// Without the documents and the registry, the cluster is as after the restore of a backup from before the erasure.
func TestErasureOutlastsTheLossOfEitherCopy(t *testing.T) {
	m := startMeters(t)
	ok(t, "", "topic", "alter", "mqtt", "--config", "retention.ms=-1")
	r := m.history("erase", "--select", "flat/7", "--reason", "request 114", "--yes")
	if r.code != 1 || !has("complete since")(r.out) || !has("topic mqtt keeps a copy", "DeleteRecords")(r.err) {
		t.Fatalf("the erasure gives %+v", r)
	}
	m.stop()
	ok(t, "", "topic", "delete", "sluice.documents", "sluice.inventory")
	m.startBridge()
	ok(t, "", "history", "rebuild", "--data", m.dir)
	awaitBody(t, m.url+"/api/v1/history/erasures", `"state":"complete"`)
	ok(t, "", "consume", "sluice.documents", "--from", "earliest", "--count", "1")
	m.stop()

	m.dir = t.TempDir()
	m.startBridge()
	awaitBody(t, m.url+"/api/v1/export?select=flat/8&from=0", ",147,")
	awaitBody(t, m.url+"/api/v1/history/erasures", `"state":"complete"`)
	m.expectOnlyFlat8()
}

func TestErasureOfAPlaceFollowsAMove(t *testing.T) {
	m := startMeters(t)
	year, month, day := m.begin.Add(36 * time.Hour).Local().Date()
	moved := time.Date(year, month, day, 0, 0, 0, 0, time.Local)
	ok(t, "", "device", "edit", "flat/7", "place=old")
	ok(t, "", "device", "move", "flat/7", "new", "--at", moved.Format(time.RFC3339))
	awaitBody(t, m.url+"/api/v1/inventory/devices?select=place=new", "flat/7")
	r := m.history("erase", "--select", "place=old", "--reason", "request 114", "--yes")
	if r.code != 0 || !has("flat/7", "only before ")(r.out) {
		t.Fatalf("the erasure gives %+v", r)
	}
	left := m.history("export", "--select", "flat/7", "--from", "0").out
	if has(",100,")(left) || has(",112,")(left) || !has(",147,")(left) {
		t.Errorf("the export after the erasure is %s", left)
	}
}
