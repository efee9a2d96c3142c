//go:build upgrade

package upgrade

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/twmb/franz-go/pkg/kadm"
)

// joinedEdge is the HTTP address of both gateways of 544e558c.tar.gz that have joined.
const joinedEdge = "127.0.0.1:29082"

func (a archive) check544e558c() {
	a.checkRegistry(archiveKafka)
	a.checkHotAlert(archiveKafka)
	bridge := a.startBridge()
	a.checkTables()
	a.checkDocuments(false)
	bridge.stop()
	bridge = a.startBridge() // on the history as this release has saved it
	a.checkTables()
	a.checkFirmware()
	bridge.stop()
	a.checkTiered()
	a.checkPackedGateway()
	a.checkJoined()
	a.checkIcebergSinks()
	a.gateway.stop()
	a.core.stop()

	fresh := unpack(a.t, a.file) // this release has not written to its tier, and its gateways never reach their core
	fresh.launch("sluice-edge serves", "sluice-edge", "-c", "edge.yaml")
	fresh.checkShadows()
	fresh.checkPackedBackup()
	fresh.checkTieredRestore()
	fresh.checkSiteBackup()
}

// eventually waits until read returns what is wanted.
func eventually[T comparable](a archive, what string, read func() []T, want []T) {
	a.t.Helper()
	wait(a.t, what, func() error {
		if got := read(); !slices.Equal(got, want) {
			return fmt.Errorf("got %+v, want %+v", got, want)
		}
		return nil
	})
}

// checkCold compares the committed records of both partitions of the tiered topic, and the times in the first.
func (a archive) checkCold(kafka string, first int, second ...string) {
	var got [2][]string
	for _, r := range readAll(a.t, kafka, "cold", readCommitted) {
		if r.Partition == 0 {
			minutes := time.Duration(len(got[0])/10) * time.Minute
			equal(a.t, "minute of "+string(r.Value), r.Timestamp.UTC().Truncate(time.Minute), tenOClock.Add(minutes))
		}
		got[r.Partition] = append(got[r.Partition], string(r.Value))
	}
	want := [2][]string{series("t%d", first), slices.Concat(series("c%d", 20), series("d%d", 10), second)}
	equal(a.t, "cold", got, want)
}

func (a archive) checkTiered() {
	a.checkCold(archiveKafka, 700, "e1")
	all := slices.Concat(series("t%d", 700), series("c%d", 20), series("a%d", 10), series("d%d", 10), []string{"e1"})
	same(a.t, "cold with aborted records", values(a.t, archiveKafka, "cold"), all)
	c, ctx := a.client(archiveKafka)
	offsets, err := kadm.NewClient(c).ListOffsetsAfterMilli(ctx, tenOClock.Add(30*time.Minute).UnixMilli(), "cold")
	if o, _ := offsets.Lookup("cold", 0); err != nil || o.Offset != 300 {
		a.t.Errorf("the offset of cold at 10:30 is %+v, %v; want 300", o, err)
	}
}

func (a archive) checkTieredRestore() {
	n, _ := a.emptyNode()
	defer n.stop()
	run(a.t, current(a.t).program("sluice"), "restore", "--tiered", filepath.Join(a.dir, "tier"), "-b", n.kafka)
	a.checkCold(n.kafka, 690)
}

func (a archive) checkPackedGateway() {
	defer a.launch("sluice-edge serves", "sluice-edge", "-c", "unsent.yaml").stop()
	a.checkPacked(archiveKafka, series("b%d", 300))
	copies := func() []string { return values(a.t, archiveKafka, "copies") }
	eventually(a, "the MQTT target's queue is published", copies, series("alarm %d", 20))
}

// checkPackedBackup forwards to an empty cluster, so that every record there comes from the backup. One partition keeps
// the messages in order.
func (a archive) checkPackedBackup() {
	n, _ := a.emptyNode()
	defer n.stop()
	run(a.t, current(a.t).program("sluice"), "topic", "create", "backlog", "--partitions", "1", "-b", n.kafka)
	data := filepath.Join(a.dir, "restored")
	run(a.t, current(a.t).program("sluice-edge"), "restore", filepath.Join(a.dir, "backups", "gateway"),
		"--data", data, "--without-core")
	a.receive(archiveMQTT, "copies", "copy/#", 0)
	defer a.launch("sluice-edge serves", "sluice-edge", "-c", "unsent.yaml", "--data", data, "--core", n.kafka).stop()
	a.checkPacked(n.kafka, series("b%d", 300)[100:])
	equal(a.t, "the MQTT target's queue", a.receive(archiveMQTT, "copies", "", 20), series("alarm %d", 20))
}

