package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/vfs"
	"sluice/edge/statefile"
)

// writeStates writes many values of five keys into a topic that is compacted until most of them are gone.
func writeStates(t *testing.T, core *process) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(core.address("kafka")), testDialer(),
		kgo.DefaultProduceTopic("states"), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	often := "100"
	if _, err := kadm.NewClient(client).AlterBrokerConfigs(context.Background(), []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "log.cleaner.backoff.ms", Value: &often}}); err != nil {
		t.Fatal(err)
	}
	ok(t, "", "topic", "create", "states", "-p", "1", "-c", "cleanup.policy=compact", "-c", "internal.segment.bytes=1024", "-c", "min.cleanable.dirty.ratio=0.01")
	for n := range 100 {
		if err := client.ProduceSync(context.Background(), &kgo.Record{Key: fmt.Append(nil, "key-", n%5), Value: fmt.Append(nil, "value-", n)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, func(out string) bool { return strings.Count(out, "\n") < 50 }, "consume", "states", "--from", "earliest", "-e")
}

// A cluster that is lost comes back from its backup, also where compaction has left gaps, and a group goes on with the record that it would have read next.
func TestBackupOfACluster(t *testing.T) { simulated(t, testBackupOfACluster) }

func testBackupOfACluster(t *testing.T) {
	place, old := t.TempDir(), startCore(t, t.TempDir())
	writeStates(t, old)
	ok(t, "", "group", "reset-offsets", "g", "-t", "states:0", "--to", "40")
	all := []string{"consume", "states", "--from", "earliest", "-e", "-f", `%k %s %T\n`}
	if text := ok(t, "", "backup", place); !strings.Contains(text, "1 topics with 1 partitions, 1 groups") {
		t.Errorf("backup printed %q", text)
	}
	if text := ok(t, "", "backup", "show", place); !strings.Contains(text, "states  0          0     100") {
		t.Errorf("show printed %q", text)
	}
	want := ok(t, "", all...)
	next := ok(t, "", "consume", "states", "-p", "0", "--from", "40", "-n", "1")
	old.stop()

	startCore(t, t.TempDir())
	ok(t, "", "restore", place)
	if got := ok(t, "", all...); lastOfEach(got) != lastOfEach(want) {
		t.Errorf("the restored topic has\n%s, not\n%s", got, want)
	}
	if got := ok(t, "", "consume", "states", "-g", "g", "-n", "1"); got != next {
		t.Errorf("the group goes on with %q, not %q", got, next)
	}
	if text := ok(t, "", "topic", "describe", "states"); !strings.Contains(text, "cleanup.policy=compact") || strings.Contains(text, "retention") {
		t.Errorf("the topic is %s", text)
	}
	if r := sluice(t, "", "restore", place); r.code != 1 ||
		!strings.Contains(r.err, "topics already have records: states") || !strings.Contains(r.err, "--skip-existing") {
		t.Errorf("a second restore ended with %d %q", r.code, r.err)
	}
	ok(t, "", "backup", place)
	ok(t, "", "backup", place, "--withdrawals-only")
	startCore(t, t.TempDir())
	if r := sluice(t, "", "backup", place); r.code != 1 || !strings.Contains(r.err, "backup of another cluster") {
		t.Errorf("a backup of an unrelated cluster into that place ended with %d %q", r.code, r.err)
	}
}

// lastOfEach keeps the last line of each key: compaction goes on in both topics.
func lastOfEach(text string) string {
	last := map[string]string{}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(line, " ")
		last[key] = value
	}
	return fmt.Sprint(last)
}

