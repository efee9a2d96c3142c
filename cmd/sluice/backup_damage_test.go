package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// damageLastFile changes a byte in the last file of a topic, and returns a function that repairs it.
func damageLastFile(t *testing.T, place, topic string) (repair func()) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(place, "topics", topic, "*/*/*/*"))
	if err != nil || len(files) == 0 {
		t.Fatalf("the files are %v, %v", files, err)
	}
	flip := func() {
		data, err := os.ReadFile(files[len(files)-1])
		if err == nil {
			data[30] ^= 1
			err = os.WriteFile(files[len(files)-1], data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	flip()
	return flip
}

func TestBackupVerifiesEarlierFiles(t *testing.T) {
	place := t.TempDir()
	startCore(t, t.TempDir())
	succeeds(t, "topic create mqtt -p 1")
	ok(t, numberLines(10), "produce", "mqtt")
	succeeds(t, "backup "+place)
	damageLastFile(t, place, "mqtt")
	failsWith(t, "backup "+place, "the file is corrupt", "--remove-damaged")
	if out := succeeds(t, "backup --verify new "+place); !has("complete; only new files were verified")(out) {
		t.Errorf("the backup printed %q", out)
	}
	r := sluice(t, "", "backup", "check", "--remove-damaged", place)
	if r.code != 1 || !has("removed: topics/mqtt/")(r.out) || !has("run the backup again")(r.err) {
		t.Errorf("the check: %+v", r)
	}
	if out := succeeds(t, "backup -o json "+place); !has(`"verified": "all"`)(out) {
		t.Errorf("the backup printed %q", out)
	}
	succeeds(t, "topic delete mqtt")
	succeeds(t, "restore "+place)
	if got := succeeds(t, "consume mqtt --from earliest -e"); got != numberLines(10) {
		t.Errorf("mqtt has %q", got)
	}
}

func TestBackupAndAnUnfinishedRestore(t *testing.T) {
	simulated(t, testBackupAndAnUnfinishedRestore)
}

func testBackupAndAnUnfinishedRestore(t *testing.T) {
	place, other, nightly, core := t.TempDir(), t.TempDir(), t.TempDir(), startCore(t, t.TempDir())
	succeeds(t, "topic create mqtt.web orders -p 1")
	for range 2 {
		ok(t, numberLines(10), "produce", "mqtt.web")
		succeeds(t, "backup "+place)
	}
	succeeds(t, "backup "+other)
	succeeds(t, "backup --keep 1 "+nightly)
	succeeds(t, "topic delete mqtt.web orders")
	repair := damageLastFile(t, place, "mqtt.web")
	restore, unfinished := "restore --topics mqtt.web "+place, "is unfinished (topics mqtt.web)"
	abandon := "`sluice group delete sluice.restore` and `sluice topic delete mqtt.web`"
	failsWith(t, restore, "the file is corrupt", unfinished, abandon)
	failsWith(t, "restore --topics mqtt.web "+other, unfinished, abandon)
	failsWith(t, "restore --topics orders "+place, unfinished, abandon)
	failsWith(t, "backup --keep 1 "+nightly, "the backup is incomplete", unfinished, "resume it")
	if list := succeeds(t, "backup list "+nightly); strings.Count(list, " complete") != 1 || !has("incomplete")(list) {
		t.Errorf("the backups are:\n%s", list)
	}
	if r := sluice(t, "", "doctor", "--http", core.address("http")); !has("a restore is unfinished")(r.out) {
		t.Errorf("doctor: %+v", r)
	}

	succeeds(t, "group delete sluice.restore")
	succeeds(t, "topic delete mqtt.web")
	succeeds(t, "restore --topics orders "+other)

	failsWith(t, restore, unfinished)
	repair()
	succeeds(t, restore)
	if got := succeeds(t, "consume mqtt.web --from earliest -e"); got != numberLines(10)+numberLines(10) {
		t.Errorf("mqtt.web has %q", got)
	}
	succeeds(t, "backup --keep 1 "+nightly)
}