// checkPacked checks the running gateway of unsent.yaml, or its restored backup.
func (a archive) checkPacked(kafka string, counts []string) {
	t := a.t
	a.awaitForwarded(unsentEdge)
	equal(t, "backlog", values(t, kafka, "backlog"), append(counts, `{"é":1}`, strings.Repeat("\xff", 3000)))
	typed := readAll(t, kafka, "backlog")[len(counts)]
	headers := map[string]string{}
	for _, h := range typed.Headers {
		headers[h.Key] = string(h.Value)
	}
	equal(t, "headers", headers, map[string]string{
		"mqtt.client": "sender", "mqtt.topic": "typed/1", "mqtt.qos": "1", "content-type": "application/json",
		"site": "north", "gateway.name": "unsent", "gateway.time": "1798565111304",
	})
	equal(t, "alarms", values(t, kafka, "alarms"), series("alarm %d", 20))
	const reading = `{"time":"2026-12-28T08:00:00.000Z","device":"decoded/1","measure":%s,"label_mode":"eco"}`
	equal(t, "decoded readings", values(t, kafka, "backlog.decoded"), []string{
		fmt.Sprintf(reading, `"a","type":"integer","value":1`),
		fmt.Sprintf(reading, `"b","type":"number","value":2.5`),
		fmt.Sprintf(reading, `"mode","type":"text","value":null,"text":"eco"`),
	})
}

func (a archive) checkEnrolment(kafka string) {
	type certificate struct{ Name, State string }
	var certificates []certificate
	a.sluice(&certificates, "gateways", "certificates", "-b", kafka)
	equal(a.t, "certificates", certificates, []certificate{{"site-1", "valid"}, {"site-2", "revoked"}})
	type token struct {
		Names      string
		Uses, Used int
		Revoked    bool
	}
	var tokens []token
	a.sluice(&tokens, "gateways", "tokens", "-b", kafka)
	equal(a.t, "join tokens", tokens, []token{{"site-*", 5, 2, false}, {"spare", 1, 0, true}})
}

// checkJoined lists the certificates first, because the unpacked site-1 is on another host and asks for approval.
func (a archive) checkJoined() {
	t := a.t
	a.checkEnrolment(archiveKafka)
	valid := a.launch("sluice-edge serves", "sluice-edge", "-c", "joined.yaml")
	a.awaitForwarded(joinedEdge)
	valid.stop()
	equal(t, "joined", values(t, archiveKafka, "joined"), append(series("revoked %d", 10), series("joined %d", 20)...))

	revoked := a.launch("sluice-edge serves", "sluice-edge", "-c", "revoked.yaml")
	wait(t, "site-2 is rejected", func() error {
		body, err := get(joinedEdge, "/status")
		if err == nil && !strings.Contains(string(body), "the cluster rejects this gateway's certificate") {
			err = fmt.Errorf("its status is %s", body)
		}
		return err
	})
	revoked.stop()

	join := func(token, name string) (string, error) {
		return command(current(t).program("sluice-edge"), "join", archiveLogin, "--name", name,
			"--token-file", filepath.Join(a.dir, token), "-c", filepath.Join(t.TempDir(), "edge.yaml"))
	}
	if _, err := join("join.token", "site-3"); err != nil {
		t.Error(err)
	}
	if out, err := join("revoked.token", "spare"); err == nil || !strings.Contains(out, "revoked") {
		t.Errorf("joining with the revoked token: %q, %v", out, err)
	}
}

// checkShadows relies on the delta that a device receives when it subscribes.
func (a archive) checkShadows() {
	for lamp, want := range map[string]map[string]any{
		"lamp-2": {"brightness": 80.0, "colour": "warm"}, "lamp-3": {"brightness": 60.0},
	} {
		var delta struct{ State map[string]any }
		a.decode(a.receive(archiveMQTT, lamp, "$aws/things/"+lamp+"/shadow/update/delta", 1)[0], &delta)
		equal(a.t, "delta of "+lamp, delta.State, want)
	}
}

func (a archive) decode(text string, into any) {
	a.t.Helper()
	if err := json.Unmarshal([]byte(text), into); err != nil {
		a.t.Fatalf("%v in %s", err, text)
	}
}

