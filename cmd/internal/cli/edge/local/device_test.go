package local

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"sluice/edge/device"
)

// run executes a subcommand and returns what it printed.
func run(args ...string) (string, error) {
	var out bytes.Buffer
	c := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
	c.AddCommand(Commands(func(_ *cobra.Command, err error) error { return err })...)
	c.SetOut(&out)
	c.SetErr(&out)
	c.SetArgs(args)
	err := c.Execute()
	return out.String(), err
}

// inEmptyDirectory changes to a new directory, in which packaged.yaml stands for the file of the package.
func inEmptyDirectory(t *testing.T, files map[string]string) {
	t.Chdir(t.TempDir())
	before := packagedConfig
	packagedConfig = "packaged.yaml"
	t.Cleanup(func() { packagedConfig = before })
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestDeviceAddFindsTheGateway(t *testing.T) {
	const packaged = "dataDir: var/edge"
	for name, c := range map[string]struct {
		files   map[string]string
		flags   string
		dir     string // that receives the device
		problem string
	}{
		"packaged": {files: map[string]string{"packaged.yaml": packaged}, dir: "var/edge"},
		"named file": {
			files: map[string]string{"packaged.yaml": packaged, "e.yaml": "dataDir: own"}, flags: "-c e.yaml",
			dir: "own",
		},
		"gateway in the working directory": {
			files: map[string]string{"packaged.yaml": packaged, "data/buffer/x": ""}, dir: "data",
		},
		"existing --data": {files: map[string]string{"new/x": ""}, flags: "--data new", dir: "new"},
		"mistyped --data": {flags: "--data typo", problem: "data directory typo: correct --data"},
		"nothing named":   {problem: "specify the gateway's configuration file with -c"},
		"invalid file":    {files: map[string]string{"packaged.yaml": "dataDri: x"}, problem: "dataDri"},
	} {
		t.Run(name, func(t *testing.T) {
			inEmptyDirectory(t, c.files)
			_, err := run(strings.Fields("device add pump-7 " + c.flags)...)
			if (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) {
				t.Fatalf("got %v, want %q", err, c.problem)
			}
			if c.problem != "" {
				return
			}
			if list, err := device.StoreIn(c.dir).List(); err != nil || len(list) != 1 || list[0].Name != "pump-7" {
				t.Errorf("devices in %s: %v, %v", c.dir, list, err)
			}
		})
	}
}

func TestDeviceAddWarnsOfAnAsterisk(t *testing.T) {
	inEmptyDirectory(t, nil)
	out, err := run("device", "add", "pump-7", "--data", ".", "--publish", "city/*/temp")
	if want := `warning: "city/*/temp": * is not an MQTT wildcard`; err != nil || !strings.Contains(out, want) {
		t.Errorf("got %q, %v; want %q", out, err, want)
	}
}

func TestDeviceAddKeepsTheOtherPermission(t *testing.T) {
	for _, c := range []struct{ defaults, first, second, want string }{
		{"", "--publish a --subscribe cmd", "--publish b", "may publish to: b; may subscribe to: cmd"},
		{"", "--publish a --subscribe cmd", "--subscribe other", "may publish to: a; may subscribe to: other"},
		{"", "--publish a --subscribe cmd", "--subscribe=", "may publish to: a; may subscribe to: nothing"},
		{"", "--publish a", "--publish b", "may publish to: b; may subscribe to: nothing"},
		{"", "--no-password", "--publish b --no-password", "may publish to: b; may subscribe to: #"},
		{"devices: {publish: a, subscribe: cmd}", "", "--publish b", "may publish to: b; may subscribe to: cmd"},
		{"", "--publish a", "--publish=", "cannot remove all topic filters"},
	} {
		inEmptyDirectory(t, map[string]string{"packaged.yaml": "dataDir: d\n" + c.defaults})
		if _, err := run(strings.Fields("device add pump " + c.first)...); err != nil {
			t.Fatal(err)
		}
		out, err := run(strings.Fields("device add pump " + c.second)...)
		if !strings.Contains(fmt.Sprint(out, err), c.want) {
			t.Errorf("%+v: %q, %v", c, out, err)
		}
	}
}

func mustRun(t *testing.T, command string) string {
	t.Helper()
	out, err := run(strings.Fields(command)...)
	if err != nil {
		t.Fatalf("%s: %v", command, err)
	}
	return out
}

// devicesIn lists the devices of a data directory; a revoked one has a minus sign.
func devicesIn(t *testing.T, dir string) string {
	t.Helper()
	list, err := device.StoreIn(dir).List()
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, d := range list {
		names = append(names, map[bool]string{true: "-"}[d.Revoked]+d.Name)
	}
	return strings.Join(names, " ")
}

func TestDeviceImport(t *testing.T) {
	hash := ":$7$101$AAAAAAAAAAAAAAAA$" + strings.Repeat("A", 86) + "==\n"
	inEmptyDirectory(t, map[string]string{
		"packaged.yaml": "dataDir: d", "passwd": "a" + hash + "stolen" + hash, "bad": "b" + hash + "c:plain",
	})
	mustRun(t, "device add stolen")
	mustRun(t, "device revoke stolen")
	out := mustRun(t, "device import passwd")
	for _, want := range []string{"a: imported", "skipped stolen, which is revoked", "1 devices may use all topics"} {
		if !strings.Contains(out, want) {
			t.Errorf("got %q, want %q", out, want)
		}
	}
	if _, err := run("device", "import", "bad"); err == nil || !strings.Contains(err.Error(), "bad: line 2") {
		t.Errorf("got %v", err)
	}
	if got := devicesIn(t, "d"); got != "a -stolen" {
		t.Errorf("devices: %s", got)
	}
}

func TestDeviceImportKeepsExistingPasswords(t *testing.T) {
	hash := ":$7$101$AAAAAAAAAAAAAAAA$" + strings.Repeat("A", 86) + "==\n"
	inEmptyDirectory(t, map[string]string{
		"packaged.yaml": "dataDir: d\nusers: users.yaml", "passwd": "a" + hash + "shared" + hash,
		"users.yaml": "users: [{name: shared, password: '" + strings.Trim(hash, ":\n") + "'}]",
	})
	mustRun(t, "device add a")
	const want = "warning: skipped a, which is already a device; use --replace to replace its password\n" +
		"warning: skipped shared, which is in the users file; " +
		"use --replace to add a device that takes precedence over that user\n"
	if out := mustRun(t, "device import passwd"); !strings.Contains(out, want) || strings.Contains(out, "imported") {
		t.Errorf("got %q, want %q", out, want)
	}
	if out := mustRun(t, "device import passwd --replace"); !strings.Contains(out, "a: imported\nshared: imported") {
		t.Errorf("got %q", out)
	}
}

func TestRestoreKeepsLaterRevocations(t *testing.T) {
	inEmptyDirectory(t, map[string]string{"d/buffer/0.log": ""})
	mustRun(t, "device add a b c --data d")
	mustRun(t, "backup place --data d")
	mustRun(t, "device revoke a --data d")
	mustRun(t, "device remove b --data d")
	for dir, c := range map[string]struct{ flags, want string }{"new": {"", "-a c"}, "old": {"--old-devices", "a b c"}} {
		mustRun(t, "restore place --without-core --data "+dir+" "+c.flags)
		if got := devicesIn(t, dir); got != c.want {
			t.Errorf("%s: %s, want %s", dir, got, c.want)
		}
	}
	// A restored copy does not write to the original's backups.
	if out := mustRun(t, "device revoke c --data old"); !strings.Contains(out, "a restore would undo it") {
		t.Errorf("got %q", out)
	}
	mustRun(t, "restore place --without-core --data again")
	if got := devicesIn(t, "again"); got != "-a c" {
		t.Errorf("devices: %s", got)
	}
}

func TestDeviceAddGeneratesAPasswordOnlyWhenNeeded(t *testing.T) {
	for commands, want := range map[string]bool{
		"add x --no-password; add x --messages-per-second 50": false,
		"add x --no-password; revoke x; admit x; add x":       false,
		"add x --no-password; add x --no-password=false":      true,
		"add x --no-password; remove x; add x":                true,
		"add x; revoke x; add x":                              true,
		"add x --publish a":                                   true,
	} {
		inEmptyDirectory(t, map[string]string{"packaged.yaml": "dataDir: d"})
		for command := range strings.SplitSeq(commands, ";") {
			mustRun(t, "device "+command)
		}
		if list, err := device.StoreIn("d").List(); err != nil || len(list) != 1 || list[0].Password != want {
			t.Errorf("%s: got %+v, %v; want a password: %t", commands, list, err, want)
		}
	}
}
