package controller

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"sluice/core/meta"
	"sluice/core/shard"
	"sluice/core/vfs"
)

// Survivors looks at the data directory of a node that does not run, see [shard.Survivors]. Errors wrap ErrInUse when it does.
func Survivors(fsys vfs.FS, dir string, lost []meta.NodeID, begin bool) (self meta.NodeID, found []shard.Survivor, err error) {
	f, err := readIdentity(fsys, filepath.Join(dir, identityFile))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil, fmt.Errorf("%s is not a node's data directory: %w", dir, err)
	}
	if err != nil {
		return 0, nil, err
	}
	id, err := openIdentity(fsys, dir, f.NodeID)
	if err != nil {
		return f.NodeID, nil, err
	}
	defer func() { err = errors.Join(err, id.close()) }()
	if slices.Contains(lost, f.NodeID) {
		return f.NodeID, nil, fmt.Errorf("node %d cannot be listed in --lost, because the data directory being rescued "+
			"belongs to that node", f.NodeID)
	}
	found, err = shard.Survivors(fsys, dir, id.server(), lost, false)
	if err != nil || !begin {
		return f.NodeID, found, err
	}
	var gone []meta.Server
	for _, s := range found {
		gone = append(gone, slices.DeleteFunc(slices.Clone(s.Members), func(m meta.Server) bool { return !slices.Contains(lost, m.Node) })...)
	}
	if err := giveUp(fsys, dir, gone); err != nil { // first: afterwards the shards no longer name them
		return f.NodeID, nil, err
	}
	found, err = shard.Survivors(fsys, dir, id.server(), lost, true)
	return f.NodeID, found, err
}