// checkFirmware resumes the rollout. The gateway offers the file only if its signature is valid.
func (a archive) checkFirmware() {
	t := a.t
	resp, err := web.Post("http://"+ana+"/api/v1/rollouts/control", "application/json",
		strings.NewReader(`{"id":"lamps","action":"resume"}`))
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	equal(t, "resuming the rollout", resp.Status, "200 OK")
	var offer struct{ Install struct{ Version, URL string } }
	a.decode(a.receive(archiveMQTT, "lamp-4", "$sluice/commands/+", 1)[0], &offer)
	equal(t, "offered version", offer.Install.Version, "2.0.0")
	link, err := url.Parse(offer.Install.URL)
	if err != nil {
		t.Fatal(err)
	}
	file, err := get(link.Host, link.RequestURI())
	if err != nil || string(file) != strings.Join(series("%d\n", 60000), "") {
		t.Errorf("the firmware has %d bytes, which are not those of the artifact: %v", len(file), err)
	}
}

// checkIcebergSinks compares the different rows of all files, and the number of rows in the table. The directory may
// also have files that a merge has replaced.
func (a archive) checkIcebergSinks() {
	defer a.launch("sluice connect runs", "sluice", "connect", "run", "connect.yaml").stop()
	var levels, orders []sinkRow
	for i := range 40 {
		levels = append(levels, sinkRow{Value: float64(i + 1)})
	}
	for i, price := range slices.Concat(make([]float64, 5), slices.Repeat([]float64{2.5}, 5),
		slices.Repeat([]float64{4.5}, 5)) {
		orders = append(orders, sinkRow{Item: fmt.Sprint("item ", i+1), Price: price})
	}
	for table, want := range map[string][]sinkRow{"sinks/lake/levels": levels, "sinks/shop/orders": orders} {
		total := func() []string { return []string{a.tableRows(table)} }
		eventually(a, "the rows of "+table, total, []string{strconv.Itoa(len(want))})
		equal(a.t, table, a.sinkRows(table), setOf(want))
	}
}

// sinkRow has the columns of both sinks.
type sinkRow struct {
	Value float64 `parquet:"value,optional"`
	Item  string  `parquet:"item,optional"`
	Price float64 `parquet:"price,optional"`
}

func setOf(rows []sinkRow) map[sinkRow]bool {
	set := map[sinkRow]bool{}
	for _, row := range rows {
		set[row] = true
	}
	return set
}

func (a archive) sinkRows(table string) map[sinkRow]bool {
	files, err := filepath.Glob(filepath.Join(a.dir, table, "data", "*.parquet"))
	if err != nil {
		a.t.Fatal(err)
	}
	var all []sinkRow
	for _, file := range files {
		rows, err := parquet.ReadFile[sinkRow](file)
		if err != nil {
			a.t.Fatal(err)
		}
		all = append(all, rows...)
	}
	return setOf(all)
}

// tableRows returns the number of rows in a table's current snapshot, or why other programs cannot open it.
func (a archive) tableRows(table string) string {
	version := strings.TrimSpace(a.read(table + "/metadata/version-hint.text"))
	var metadata struct {
		Current   int64 `json:"current-snapshot-id"`
		Snapshots []struct {
			ID      int64  `json:"snapshot-id"`
			List    string `json:"manifest-list"`
			Summary map[string]string
		}
	}
	a.decode(a.read(table+"/metadata/v"+version+".metadata.json"), &metadata)
	for _, s := range metadata.Snapshots {
		if s.ID != metadata.Current {
			continue
		}
		if _, err := os.Stat(s.List); err != nil {
			return err.Error()
		}
		return s.Summary["total-records"]
	}
	return "no current snapshot"
}

// checkSiteBackup restores the cluster and the history, and runs a bridge that has nothing else.
func (a archive) checkSiteBackup() {
	t := a.t
	n, _ := a.emptyNode()
	backup, data := filepath.Join(a.dir, "backups", "cluster"), t.TempDir()
	run(t, current(t).program("sluice"), "backup", "check", backup)
	run(t, current(t).program("sluice"), "restore", backup, "-b", n.kafka, "--history", filepath.Join(data, "history"))
	a.checkCold(n.kafka, 700, "e1")
	equal(t, "restored backlog", values(t, n.kafka, "backlog"), series("b%d", 100))
	a.checkEnrolment(n.kafka)
	a.checkRegistry(n.kafka)
	a.checkHotAlert(n.kafka)
	a.startBridge("--core", n.kafka, "--data", data)
	a.checkTables()
	a.checkDocuments(true)
}
