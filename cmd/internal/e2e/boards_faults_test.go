//go:build boards

package e2e

import (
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

	"go.yaml.in/yaml/v3"
)

// hurry is how much faster time passes for the alerts of this test than for an operator's: an hour takes 15 seconds. It shortens each "for", each range, and the
// times in hurriedLimits.
const hurry = 240

var hurriedSpans = regexp.MustCompile(`\b\d+[mh]\b`)

// hurriedLimits are the times in expressions that a test cannot wait for, and what they are divided by.
var hurriedLimits = map[string]int{
	"> 3600":      hurry,      // a backlog's age
	"< 3600":      hurry,      // a gateway's uptime
	"> 900":       hurry,      // a group's lag
	"12 * 3600":   hurry,      // how far ahead a disk is looked at
	"))) > 1":     hurry,      // a commit's time
	"> 2 * 86400": hurry * 60, // a backup's age: even at that pace two days are twelve minutes
}

// tierGapAlert needs a cluster with a working store, which this test lacks. TestBackupSkipsOnlyAcknowledgedGaps checks
// its series on a node, and deploy/prometheus/alerts_test.yml its rule.
const tierGapAlert = "SluiceTieredRecordsMissing"

// TestFaultsRaiseAlerts makes the fault that each alert is for, many at one time, and mends them: each alert fires, and ends.
func TestFaultsRaiseAlerts(t *testing.T) {
	rules, names := hurried(t)
	f := &faults{t: t, c: startCluster(t, t.TempDir()), fired: map[string]bool{}}
	f.b = &faultyBox{t: t, dir: t.TempDir()}
	f.b.certificate(5 * 24 * time.Hour)
	f.b.start()
	f.p = startPrometheus(t, rules, port(8080), port(8180))

	f.whileAllRun()
	f.whileOneIsCutOff()
	f.whileNodesAreGone()
	f.ended(names...)
	for _, name := range names {
		if !f.fired[name] && name != tierGapAlert {
			t.Errorf("%s: nothing here is its fault", name)
		}
	}
}

// faults are made on a cluster, the gateway that comes with it, and another one.
type faults struct {
	t     *testing.T
	c     *cluster
	b     *faultyBox
	p     prometheus
	fired map[string]bool
}

// whileAllRun makes the faults that stop nobody for long.
func (f *faults) whileAllRun() {
	t, b, d := f.t, f.b, newDisk(f.t)
	f.raise(func() {
		b.post("city/temperature", 10)
		f.sluice("consume", "mqtt", "--from", "earliest", "-n", "1") // a backup only knows topics that are there
		f.sluice("backup", filepath.Join(t.TempDir(), "backup"))
		f.sluice("group", "reset-offsets", "readers", "-t", "mqtt", "--to", "earliest")
		b.post("city/temperature", 10)
		f.loseOnlyCopy()
		f.forget("core-2", d.settings())
		d.fill()
		startLoad(t, "produce", "--brokers", strings.Join(brokers, ","), "--random", "--size", "100000", "--rate", "50", "--duration", "15s")
		b.write("box.pem", []byte("no certificate"))
		f.sluice("topic", "create", "narrow", "-p", "1", "-c", "max.message.bytes=1000")
		b.post("narrow/1", 5000)
	}, "SluiceConsumerBehind", "SluiceBackupOld", "SluiceReplicaNeedsPerson", "SluiceDiskForgets", "SluiceDiskFillsUp", "SluiceCommitsSlow",
		"SluiceCertificateEnds", "SluiceGatewayFileUnusable", "SluiceGatewayDeadLetters", "SluiceTieringStuck")
	f.seeAllSeries()
	f.raise(d.full, "SluiceDiskLow")

	d.empty()
	f.ended("SluiceDiskLow")
	b.certificate(90 * 24 * time.Hour)
	f.sluice("topic", "delete", "lonely")
	f.sluice("group", "delete", "readers")
	f.sluice("group", "delete", "sluice.backup")
}

// whileOneIsCutOff has a node insist on TLS, which the others do not speak. It goes on to answer Prometheus.
func (f *faults) whileOneIsCutOff() {
	f.raise(func() {
		f.c.end("core-3")
		f.b.write("tls.yaml", fmt.Appendf(nil, "tls: {node: {cert: %[1]s/box.pem, key: %[1]s/box.pem, ca: %[1]s/box.pem}, revocationList: %[1]s/revoked.crl}\n", f.b.dir))
		f.b.lateList()
		f.c.restartWith("core-3", "-c "+filepath.Join(f.b.dir, "tls.yaml"))
	}, "SluiceNodeCutOff", "SluiceReplicasMissing", "SluiceRevocationListWrong")
}

// whileNodesAreGone makes the faults of a cluster without a majority, and of gateways that have nobody to send to.
func (f *faults) whileNodesAreGone() {
	stopped := []string{"core-2", "core-3", "edge"}
	f.raise(func() {
		for _, name := range stopped {
			f.c.kill(name)
		}
		f.b.stop(syscall.SIGTERM)
		f.b.setClock(90 * time.Second)
		if err := os.RemoveAll(filepath.Join(f.b.dir, "data", "buffer")); err != nil { // the gateway remembers what it forwarded of it
			f.t.Fatal(err)
		}
		f.b.start()
		for range 30 { // the buffer has 1 MiB
			f.b.post("city/temperature", 100_000)
		}
	}, "SluiceNodeDown", "SluiceShardWithoutLeader", "SluiceGatewaySilent", "SluiceGatewayBacklogOld", "SluiceGatewayBufferFull", "SluiceGatewayClockWrong",
		"SluiceGatewayAlarm")
	for _, name := range stopped {
		f.c.restart(name)
	}
}

