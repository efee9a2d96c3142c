package local

import (
	"path/filepath"
	"testing"

	"sluice/core/enrol"
	"sluice/core/vfs"
	"sluice/edge/device"
)

// The first command may have been killed between its rename and its sync.
func TestRepeatedJoinSyncsTheConfiguration(t *testing.T) {
	dir, disk := t.TempDir(), vfs.NewFault(vfs.OS)
	for i := range 2 {
		disk.ResetCounts()
		f, err := openJoinFile(&joinOptions{fs: disk}, filepath.Join(dir, "edge.yaml"))
		if err == nil {
			_, err = f.write(enrol.Response{Name: "pump", Brokers: []string{"core:9092"}})
		}
		if err != nil || disk.Calls(vfs.OpSyncDir) == 0 {
			t.Fatalf("join %d has synced %d directories: %v", i+1, disk.Calls(vfs.OpSyncDir), err)
		}
	}
	if users, err := device.ReadUsers(filepath.Join(dir, "users.yaml")); len(users) != 1 {
		t.Errorf("got the users %v: %v", users, err)
	}
}

func TestJoinEnablesTheFeaturesOfItsToken(t *testing.T) {
	keys := []string{"MCowBQYDK2VwAyEA62mUXkBwLJq6RLuCT9CqhKOKxbWjq6oMCHb0HBMXuS8="}
	file := filepath.Join(t.TempDir(), "edge.yaml")
	f, err := openJoinFile(&joinOptions{fs: vfs.OS}, file)
	if err == nil {
		features := enrol.Features{FirmwareKeys: keys, ProgramKeys: keys, Host: "10.0.7.1"}
		_, err = f.write(enrol.Response{Name: "pump", Brokers: []string{"core:9092"}, Features: features})
	}
	if err == nil {
		f, err = openJoinFile(&joinOptions{fs: vfs.OS}, file)
	}
	if err != nil {
		t.Fatal(err)
	}
	c := f.config
	if !c.Commands.Enabled || len(c.Updates.ProgramKeys) != 1 || c.Updates.URL != "http://10.0.7.1:8081" {
		t.Errorf("got\n%s", f.text)
	}
}
