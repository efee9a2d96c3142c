package objstoretest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

const cephID = "5f0c7a52-3d1e-4b7a-9a53-0c3f1d2e4b6a"

// cephConfig is one monitor, one OSD that keeps its data in memory, and a RADOS Gateway.
const cephConfig = `[global]
fsid = ` + cephID + `
mon host = [v2:127.0.0.1:%[2]d]
public addr = 127.0.0.1
cluster addr = 127.0.0.1
auth cluster required = none
auth service required = none
auth client required = none
ms mon client mode = crc
run dir = %[1]s
admin socket =
log file = %[1]s/log
mon cluster log file = %[1]s/log
crash dir = %[1]s
mon data = %[1]s/mon
mon data avail crit = 0
osd data = %[1]s/osd
osd objectstore = memstore
memstore device bytes = 2147483648
osd pool default size = 1
osd pool default pg num = 1
osd pool default pgp num = 1
osd crush chooseleaf type = 0
rgw data = %[1]s
rgw thread pool size = 16
rgw frontends = beast endpoint=127.0.0.1:%[3]d
`

// Ceph is like FakeS3, but runs Ceph's RADOS Gateway. It skips the test unless `make ceph` has set TEST_CEPH.
func Ceph(t testing.TB) (location string, env map[string]string) {
	if os.Getenv("TEST_CEPH") == "" {
		t.Skip("runs only in `make ceph`")
	}
	dir, ports := t.TempDir(), FreePorts(t, 2)
	config := filepath.Join(dir, "ceph.conf")
	err := errors.Join(os.WriteFile(config, fmt.Appendf(nil, cephConfig, dir, ports[0], ports[1]), 0o600),
		os.Mkdir(filepath.Join(dir, "osd"), 0o700))
	if err != nil {
		t.Fatal(err)
	}
	command := func(program string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "CEPH_CONF="+config, "HOME="+dir)
		return cmd
	}
	run := func(program string, args ...string) {
		if out, err := command(program, args...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", program, err, out)
		}
	}
	start := func(program string, args ...string) {
		cmd := command(program, append(args, "-f")...)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Wait() })
	}
	run("monmaptool", "--create", "--addv", "a", fmt.Sprintf("[v2:127.0.0.1:%d]", ports[0]), "--fsid", cephID, "monmap")
	run("ceph-mon", "-i", "a", "--mkfs", "--monmap", "monmap")
	start("ceph-mon", "-i", "a")
	run("ceph", "osd", "new", cephID)
	run("ceph-osd", "-i", "0", "--mkfs", "--osd-uuid", cephID)
	start("ceph-osd", "-i", "0")
	run("radosgw-admin", "user", "create", "--uid=admin", "--display-name=admin", "--access-key=admin",
		"--secret-key=secret")
	start("radosgw")
	env = map[string]string{"AWS_ENDPOINT_URL": fmt.Sprintf("http://127.0.0.1:%d", ports[1]),
		"AWS_ACCESS_KEY_ID": "admin", "AWS_SECRET_ACCESS_KEY": "secret"}
	if err := awaitBucket(t.Context(), env); err != nil {
		text, _ := os.ReadFile(filepath.Join(dir, "log"))
		t.Fatalf("Ceph did not start: %v\n%s", err, text[max(0, len(text)-10_000):])
	}
	return "s3://" + Bucket, env
}
