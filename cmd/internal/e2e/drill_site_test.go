//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
)

// TestWholeSiteDrill takes the default backups of the secure pilot, destroys each machine in turn and then all of them,
// and recovers with the manual's commands. A feature that stores anything adds itself to furnish and to shown.
func TestWholeSiteDrill(t *testing.T) {
	s := startWholeSite(t)
	dc := s.addReplicatedGateway()
	s.furnish()
	s.backUp()

	s.step("a node is lost")
	s.destroy("node-3")
	s.replaceNode()
	s.check()

	s.step("the bridge's host is lost, with the connectors")
	s.destroy("bridge", "connect")
	s.follow("restore.md",
		"sluice restore /mnt/backup/city --history-only --history /var/lib/sluice-bridge/history")
	s.startBridge()
	s.check()

	s.step("the gateway's host is lost")
	s.destroy("pump-7")
	s.replaceGateway()
	s.check()

	s.step("the active server of the replicated gateway is lost")
	dc.loseActiveServer()

	s.step("all is lost, except a gateway that has joined after the backup")
	s.dashboard("rollout start lamp@2 place=north --id update --devices 1")
	s.expect(`waiting`, s.dashboard, "rollout show update")
	s.dashboard("command group send place=north on --id street --devices 1 --ttl 1h")
	credentials := s.grantCredentials()
	s.awaitWorking(credentials)
	s.importHouseholds()
	s.backUp()
	s.withdraw(credentials)
	s.dashboard("history erase flat/8 --reason request --yes")
	s.recordWithdrawals()
	s.before = s.shown()
	s.write("site.yaml", s.dashboard("dashboard export"))
	s.join("late", 1)
	s.dashboard("rollout abort update")
	s.destroy("node-1", "node-2", "node-3", "tier", "bridge", "connect")
	s.send(10) // these exist only in the gateway's backup
	s.follow("gateway-backup.md", "sluice-edge backup -c edge.yaml /mnt/backup/pump-7 --keep 7")
	s.destroy("pump-7")
	s.restoreSite()
	s.replaceGateway()
	s.check()
	dc.check()
	s.checkRefused(credentials)
	s.checkErased()
	s.checkNoSecret()
	s.expect(`update .*lamp@2 .*paused`, s.dashboard, "rollout list")
	s.expect(`State +paused`, s.dashboard, "command group show street")
	s.expect(`restore has paused the desired values`, s.dashboard, "desired diff")
	s.expect(`lights .*paused`, s.dashboard, "command schedule list")
	s.expect(`late +joined after backup`, s.admin, "gateways certificates")
	s.dashboard("command schedule resume lights")
	s.expect(`^update +reports +daily +paused\n1 changed`, s.dashboard, "dashboard apply "+s.path("site.yaml"))
	s.expect(`^0 changed`, s.dashboard, "dashboard apply --prune "+s.path("site.yaml"))
	s.api("POST", "reports/send", `{"id": "daily"}`)
	s.mail.next("crew@example.org", "Counts")
	s.dashboard("command group resume street")
	s.dashboard("desired resume")
	s.expect(`running`, s.dashboard, "rollout resume update")

	s.step("both CAs are replaced, and backups continue at their location")
	s.replaceAuthorities(dc)
}

// wholeSite is a drill with a directory and a process for each machine.
type wholeSite struct {
	*drill
	running     map[string]*process
	firmwareKey string
	mail        *mailbox
	before      map[string]string // what shown returned before the first loss
}

// firstKept is the first reading that the topic keeps. Earlier ones are only in the history and in the sink.
const firstKept = 10

func startWholeSite(t *testing.T) *wholeSite {
	s := &wholeSite{drill: initDrill(t, "--bridge-commands"), running: map[string]*process{}, mail: startMailbox(t)}
	t.Setenv("SLUICE_PROFILES", s.path("person/profiles.yaml"))
	for i := range s.brokers {
		s.configure(nodeName(i)+"/core.yaml", fmt.Sprintf("tiering: {location: %q}\n", s.path("tier/data")))
	}
	s.configure("connect/connect.yaml", fmt.Sprintf(
		"  - {name: lake, topics: [mqtt], iceberg: {location: %q, flushInterval: 100ms}}\n", s.path("lake")))
	s.startCluster()
	s.admin("topic create mqtt -p 1 -c remote.storage.enable=true -c internal.segment.bytes=1024 " +
		"-c local.retention.bytes=1")
	s.firmwareKey = strings.TrimSpace(s.run(s.sluice, "artifact", "key", s.path("firmware.key")))
	s.join("pump-7", 0)
	s.startBridge()
	return s
}

