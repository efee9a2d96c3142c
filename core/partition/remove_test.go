package partition

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"sluice/core/meta"
	"sluice/core/vfs"
)

// TestForeignFilesOutliveTheirPartition: however a partition's directory goes, only the node's own files do, and the partition can live and go again.
func TestForeignFilesOutliveTheirPartition(t *testing.T) {
	c, next := claim{key: Key{topicID("1"), 0}, shard: testShard}, claim{key: Key{topicID("2"), 0}, shard: testShard + 1}
	deleted := func(d *Dirs, path string, between func() error) error {
		aside, err := d.setAside(c, "t", path)
		return errors.Join(err, between(), d.remove(aside))
	}
	successor := func(d *Dirs) error {
		_, _, err := d.claim(next, "t", true)
		return err
	}
	for _, test := range []struct {
		name   string
		remove func(d *Dirs, path string) error
		want   []string
	}{
		{"deleted", func(d *Dirs, path string) error { return deleted(d, path, func() error { return nil }) }, []string{"t-0", "t-0.kept"}},
		{"deleted and created again", func(d *Dirs, path string) error {
			return deleted(d, path, func() error { return successor(d) })
		}, []string{"t-0.kept", "t-0.2.kept"}},
		{"shard removed", func(d *Dirs, path string) error { d.release(path); return d.RemoveShard(testShard) }, []string{"t-0", "t-0.kept"}},
		{"set aside", func(d *Dirs, path string) error {
			if filepath.Base(path) != "t-0" {
				return deleted(d, path, func() error { return nil })
			}
			d.release(path)
			errs := []error{successor(d)}
			for _, later := range []time.Duration{0, StrayKeep} {
				_, err := d.RemoveStrays(time.Unix(0, 0).Add(later), func(meta.ShardID, bool) bool { return false })
				errs = append(errs, err)
			}
			return errors.Join(errs...)
		}, []string{"t-0.kept", "t-0.2.kept"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			root := t.TempDir()
			d, err := NewDirs(vfs.OS, root)
			must(t, err)
			for life, kept := range test.want {
				path, _, err := d.claim(c, "t", true)
				must(t, err)
				must(t, os.Mkdir(filepath.Join(path, "photos"), 0o755))
				for _, name := range []string{"00000000000000000000.log", "00000000000000000000.log.bak", "photos/a.jpg"} {
					must(t, os.WriteFile(filepath.Join(path, name), fmt.Append(nil, life), 0o644))
				}
				must(t, test.remove(d, path))
				names, err := vfs.OS.List(filepath.Join(root, kept))
				if want := []string{"00000000000000000000.log.bak", "photos"}; err != nil || !slices.Equal(names, want) {
					t.Errorf("%s holds %v, want %v: %v", kept, names, want, err)
				}
			}
			for life, kept := range test.want {
				if got, err := os.ReadFile(filepath.Join(root, kept, "photos/a.jpg")); err != nil || string(got) != fmt.Sprint(life) {
					t.Errorf("%s: %q, %v", kept, got, err)
				}
			}
		})
	}
}
