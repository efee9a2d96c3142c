package doctor

import (
	"context"

	"sluice/bridge/fleet"
	"sluice/core/vfs"
)

// A core node's reserve where none is configured (docs/reference/settings-core.md). What a running node keeps is told
// by the check of all disks.
const (
	reserveUsual = 1 << 30
	reservePart  = 20 // of a smaller disk
)

// nearReserves: with less than so many times its reserve a disk is soon at it.
const nearReserves = 2

// Space checks what is free on the disk of the data directory.
func Space(m *Machine) Check {
	return Check{"disk-space", func(context.Context) []Finding {
		dir := existing(m.FS, m.Data)
		free, err := m.FS.Free(dir)
		if err != nil {
			return unseen("Correct the data directory, or run `sluice doctor` as its owner.", err)
		}
		size, err := vfs.Size(m.FS, dir)
		if err != nil {
			return unseen("Correct the data directory, or run `sluice doctor` as its owner.", err)
		}
		return judgeSpace(m.Data, free, size, m.reserve(size))
	}}
}

func (m *Machine) reserve(size uint64) uint64 {
	if m.ReserveBytes > 0 {
		return uint64(m.ReserveBytes)
	}
	return min(reserveUsual, size/reservePart)
}

func judgeSpace(dir string, free, size, reserve uint64) []Finding {
	const advice = "Free some space, or enlarge the disk."
	text := func(n uint64) string { return fleet.Bytes(int64(n)) }
	switch {
	case free == 0:
		return []Finding{failure(advice, "the disk of %s has no free space or no free inodes", dir)}
	case free < reserve:
		return []Finding{failure(advice, "%s of %s are free on the disk of %s, less than the reserve of %s "+
			"(`reserveBytes`): new writes may be rejected", text(free), text(size), dir, text(reserve))}
	case free/nearReserves < reserve:
		return []Finding{warning(advice, "%s of %s are free on the disk of %s, close to the reserve of %s "+
			"(`reserveBytes`)", text(free), text(size), dir, text(reserve))}
	}
	return fine("%s of %s are free on the disk of %s, the reserve is %s", text(free), text(size), dir, text(reserve))
}
