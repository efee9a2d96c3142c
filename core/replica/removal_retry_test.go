package replica

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"sluice/core/internal/memnet"
	"sluice/core/meta"
	"sluice/core/vfs"
)

// A disk error interrupts the removal of an open replica. The next attempt must still delete its partitions.
func TestRetriedRemovalDeletesPartitions(t *testing.T) {
	synctest.Test(t, retriedRemovalDeletesPartitions)
}

func retriedRemovalDeletesPartitions(t *testing.T) {
	network := new(memnet.Network)
	o := options(1)
	disk := vfs.NewFault(o.FS)
	o.FS, o.OpenListener, o.Dial = disk, network.Listen, network.Dial
	from := start(t, o)
	from.create(plain("t"))
	served(t, []*member{from}, "t")
	o = options(2, from.Addr())
	o.OpenListener, o.Dial = network.Listen, network.Dial
	to := start(t, o)

	var failed atomic.Bool
	disk.SetHook(func(_ vfs.Op, name string) error {
		if strings.HasSuffix(name, ".mark.tmp") && failed.CompareAndSwap(false, true) {
			return syscall.EIO
		}
		return nil
	})
	id := from.Image().Topic("t").Partitions[0].Shard
	from.eventually("the move to be accepted", func() bool {
		return from.MoveShard(t.Context(), id, []meta.NodeID{to.Self()}) == nil
	})
	from.eventually("a failed removal", failed.Load)
	onlyWanted(t, from)
}