func nodeName(i int) string { return fmt.Sprint("node-", i+1) }

func (s *wholeSite) step(text string) { s.Log("== " + text) }

func (s *wholeSite) startCluster() {
	for i, p := range s.startNodes() {
		s.running[nodeName(i)] = p
	}
}

func (s *wholeSite) startBridge() {
	s.running["bridge"] = launch(s.T, "sluice bridge serves", nil, s.sluice, "bridge", "-c", s.path("bridge/bridge.yaml"))
	if s.running["connect"] == nil {
		s.running["connect"] = launch(s.T, "sluice connect", nil, s.sluice, "connect", "run",
			s.path("connect/connect.yaml"))
	}
}

func (s *wholeSite) startGateway(name string) {
	s.running[name] = launch(s.T, "serves", nil, s.sluice, "edge", "-c", s.path(name+"/edge.yaml"))
}

func (s *wholeSite) destroy(machines ...string) {
	for _, name := range machines {
		if p := s.running[name]; p != nil {
			kill(s.T, p)
		}
		delete(s.running, name)
		noError(s.T, os.RemoveAll(s.path(name+"/data")))
	}
}

// try is run for a command that may fail.
func (s *wholeSite) try(command string) (string, error) {
	out, err := exec.CommandContext(s.Context(), s.sluice, strings.Fields(command)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("sluice %s: %w\n%s", command, err, out)
	}
	return string(out), err
}

// dashboard runs a command that calls the bridge of the administrator's profile, once the bridge accepts it.
func (s *wholeSite) dashboard(command string) (out string) {
	s.Helper()
	wait(s.T, command, func() (err error) {
		out, err = s.try(command + " --user admin --password-file " + s.path("person/admin.password"))
		return err
	})
	return out
}

func (s *wholeSite) api(method, path, body string) (out string) {
	s.Helper()
	wait(s.T, method+" "+path, func() (err error) {
		out, err = s.request(method, port(8090)+"/api/v1/"+path, "admin", "person/admin.password", body)
		return err
	})
	return out
}

func (s *wholeSite) expect(pattern string, run func(string) string, command string) {
	s.Helper()
	wait(s.T, command+" shows "+pattern, func() error {
		if out := run(command); !regexp.MustCompile(pattern).MatchString(out) {
			return errors.New(out)
		}
		return nil
	})
}

// follow runs a command from a page in docs/operate, with the drill's paths and with more flags.
func (s *wholeSite) follow(page, command string, flags ...string) string {
	s.Helper()
	if !strings.Contains(s.read(filepath.Join(root(s.T), "docs", "operate", page)), command) {
		s.Fatalf("docs/operate/%s lacks the command %q", page, command)
	}
	command = strings.NewReplacer("sluice ", "", "sluice-edge ", "edge ", "city/person", s.path("person"),
		"/mnt/backup/city", s.path("backup/data"), "/mnt/backup/pump-7", s.path("backup/pump-7"),
		"/var/lib/sluice-bridge", s.path("bridge/data"), "edge.yaml", s.path("pump-7/edge.yaml")).Replace(command)
	out := s.run(s.sluice, append(strings.Fields(command), flags...)...)
	s.Log(out)
	return out
}

// enrol joins a host, and approves its request if the name is in use.
func (s *wholeSite) enrol(name string) {
	var token []byte
	wait(s.T, "a token is issued", func() (err error) {
		token, err = exec.CommandContext(s.Context(), s.sluice, "gateways", "token", name, "--hosts", "127.0.0.1").Output()
		return err
	})
	join := fmt.Sprintf("edge join %s --token %s -c %s", s.brokers[0], token, s.path(name+"/edge.yaml"))
	wait(s.T, name+" joins", func() error {
		out, err := s.try(join)
		if hint := regexp.MustCompile(`gateways approve \S+ [0-9a-f]{16}`).FindString(out); hint != "" {
			s.admin(hint)
		}
		return err
	})
}

// join adds a gateway, whose ports are the default ones plus index.
func (s *wholeSite) join(name string, index int) {
	s.enrol(name)
	file := s.path(name + "/edge.yaml")
	own := strings.NewReplacer(":1883", fmt.Sprint(":", 1883+index), ":8883", fmt.Sprint(":", 8883+index),
		":8080", fmt.Sprint(":", 8080+index), ":8443", fmt.Sprint(":", 8443+index), "0.0.0.0", "127.0.0.1")
	noError(s.T, os.WriteFile(file, []byte(own.Replace(s.read(file))), 0o600))
	s.configure(name+"/edge.yaml", fmt.Sprintf("commands: {enabled: true}\nreport: {interval: 1s}\n"+
		"updates: {firmwareKeys: [%s], listen: %q}\n", s.firmwareKey, port(8092+index)))
	s.startGateway(name)
}

