package shard

import (
	"slices"
	"testing"

	"sluice/core/vfs"
)

func TestSweepLeavesFilesOfOthers(t *testing.T) {
	disk := vfs.NewMem()
	for _, name := range []string{"3", "4.new", "5.removed", "notes.new", "3.copy.removed"} {
		if err := disk.MkdirAll("/data/shards/" + name); err != nil {
			t.Fatal(err)
		}
	}
	n := &Node{o: Options{FS: disk, Dir: "/data"}}
	if err := n.sweep(); err != nil {
		t.Fatal(err)
	}
	if left, err := disk.List("/data/shards"); err != nil || !slices.Equal(left, []string{"3", "3.copy.removed", "notes.new"}) {
		t.Errorf("left are %v: %v", left, err)
	}
}
