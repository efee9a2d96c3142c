package objstore

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice/core/vfs"
)

func lookup(env map[string]string) func(string) string {
	return func(name string) string { return env[name] }
}

func open(t *testing.T, location string, env map[string]string) *Store {
	t.Helper()
	v, err := Open(vfs.OS, location, lookup(env))
	must(t, err)
	if s, ok := v.backend.(*s3); ok {
		s.backoff = time.Millisecond
	}
	return v
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want one with %q", err, text)
	}
}

func TestDamage(t *testing.T) {
	dir, ctx := t.TempDir(), context.Background()
	v := open(t, dir, nil)
	name, err := v.Put(ctx, "a", []byte("readings"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name), []byte("Readings"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := v.Get(ctx, name); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a changed file gives %v", err)
	}
}

func TestFullDisk(t *testing.T) {
	dir, disk := t.TempDir(), vfs.NewFault(vfs.OS)
	v, err := Open(disk, dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	disk.SetHook(func(op vfs.Op, _ string) error {
		if op == vfs.OpWrite {
			return syscall.ENOSPC
		}
		return nil
	})
	if _, err := v.Put(context.Background(), "a", []byte("x")); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("the error is %v", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestLocationIsSymbolicLink(t *testing.T) {
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	must(t, os.Symlink(dir, link))
	v := open(t, link, nil)
	name, err := v.Put(t.Context(), "states/a", nil)
	must(t, err)
	must(t, os.Symlink(dir, filepath.Join(dir, "loop")))
	if found, err := v.List(t.Context(), ""); err != nil || len(found) != 1 || found[0].Name != name {
		t.Errorf("listed %v, %v; want %s", found, err, name)
	}
}

func TestInvalidConfiguration(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "empty.pem")
	must(t, os.WriteFile(empty, nil, 0o600))
	for _, c := range []struct{ location, variable, value, want string }{
		{"s3://", "", "", "the URL has no bucket name"},
		{"s3://a bucket", "", "", "invalid bucket name"},
		{"ftp://host/dir", "", "", "ftp is not supported"},
		{"s3://backups", "AWS_ENDPOINT_URL", "store:9000", `"store:9000": must be http://`},
		{"s3://backups", "AWS_S3_ADDRESSING_STYLE", "dns", `"dns": must be auto, path or virtual`},
		{"s3://backups", "AWS_CA_BUNDLE", empty, "contains no certificate"},
		{"s3://backups", "AWS_SECRET_ACCESS_KEY", "", "AWS_SECRET_ACCESS_KEY must be set"},
	} {
		env := map[string]string{"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b", c.variable: c.value}
		_, err := Open(vfs.OS, c.location, lookup(env))
		wantError(t, err, c.want)
	}
}

func TestDirectoryReadsThroughItsFileSystem(t *testing.T) {
	mem, ctx := vfs.NewMem(), t.Context()
	s, err := Open(mem, "/store", nil)
	if err == nil {
		err = errors.Join(s.Swap(ctx, "a/b", []byte("text"), ""), vfs.WriteFile(mem, "/store/a/c.X.tmp", nil))
	}
	if err != nil {
		t.Fatal(err)
	}
	part := make([]byte, 2)
	data, _, errLoad := s.Load(ctx, "a/b")
	_, errRead := s.ReadAt(ctx, "a/b", part, 2)
	got := fmt.Sprintf("%s %s %v", data, part, errors.Join(errLoad, errRead))
	for _, files := range []iter.Seq2[Object, error]{s.Files(ctx, ""), s.Files(ctx, "none"), s.AllFiles(ctx, "a")} {
		for o, err := range files {
			got += fmt.Sprint(" ", o, err)
		}
	}
	if want := "text xt <nil> {a/b 4} <nil> {a/b 4} <nil> {a/c.X.tmp 0} <nil>"; got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
}