// loseOnlyCopy deletes records of which there is no other replica.
func (f *faults) loseOnlyCopy() {
	f.t.Helper()
	f.b.write("lines", []byte("a\nb\n"))
	f.sluice("topic", "create", "lonely", "-p", "1", "-r", "1")
	f.sluice("produce", "lonely", filepath.Join(f.b.dir, "lines"))
	files, err := filepath.Glob(filepath.Join(f.c.data, "core-*", "lonely-0", "*.log"))
	if err != nil || len(files) != 1 {
		f.t.Fatalf("files of a partition with one replica: %v, %v", files, err)
	}
	node := filepath.Base(filepath.Dir(filepath.Dir(files[0])))
	f.c.end(node)
	if err := os.Remove(files[0]); err != nil {
		f.t.Fatal(err)
	}
	f.c.restart(node)
	f.p.whole(f.t, f.c, node)
}

// forget puts an older copy of a node's directory in its place, and starts the node with a file of settings.
func (f *faults) forget(node, settings string) {
	f.t.Helper()
	now, older := filepath.Join(f.c.data, node), filepath.Join(f.t.TempDir(), "older")
	f.c.end(node)
	if err := os.CopyFS(older, os.DirFS(now)); err != nil {
		f.t.Fatal(err)
	}
	f.c.restart(node)
	f.p.whole(f.t, f.c, node)
	for range 5 {
		f.sluice("produce", "mqtt", filepath.Join(f.b.dir, "lines"))
	}
	f.c.kill(node)
	if err := os.RemoveAll(now); err != nil {
		f.t.Fatal(err)
	}
	if err := os.Rename(older, now); err != nil {
		f.t.Fatal(err)
	}
	f.c.restartWith(node, "-c "+settings)
}

// raise makes faults, and waits until each of their alerts has fired, which none of them does before.
func (f *faults) raise(cause func(), names ...string) {
	f.t.Helper()
	f.ended(names...)
	cause()
	wait(f.t, "alerts fire", func() error {
		firing, err := f.firing()
		var left []string
		for _, name := range names {
			f.fired[name] = f.fired[name] || slices.Contains(firing, name) // some end by themselves
			if !f.fired[name] {
				left = append(left, name)
			}
		}
		if err == nil && len(left) > 0 {
			err = fmt.Errorf("not yet: %v", left)
		}
		return err
	})
}

var series = regexp.MustCompile(`\b(?:up|sluice_\w+)\b(?:\{[^}]*\})?`)

// seeAllSeries finds what the expressions look at, also those parts of them that no fault here concerns.
func (f *faults) seeAllSeries() {
	f.t.Helper()
	all, err := f.p.rules()
	if err != nil {
		f.t.Fatal(err)
	}
	for _, r := range all {
		if r.Name == tierGapAlert {
			continue
		}
		for _, s := range series.FindAllString(r.Query, -1) {
			wait(f.t, r.Name+" has "+s+" to look at", func() error { return f.p.query("count(" + s + ")") })
		}
	}
}

// ended waits until none of some alerts fires.
func (f *faults) ended(names ...string) {
	f.t.Helper()
	wait(f.t, "alerts end", func() error {
		firing, err := f.firing()
		if left := slices.DeleteFunc(firing, func(name string) bool { return !slices.Contains(names, name) }); len(left) > 0 {
			err = fmt.Errorf("still firing: %v", left)
		}
		return err
	})
}

// firing returns the alerts that fire now.
func (f *faults) firing() (names []string, err error) {
	all, err := f.p.rules()
	for _, r := range all {
		if r.State == "firing" {
			names = append(names, r.Name)
		}
	}
	return names, err
}

// restartWith starts a node with more flags. Its script adds JOIN to the command.
func (c *cluster) restartWith(name, flags string) {
	c.t.Helper()
	os.Setenv("JOIN", "--join "+port(9093)+" "+flags)
	defer os.Unsetenv("JOIN")
	c.restart(name)
}

// hurried writes the alerts with their times shortened, and returns the file and their names.
func hurried(t *testing.T) (file string, names []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root(t), "deploy", "prometheus", "alerts.yml"))
	if err != nil {
		t.Fatal(err)
	}
	var all struct {
		Groups []struct {
			Name  string           `yaml:"name"`
			Rules []map[string]any `yaml:"rules"`
		} `yaml:"groups"`
	}
	if err := yaml.Unmarshal(text, &all); err != nil {
		t.Fatal(err)
	}
	for _, g := range all.Groups {
		for _, r := range g.Rules {
			r["expr"] = shorten(t, r["expr"].(string))
			if r["for"] != nil {
				r["for"] = shorten(t, r["for"].(string))
			}
			names = append(names, r["alert"].(string))
		}
	}
	if text, err = yaml.Marshal(all); err != nil {
		t.Fatal(err)
	}
	file = filepath.Join(t.TempDir(), "alerts.yml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return file, names
}

// shorten has time pass in a hurry in an expression or a "for".
func shorten(t *testing.T, text string) string {
	t.Helper()
	for limit, by := range hurriedLimits {
		text = strings.ReplaceAll(text, limit, fmt.Sprintf("%s / %d", limit, by))
	}
	return hurriedSpans.ReplaceAllStringFunc(text, func(span string) string {
		d, err := time.ParseDuration(span)
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("%dms", (d / hurry).Milliseconds())
	})
}

// sluice runs a command against the cluster.
func (f *faults) sluice(args ...string) {
	f.t.Helper()
	cmd := exec.Command(filepath.Join(root(f.t), "bin", "sluice"), args...)
	cmd.Env = append(os.Environ(), "SLUICE_BOOTSTRAP="+strings.Join(brokers, ","))
	if out, err := cmd.CombinedOutput(); err != nil {
		f.t.Fatalf("sluice %s: %v: %s", strings.Join(args, " "), err, out)
	}
}