func (s *wholeSite) send(n int) {
	for range n {
		noError(s.T, s.sendOne())
	}
}

func (s *wholeSite) sendOne() error {
	_, err := s.request("POST", port(8443)+"/v1/ingest/city/north/count/lamp", "device", "pump-7/device.password",
		fmt.Sprint(s.sent.Load()))
	if err == nil {
		s.sent.Add(1)
	}
	return err
}

// furnish gives the site one of everything that people edit.
func (s *wholeSite) furnish() {
	s.send(30)
	s.awaitHistory()
	s.awaitSink()
	s.expect(`lamp.* north `, s.admin, "device list") // the bridge writes the registry in the background
	s.running["bridge"].stop(syscall.SIGTERM)         // it otherwise commits its history only after minutes
	deleted, err := kadm.NewClient(s.client()).DeleteRecords(s.Context(),
		kadm.Offsets{"mqtt": {0: {Topic: "mqtt", At: firstKept}}})
	noError(s.T, err, deleted.Error())
	s.startBridge()

	s.admin("device edit --select place=north display_name=Lamp tag.contractor=acme")
	s.admin("user add alice --password-file " + s.path("person/admin.password"))
	s.admin("acl add alice --allow read --topic mqtt")
	s.api("POST", "grants", `{"subject": "alice", "role": "operator", "select": "place=north"}`)
	s.api("POST", "channels", fmt.Sprintf(`{"name": "mail", "kind": "mail", "address": %q, "from": "s@example.org"}`,
		s.mail.address))
	s.api("POST", "channels", fmt.Sprintf(`{"name": "hook", "kind": "webhook", "address": "http://%s", "secret": %q}`,
		s.mail.address, channelSecret))
	s.api("POST", "recipients", `{"name": "crew", "channel": "mail", "to": ["crew@example.org"]}`)
	s.api("POST", "reports", `{"id": "daily", "report": {"name": "Counts", "table": {"measures": ["count"]},
		"every": "day", "at": "`+time.Now().UTC().Add(-time.Hour).Format("15:04")+`", "timezone": "UTC", "format": "csv",
		"to": ["crew"]}}`)
	s.api("POST", "rules", `{"definition": {"name": "many", "topic": "mqtt", "measures": "count", "above": 1000,
		"notify": ["crew"]}}`)
	s.api("POST", "views", `{"id": "north", "version": 0, "view": {"name": "North", "panels": []}}`)
	noError(s.T, os.WriteFile(s.path("image"), []byte("firmware"), 0o600))
	s.admin(fmt.Sprint("artifact upload lamp@2 ", s.path("image"), " --sign ", s.path("firmware.key")))
	s.dashboard("command schedule add Lights place=north on --id lights --at 18:30 --timezone UTC --devices 1")
	s.dashboard("desired set --select place=north brightness=60 --devices 1")
	s.before = s.shown()
}

// shown returns what people have edited, as they see it.
func (s *wholeSite) shown() map[string]string {
	out := map[string]string{}
	for _, command := range []string{"device export", "user list", "acl list", "artifact list"} {
		out[command] = s.admin(command)
	}
	for _, path := range []string{"grants", "views"} {
		out[path] = s.api("GET", path, "")
	}
	out["rules"] = regexp.MustCompile(`"definition":\{[^}]*"many"[^}]*\}`).FindString(s.api("GET", "rules", ""))
	out["recipients"] = s.dashboard("dashboard export channels recipients")
	out["settings"] = fmt.Sprint(regexp.MustCompile(`(retention|remote)\S+`).FindAllString(
		s.admin("topic describe mqtt"), -1))
	return out
}

func (s *wholeSite) backUp() {
	complete := regexp.MustCompile(`; complete \(excludes topic sluice.gateway-state.dc\), with .* of history`)
	if out := s.nightlyBackup(); !complete.MatchString(out) {
		s.Fatalf("the default backup prints %s", out)
	}
	s.follow("gateway-backup.md", "sluice-edge backup -c edge.yaml /mnt/backup/pump-7 --keep 7")
	found, err := exec.CommandContext(s.Context(), "grep", "-rl", "PRIVATE KEY", s.path("backup/data"),
		s.path("backup/pump-7")).Output()
	if failure, ok := errors.AsType[*exec.ExitError](err); !ok || failure.ExitCode() != 1 {
		s.Errorf("the search for private keys in the backups returned %v: %s", err, found)
	}
}

