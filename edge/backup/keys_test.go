package backup

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"sluice/core/objstore"
	"sluice/core/vfs"
	"sluice/edge/device"
	"sluice/edge/internal/staging"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// backUpJoined backs up a gateway that has every kind of key.
func backUpJoined(t *testing.T, includeKeys bool) (*Snapshot, *objstore.Store) {
	dir := t.TempDir()
	for _, name := range []string{"identity/gateway.pem", "identity/gateway.pem.next", "opcua-client.pem", "tls.key"} {
		writeFile(t, filepath.Join(dir, name), []byte("-----BEGIN RSA PRIVATE KEY-----"))
	}
	writeFile(t, filepath.Join(dir, "server.pem"), []byte("-----BEGIN CERTIFICATE-----"))
	writeFile(t, filepath.Join(dir, "buffer", "0.log"), []byte("readings"))
	_, err := device.StoreIn(dir).Authority()
	must(t, err)
	store, err := objstore.Open(vfs.OS, t.TempDir(), nil)
	must(t, err)
	s, _, err := Save(t.Context(), SaveOptions{FS: vfs.OS, Dir: dir, Store: store, IncludeKeys: includeKeys})
	must(t, err)
	must(t, SaveDevices(t.Context(), store, dir))
	return s, store
}

func TestBackupHasPrivateKeysOnlyOnRequest(t *testing.T) {
	key := regexp.MustCompile(`PRIVATE KEY|"key":"[^"]`)
	for includeKeys, want := range map[bool]int{false: 0, true: 3} {
		s, store := backUpJoined(t, includeKeys)
		objects, err := store.List(t.Context(), "")
		must(t, err)
		got := 0
		for _, o := range objects {
			data, err := store.Get(t.Context(), o.Name)
			must(t, err)
			if key.Match(data) {
				got++
			}
		}
		if got != want {
			t.Errorf("with IncludeKeys=%t, %d objects have a key, want %d", includeKeys, got, want)
		}
		omitted := []string{"devices.db", "identity/gateway.pem", "identity/gateway.pem.next", "opcua-client.pem",
			"tls.key"}
		if slices.Equal(s.OmittedKeys, omitted) == includeKeys {
			t.Errorf("with IncludeKeys=%t, the omitted keys are %q", includeKeys, s.OmittedKeys)
		}
	}
}

// Earlier releases always copied the identity. The restore fails at each rename in turn, and is then repeated.
func TestRestoreOnAHostThatHasJoined(t *testing.T) {
	s, store := backUpJoined(t, true)
	nothing := func(string) error { return nil }
	for failing := 1; ; failing++ {
		dir, disk, renames := t.TempDir(), vfs.NewFault(vfs.OS), 0
		writeFile(t, filepath.Join(dir, "identity", "gateway.pem"), []byte("new key"))
		disk.SetHook(func(op vfs.Op, _ string) error {
			if op != vfs.OpRename {
				return nil
			}
			renames++
			if renames == failing {
				return fs.ErrPermission
			}
			return nil
		})
		failure := s.Restore(t.Context(), store, disk, dir, nothing)
		if staging.Unfinished(vfs.OS, dir) != (failure != nil) {
			t.Fatalf("a gateway misjudges the restore that returned %v", failure)
		}
		if failure != nil {
			must(t, s.Restore(t.Context(), store, vfs.OS, dir, nothing))
		}
		for name, want := range map[string]string{"identity/gateway.pem": "new key", "buffer/0.log": "readings"} {
			if got, err := os.ReadFile(filepath.Join(dir, name)); !bytes.Equal(got, []byte(want)) {
				t.Errorf("%s has %q (%v), want %q", name, got, err, want)
			}
		}
		if err := s.Restore(t.Context(), store, vfs.OS, dir, nothing); !errors.Is(err, ErrNotEmpty) {
			t.Errorf("a restore over a finished one returned %v", err)
		}
		if failure == nil {
			return
		}
	}
}

// The service may try to start between a failed restore and its repetition.
func TestRestoreAfterARefusedStart(t *testing.T) {
	s, store := backUpJoined(t, false)
	for name, want := range map[string]error{"format": nil, "configuration.lock": nil, "devices.db": ErrNotEmpty} {
		dir := t.TempDir()
		err := s.Restore(t.Context(), store, vfs.OS, dir, func(string) error { return fs.ErrPermission })
		if !errors.Is(err, fs.ErrPermission) {
			t.Fatalf("the first restore returned %v", err)
		}
		writeFile(t, filepath.Join(dir, name), nil)
		err = s.Restore(t.Context(), store, vfs.OS, dir, func(string) error { return nil })
		if !errors.Is(err, want) {
			t.Errorf("with %s, the second restore returned %v, want %v", name, err, want)
		}
	}
}