// A gateway is lost, and has sent a part of what its backup holds. The restored one sends the rest.
func TestBackupOfAGateway(t *testing.T) {
	core, data, place := startCore(t, t.TempDir()), filepath.Join(t.TempDir(), "old"), t.TempDir()
	keeping := func() *process {
		return start(t, "edge", "--data", data, "--mqtt", "127.0.0.1:0", "--websocket", "", "--http", "127.0.0.1:0", "--core", "")
	}
	sent := func(p *process) {
		waitUplink(t, p, func(u uplinkState) bool { return u.Backlog == 0 })
		p.stop()
	}
	sessions, err := statefile.OpenBinary(vfs.OS, filepath.Join(data, "sessions.state")) // as after an MQTT client
	if err == nil {
		err = vfs.OS.MkdirAll(data)
	}
	if err == nil {
		err = sessions.Commit(nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	sessions.Close()
	p := gatewayOn(t, data, core)
	publish(t, p, "first")
	sent(p)
	p = keeping()
	publish(t, p, "second")
	p.stop()
	earlier := filepath.Join(t.TempDir(), "earlier")
	copyDir(t, data, earlier)
	p = keeping()
	publish(t, p, "third")
	for range 2 { // the second time it is all there
		ok(t, "", "edge", "backup", "--data", data, place)
	}
	if list := asJSON[[]struct{ Gateway string }](t, "backup", "list", place); len(list) != 2 || list[1].Gateway == "" {
		t.Errorf("the gateway's backups are listed as %v", list)
	}
	p.stop()
	sent(gatewayOn(t, earlier, core)) // which sends the second one

	restored := t.TempDir()
	if text := ok(t, "", "edge", "restore", "--data", restored, "--core", core.address("kafka"),
		place); !strings.Contains(text, "1 records remain to be sent; 1 were already delivered") {
		t.Errorf("restore printed %q", text)
	}
	if r := sluice(t, "", "edge", "restore", "--data", restored, place); r.code != 1 || !strings.Contains(r.err, "is not empty") {
		t.Errorf("a second restore ended with %d %q", r.code, r.err)
	}
	if info, err := os.Stat(filepath.Join(restored, "sessions.state")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("others may read the restored sessions: %v, %v", info, err)
	}
	sent(gatewayOn(t, restored, core))
	if got := values(t); got != "first second third" {
		t.Errorf("the core has %q", got)
	}
	if text := ok(t, "", "backup", "check", place); !strings.Contains(text, "checked ") {
		t.Errorf("check printed %q", text)
	}
	chunks, err := filepath.Glob(filepath.Join(place, "chunks", "*"))
	if err != nil || len(chunks) == 0 {
		t.Fatalf("no chunks: %v", err)
	}
	if err := os.Remove(chunks[0]); err != nil {
		t.Fatal(err)
	}
	if r := sluice(t, "", "backup", "check", place); r.code != 1 || !strings.Contains(r.err, "is incomplete") {
		t.Errorf("a check of half a backup ended with %d %q", r.code, r.err)
	}
}

// Backups are made while devices write and segments are begun. Each has all that was acknowledged before it.
func TestBackupsOfABusyGateway(t *testing.T) {
	core, data, place := startCore(t, t.TempDir()), filepath.Join(t.TempDir(), "busy"), t.TempDir()
	config := write(t, "dataDir: "+data+"\nmqtt: {listen: '127.0.0.1:0', webSocket: {listen: ''}}\nhttp: {listen: '127.0.0.1:0'}\nuplink: {core: []}\nbuffer: {segmentBytes: 65536}\n")
	busy := start(t, "edge", "-c", config)
	var acknowledged atomic.Int64
	writing, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for n := 0; writing.Err() == nil; n += 100 {
			var lines strings.Builder
			for i := range 100 {
				fmt.Fprintln(&lines, n+i)
			}
			resp, err := http.Post("http://"+busy.address("http")+"/v1/ingest/city/north?batch=1", "application/json", strings.NewReader(lines.String()))
			if err != nil || resp.StatusCode != 200 {
				t.Errorf("the gateway answered %v, %v", resp, err)
				return
			}
			resp.Body.Close()
			acknowledged.Add(100)
		}
	}()
	var before []int64
	for len(before) < 3 {
		had := acknowledged.Load()
		if len(before) > 0 && had < before[len(before)-1]+2000 {
			time.Sleep(time.Millisecond) // until there is more to copy
			continue
		}
		ok(t, "", "edge", "backup", "-c", config, place)
		before = append(before, had)
	}
	stop()
	<-done
	busy.stop()
	restored := t.TempDir()
	ok(t, "", "edge", "restore", "--data", restored, "--without-core", place)
	p := gatewayOn(t, restored, core)
	waitUplink(t, p, func(u uplinkState) bool { return u.Backlog == 0 })
	got := map[string]int{}
	for _, value := range strings.Fields(values(t)) {
		got[value]++
	}
	for n := range before[len(before)-1] {
		if got[fmt.Sprint(n)] != 1 {
			t.Fatalf("the core has reading %d %d times; %d were acknowledged before the backup", n, got[fmt.Sprint(n)], before)
		}
	}
}

// Users of a lost cluster log in to the new one as before.
func TestBackupOfUsers(t *testing.T) { simulated(t, testBackupOfUsers) }

func testBackupOfUsers(t *testing.T) {
	place, old := t.TempDir(), startCore(t, t.TempDir())
	ok(t, "hidden\n", "user", "add", "alice", "--password-file", "-")
	ok(t, "", "backup", place)
	if shown := ok(t, "", "backup", "show", place, "-o", "json"); !strings.Contains(shown, `"alice"`) || strings.Contains(shown, "storedKey") {
		t.Errorf("the backup is shown as %s", shown)
	}
	old.stop()
	startCore(t, t.TempDir(), "-c", write(t, fmt.Sprintf("login: {protocol: SASL_PLAINTEXT, mechanisms: [PLAIN, SCRAM-SHA-256, SCRAM-SHA-512]}\nfirstUser: {name: admin, passwordFile: %s}\n", write(t, "secret"))))
	as := func(user, password string, args ...string) []string {
		return append(args, "--sasl-user", user, "--sasl-password-file", write(t, password))
	}
	eventually(t, has("admin"), as("admin", "secret", "user", "list")...)
	ok(t, "", as("admin", "secret", "restore", place)...)
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		ok(t, "", as("alice", "hidden", "topic", "list", "--sasl", mechanism)...)
	}
	if r := sluice(t, "", as("alice", "guessed", "topic", "list", "--timeout", "5s")...); r.code != 1 {
		t.Errorf("a wrong password is taken: %+v", r)
	}
}

func TestBackupCommandLines(t *testing.T) {
	for args, want := range map[string]string{
		"backup":                             "accepts 1 arg(s)",
		"backup ftp://host":                  "ftp is not supported",
		"backup x --keep -1":                 "--keep -1: must not be negative",
		"backup x --exclude topics":          `cannot exclude "topics": use one of`,
		"backup x --exclude-topics *.tmp":    "a prefix followed by *",
		"backup x --verify none":             `invalid --verify "none"`,
		"restore x --at soon":                `invalid --at "soon"`,
		"restore x --append --skip-existing": "cannot be combined",
		"edge backup":                        "expected one location",
	} {
		if r := sluice(t, "", strings.Fields(args)...); r.code != 2 || !strings.Contains(r.err, want) {
			t.Errorf("sluice %s: exit code %d, %q, want %q", args, r.code, r.err, want)
		}
	}
}
