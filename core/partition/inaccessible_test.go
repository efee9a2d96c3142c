package partition

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/core/vfs"
)

// alone has a replica know that there is no other one.
func alone(o *Options) { o.Peers = func() []Peer { return nil } }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// refuse closes the paths that end in a name, and all below them, to the process. Rights of files would not stop a test that runs as root.
func refuse(name string) func(*testing.T, *vfs.Fault, string) func() {
	return func(_ *testing.T, disk *vfs.Fault, dir string) func() {
		disk.SetHook(func(op vfs.Op, path string) error {
			closed := filepath.Join(dir, name)
			if strings.HasPrefix(path, closed+"/") || path == closed && op != vfs.OpStat {
				return &fs.PathError{Op: op.String(), Path: path, Err: fs.ErrPermission}
			}
			return nil
		})
		return func() { disk.SetHook(nil) }
	}
}

// exchange puts something else in the place of a file or directory.
func exchange(name string, put func(path string) error) func(*testing.T, *vfs.Fault, string) func() {
	return func(t *testing.T, _ *vfs.Fault, dir string) func() {
		path, away := filepath.Join(dir, name), filepath.Join(t.TempDir(), "away")
		must(t, os.Rename(path, away))
		must(t, put(path))
		return func() { must(t, errors.Join(os.Remove(path), os.Rename(away, path))) }
	}
}

// TestInaccessibleDirectoryStopsNoShard: the only replica goes on without the files that it cannot use, and has every record again at the first start that can.
func TestInaccessibleDirectoryStopsNoShard(t *testing.T) {
	const first = "00000000000000000000.log"
	for name, closeIt := range map[string]func(*testing.T, *vfs.Fault, string) func(){
		"directory of another user":   refuse(""),
		"mark of another user":        refuse(metadataFile),
		"segment of another user":     refuse(first),
		"link to an unmounted disk":   exchange("", func(path string) error { return os.Symlink(path+".nowhere", path) }),
		"link to itself":              exchange("", func(path string) error { return os.Symlink(path, path) }),
		"directory in a file's place": exchange(first, func(path string) error { return os.Mkdir(path, 0o755) }),
	} {
		t.Run(name, func(t *testing.T) {
			disk, root := vfs.NewFault(vfs.OS), t.TempDir()
			r := &replica{tb: t, fs: disk, root: root, options: alone}
			r.open()
			defer func() { must(t, r.set.Close()) }()
			var e entries
			bad, good := Key{topicID("bad"), 0}, Key{topicID("good"), 0}
			write := func() {
				t.Helper()
				batch := testBatch{producer: -1, count: 2, value: "v"}.build()
				r.apply(e.log, e.add(1, EncodeAppend([]Append{{Key: bad, Batches: batch}, {Key: good, Batches: batch}})))
				must(t, r.set.Err())
			}
			has := func(k Key, want ...string) {
				t.Helper()
				p, _ := r.set.Get(k)
				if got := readAll(t, p, false); !slices.Equal(got, want) {
					t.Errorf("%s has %v, want %v", p.Name(), got, want)
				}
			}
			e.add(1, EncodeCreate(Create{Key: bad, Name: "bad"}))
			e.add(1, EncodeCreate(Create{Key: good, Name: "good"}))
			write()
			r.checkpoint()
			write() // the old file holds more than the checkpoint says

			must(t, r.set.Close())
			reopen := closeIt(t, disk, filepath.Join(root, "bad-0"))
			for range 2 {
				r.open()
				write()
				r.checkpoint()
				p, _ := r.set.Get(bad)
				if _, err := p.Read(0, 1000, false); !errors.Is(err, ErrMissing) || p.LostUntil() != 2 || !r.set.Servable() {
					t.Errorf("read: %v; lost until %d; servable %t", err, p.LostUntil(), r.set.Servable())
				}
				must(t, r.set.Close())
			}
			reopen()

			for range 2 {
				r.open()
				has(good, "0+2", "2+2", "4+2", "6+2")
				has(bad, "0+2", "2+2", "4+2", "6+2")
				must(t, r.set.o.Dirs.GivePlainNames())
				p, _ := r.set.Get(bad)
				if got := r.set.o.Dirs.where(p.dir); got != filepath.Join(root, "bad-0") || !r.set.Whole() {
					t.Errorf("lives in %s, whole %t", got, r.set.Whole())
				}
				must(t, r.set.Close())
			}
		})
	}
}

// A power cut has left a directory without its mark, and the name is too long to be set aside with a suffix.
func TestLongNameThatCannotBeSetAside(t *testing.T) {
	root, name := t.TempDir(), strings.Repeat("n", 249)
	must(t, os.Mkdir(filepath.Join(root, name+"-0"), 0o755))
	d, err := NewDirs(vfs.OS, root)
	must(t, err)
	c := claim{key: Key{topicID("1"), 0}, shard: testShard}
	if path, _, err := d.claim(c, name, true); err != nil || filepath.Base(path) != ownDir(c, name) {
		t.Errorf("lives in %s: %v", path, err)
	}
}
