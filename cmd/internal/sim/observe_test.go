package sim

import (
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// The simulator recognizes log messages by their text. One that is reworded would silently end a check.
func TestObservedMessagesExist(t *testing.T) {
	ofRaft := []string{"Installed remote snapshot", "clearing log suffix"}
	missing := slices.Concat(slices.Sorted(maps.Keys(rarePaths)), alarms, damageAlarms,
		[]string{lostEntries, uplinkStopped})
	missing = slices.DeleteFunc(missing, func(m string) bool { return slices.Contains(ofRaft, m) })
	module := os.DirFS("../../..")
	for _, dir := range []string{"core", "edge", "bridge/uplink", "cmd/internal/gateway", "cmd/internal/node"} {
		if err := fs.WalkDir(module, dir, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				return err
			}
			data, err := fs.ReadFile(module, name)
			source := string(data)
			missing = slices.DeleteFunc(missing, func(m string) bool { return strings.Contains(source, `"`+m) })
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	if len(missing) > 0 {
		t.Errorf("no code logs these messages; update observe.go: %q", missing)
	}
}