func (s *wholeSite) replaceNode() {
	s.running["node-3"] = launch(s.T, "sluice core", nil, s.sluice, "core", "--replace", "-c", s.path("node-3/core.yaml"))
}

func (s *wholeSite) replaceGateway() {
	s.enrol("pump-7")
	s.follow("gateway-backup.md", "sluice-edge restore -c edge.yaml /mnt/backup/pump-7",
		"--core-tls-cert", s.path("person/admin.pem"), "--core-tls-key", s.path("person/admin.key"))
	s.startGateway("pump-7")
}

// restoreSite has only what docs/operate/restore.md says to keep, and runs its commands while gateways try to connect.
func (s *wholeSite) restoreSite() {
	for _, dir := range []string{"node-1", "node-2", "node-3", "bridge", "connect", "backup", "person"} {
		files, err := os.ReadDir(s.path(dir))
		noError(s.T, err)
		for _, file := range files {
			if edited := slices.Contains([]string{".yaml", ".env"}, filepath.Ext(file.Name())); !edited && !file.IsDir() {
				noError(s.T, os.Remove(s.path(dir+"/"+file.Name())))
			}
		}
	}
	noError(s.T, os.RemoveAll(s.path("authority")), os.Rename(s.path(keptAuthority), s.path("authority")))
	page := s.read(filepath.Join(root(s.T), "docs", "operate", "restore.md"))
	_, steps, _ := strings.Cut(page, "\n## Restore\n")
	steps, _, _ = strings.Cut(steps, "\n#")
	commands := regexp.MustCompile(`(?m)^ {7}(\S.*)`).FindAllStringSubmatch(steps, -1)
	if len(commands) > 5 {
		s.Errorf("the restore takes %d commands", len(commands))
	}
	var out string
	for _, match := range commands {
		switch command := match[1]; {
		case strings.HasPrefix(command, "sluice init "):
			s.run(s.sluice, strings.Fields(strings.NewReplacer("sluice init city", "init "+s.dir, "/mnt/backup/city",
				s.path("backup/data")).Replace(regexp.MustCompile(`10\.0\.0\.\d`).ReplaceAllString(command, "127.0.0.1")))...)
		case command == "systemctl enable --now sluice":
			s.startCluster()
			wait(s.T, "a gateway is held back", func() error {
				if log := s.running["node-1"].later.String(); !strings.Contains(log, "the cluster waits for a restore") {
					return errors.New(log)
				}
				return nil
			})
		case strings.HasPrefix(command, "systemctl enable --now sluice-bridge "):
			s.startBridge()
		default:
			out += s.follow("restore.md", command)
		}
	}
	for _, want := range []string{"reports are paused: daily", "rollouts are paused: update",
		"schedules are paused: lights", "group commands are paused: street", "desired values are paused",
		"withdrawals after"} {
		if !strings.Contains(out, want) {
			s.Errorf("the restore does not print %q", want)
		}
	}
}

// check verifies that the site still takes readings, has each of them once, and shows what it did before.
func (s *wholeSite) check() {
	s.Helper()
	s.send(5)
	s.awaitHistory()
	s.awaitSink()
	var got, want []string
	for _, r := range s.records("mqtt") {
		got = append(got, string(r.Value))
	}
	for n := int64(firstKept); n < s.sent.Load(); n++ {
		want = append(want, fmt.Sprint(n))
	}
	if !slices.Equal(got, want) {
		s.Fatalf("the topic has %v, want %v", got, want)
	}
	wait(s.T, "the site shows what it did before", func() error {
		if diff := cmp.Diff(s.before, s.shown()); diff != "" {
			return errors.New(diff)
		}
		return nil
	})
}

func (s *wholeSite) awaitSink() {
	s.Helper()
	wait(s.T, "each reading is in the sink once", func() error {
		var entries []string
		files, err := icebergFiles(s.path("lake/mqtt"))
		for _, file := range files {
			more, invalid := parquetEntries(file)
			entries, err = append(entries, more...), errors.Join(err, invalid)
		}
		rows, distinct := len(entries), len(slices.Compact(slices.Sorted(slices.Values(entries))))
		if sent := int(s.sent.Load()); err == nil && (rows != sent || distinct != sent) {
			err = fmt.Errorf("%d rows with %d of %d readings", rows, distinct, sent)
		}
		return err
	})
}
