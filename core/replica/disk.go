package replica

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"sluice/core/meta"
	"sluice/core/shard"
	"sluice/core/vfs"
	"sluice/core/wait"
)

const (
	// diskInterval is how often a node looks at its own disk and asks the others about theirs.
	diskInterval = 500 * time.Millisecond
	// askTimeout is how long it waits for one of them.
	askTimeout = time.Second
	// diskIntervalNear is the same while a disk has less than nearReserves times its reserve left: a disk that takes 400 MB a
	// second loses 40 MB between the look and the answer.
	diskIntervalNear = 50 * time.Millisecond
	nearReserves     = 4
	// diskIntervalFar is the same while every disk has farBytes more than its reserve: more than a disk takes in that time.
	diskIntervalFar = 2 * time.Second
	farBytes        = 8 << 30
	// diskForget is how long an answer counts. A node that is down cannot meet a full disk, and the others go on without it.
	diskForget = 3 * time.Second
	// A node's reserve, when it is not configured, is a twentieth of its disk, at most 1 GiB.
	reservePart     = 20
	reserveBytesMax = 1 << 30
	// smallDiskPart of a disk is the most that is reserved for what the node's shards may have in flight: a small disk is there to
	// be used. It is said in the log that a burst could fill it.
	smallDiskPart = 2
	// lowPart and fullPart of the reserve: a disk is low below the reserve until a lowPart more is free, and full below a fullPart.
	// Without the distance a disk at its reserve would refuse and accept in turns.
	lowPart  = 8
	fullPart = 4
	// spentPart of the reserve: with less left a disk takes no more writes worth mentioning. See spent.
	spentPart = 16
	// writtenTimes is how often a record is written: to the log, and to its segment.
	writtenTimes = 2
	// relieveInterval separates checkpoints that are taken to get space back.
	relieveInterval = 5 * time.Second
)

// DiskState is what a node says of the disk that holds its data.
type DiskState struct {
	FreeBytes    uint64 `cbor:"1,keyasint"`
	ReserveBytes uint64 `cbor:"2,keyasint"`
	// Low: less than the reserve is left. No records are taken for shards that have no majority without such disks.
	Low bool `cbor:"3,keyasint,omitempty"`
	// Full: less than a quarter of the reserve is left. The same goes for group offsets, and what the node leads is handed over.
	Full bool `cbor:"4,keyasint,omitempty"`
}

// NodeDisk is a node's disk as last heard of.
type NodeDisk struct {
	Node meta.NodeID
	DiskState
	heard time.Time
	since int64 // what had been admitted, and written, when it was asked: the rest is yet to come
}

// spent tells whether there is so little left that replicas there are about to stop for want of space, if they have not. They
// come back by themselves when there is some.
func (d *DiskState) spent() bool { return d.FreeBytes < d.ReserveBytes/spentPart }

// near tells whether the disk may be low soon.
func (d *DiskState) near() bool { return d.FreeBytes/nearReserves < d.ReserveBytes }

// next is the state after free has been seen.
func (d *DiskState) next(free, reserve uint64) DiskState {
	n := DiskState{FreeBytes: free, ReserveBytes: reserve}
	n.Low = free < reserve || d.Low && free < reserve+reserve/lowPart
	n.Full = free < reserve/fullPart || d.Full && free < (reserve+reserve/lowPart)/fullPart
	return n
}

// reserveOf is what a node keeps free: as configured, or by the size of its disk and what its replicas may still write when no more
// records are taken.
func reserveOf(configured int64, size uint64, replicas int) uint64 {
	if configured > 0 {
		return uint64(configured)
	}
	return max(min(reserveBytesMax, size/reservePart), min(inFlight(replicas), size/smallDiskPart))
}

func inFlight(replicas int) uint64 { return uint64(replicas) * shard.ReplicaInFlightBytes }

// disks knows the state of this node's disk and of those that its shards have other voters on. Each node asks for itself, so that
// a shard's leader knows also while nobody leads the metadata.
type disks struct {
	h *Host

	mu struct {
		sync.Mutex
		known  map[meta.NodeID]NodeDisk
		asking map[meta.NodeID]bool
		failed bool // the last look at this node's disk
		scarce bool // it has been said that the reserve is less than what may be in flight
	}
	// tight is known while one of these disks is low or near it, and nil otherwise: what every produce request asks.
	tight atomic.Pointer[map[meta.NodeID]NodeDisk]
	// admitted bytes of records there have been, and admitting are those of them that are not yet given to their shards.
	admitted, admitting atomic.Int64
	spare               spare
	partitionsMax       atomic.Int64 // see placement.Room
	space               atomic.Pointer[measuredSpace]

	// The rest belongs to run and the goroutine that it starts.
	relieved   map[meta.ShardID]uint64 // applied index at the last checkpoint for space
	relievedAt time.Time
	relieving  atomic.Bool
}

func newDisks(h *Host) *disks {
	d := &disks{h: h, relieved: make(map[meta.ShardID]uint64)}
	d.mu.known, d.mu.asking = make(map[meta.NodeID]NodeDisk), make(map[meta.NodeID]bool)
	return d
}

// LowDisk returns a voter of a shard whose disk has less than its reserve left, when there are so many of these that the others are no
// majority. The shard's leader takes no records then, so that a majority never meets full disks.
func (h *Host) LowDisk(id meta.ShardID) (NodeDisk, bool) {
	return h.disks.find(id, func(d *NodeDisk) bool { return d.Low })
}

// FullDisk is LowDisk for a quarter of the reserve, where not even group offsets are taken any more. What frees space (deletions)
// always is.
func (h *Host) FullDisk(id meta.ShardID) (NodeDisk, bool) {
	return h.disks.find(id, func(d *NodeDisk) bool { return d.Full })
}

// Admit asks whether a shard may take so many bytes of records now, and counts them until Admitted. It refuses what LowDisk would
// once all that has been admitted since the last look at each disk is written.
func (h *Host) Admit(id meta.ShardID, bytes int64) (low NodeDisk, refused bool) {
	h.disks.admitting.Add(bytes)
	admitted := h.disks.admitted.Add(bytes)
	return h.disks.find(id, func(d *NodeDisk) bool {
		return d.Low || int64(d.FreeBytes)-writtenTimes*(admitted-d.since) < int64(d.ReserveBytes)
	})
}

// Admitted is called when what Admit counted has been proposed, or never will be.
func (h *Host) Admitted(bytes int64) { h.disks.admitting.Add(-bytes) }

// written is how much of what was admitted has certainly been written. What goes from one count to the next in between is counted
// twice, which does no harm.
func (d *disks) written() int64 {
	n := d.admitted.Load() - d.admitting.Load()
	for _, r := range d.h.replicaMap() {
		n -= r.group.InFlightBytes()
	}
	return n
}

// find returns a voter of a shard whose disk meets a condition, when the shard would have no majority without such disks. One of three holds up
// nobody: when nothing is left there, its replica stops, and catches up when there is space.
//
// A voter that does not answer may be back soon, so it counts only beside a full disk: if that one's replica stopped too, nobody could
// commit the deletion that makes room. And a leader whose own disk has nothing left takes nothing until another one leads.
func (d *disks) find(id meta.ShardID, is func(*NodeDisk) bool) (found NodeDisk, holds bool) {
	tight := d.tight.Load()
	if tight == nil {
		return NodeDisk{}, false
	}
	s := d.h.Image().Shard(id)
	if s == nil {
		return NodeDisk{}, false
	}
	such, full, silent := 0, 0, 0
	for _, v := range s.Voters {
		at, heard := (*tight)[v.Node]
		switch {
		case !heard:
			silent++
			continue
		case !is(&at):
			continue
		case v.Node == d.h.Self() && at.spent():
			return at, true
		}
		if such++; such == 1 {
			found = at
		}
		if at.Full {
			full++
		}
	}
	minority := (len(s.Voters) - 1) / 2 // as many may be without space
	return found, such > minority || full > 0 && full+silent > minority
}

// full tells whether a node's disk has hardly anything left, as far as this node knows: others lead better.
func (d *disks) full(node meta.NodeID) bool {
	tight := d.tight.Load()
	return tight != nil && (*tight)[node].Full
}

// own returns the state of this node's disk, nil before it has been looked at.
func (d *disks) own() *DiskState {
	d.mu.Lock()
	defer d.mu.Unlock()
	own, ok := d.mu.known[d.h.Self()]
	if !ok {
		return nil
	}
	return &own.DiskState
}

// all returns what is known, by node.
func (d *disks) all() []NodeDisk {
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []NodeDisk
	for _, n := range d.h.Image().Nodes() {
		if known, ok := d.mu.known[n.ID]; ok {
			out = append(out, known)
		}
	}
	return out
}

// run keeps the states until ctx ends.
func (d *disks) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for ctx.Err() == nil {
		d.look()
		d.keepSpare()
		for _, node := range d.peers() {
			if d.begin(node) {
				wg.Go(func() { d.ask(ctx, node) })
			}
		}
		d.forget(time.Now().Add(-diskForget))
		d.relieve(ctx, &wg)
		wait.Sleep(ctx, shard.UntilEven(d.interval()))
	}
}

// interval is short while any disk is near its reserve, and long while all are far from it.
func (d *disks) interval() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	far := len(d.mu.known) > 0
	for _, known := range d.mu.known {
		if known.near() {
			return diskIntervalNear
		}
		far = far && known.FreeBytes > known.ReserveBytes+farBytes
	}
	if far {
		return diskIntervalFar
	}
	return diskInterval
}

// look reads this node's free space. When that fails, the last state stays.
func (d *disks) look() {
	since := d.written()
	free, err := d.h.o.FS.Free(d.h.o.DataDir)
	var size uint64
	if err == nil {
		size, err = vfs.Size(d.h.o.FS, d.h.o.DataDir)
	}
	d.mu.Lock()
	failed := d.mu.failed
	d.mu.failed = err != nil
	last := d.mu.known[d.h.Self()]
	d.mu.Unlock()
	switch {
	case err != nil && !failed:
		d.h.log.Warn("cannot read the free disk space", "dir", d.h.o.DataDir, "err", err)
	case err == nil && failed:
		d.h.log.Info("the free disk space can be read again", "dir", d.h.o.DataDir)
	}
	if err != nil {
		return
	}
	d.countPartitionsMax()
	replicas := len(d.h.replicaMap())
	reserve := reserveOf(d.h.o.ReserveBytes, size, replicas)
	d.learn(d.h.Self(), last.next(free, reserve), since)
	d.warnScarce(reserve, inFlight(replicas))
}

// warnScarce says once that the reserve promises less than it should.
func (d *disks) warnScarce(reserve, need uint64) {
	d.mu.Lock()
	first := reserve < need && !d.mu.scarce
	d.mu.scarce = d.mu.scarce || first
	d.mu.Unlock()
	if first {
		d.h.log.Warn("the reserved disk space (reserveBytes) is less than the maximum size of this node's "+
			"in-flight writes; a burst of writes can fill the disk",
			"reserve", reserve, "inFlight", need)
	}
}

// peers are the other voters of the shards that have a replica here.
func (d *disks) peers() []meta.NodeID {
	self, seen := d.h.Server(), make(map[meta.NodeID]bool)
	var out []meta.NodeID
	for _, s := range d.h.Image().Shards() {
		if !s.Has(self) {
			continue
		}
		for _, v := range s.Voters {
			if v.Node != self.Node && !seen[v.Node] {
				seen[v.Node] = true
				out = append(out, v.Node)
			}
		}
	}
	return out
}

// begin tells whether to ask a node now: one that hangs is asked once at a time, and holds nobody else up.
func (d *disks) begin(node meta.NodeID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.asking[node] {
		return false
	}
	d.mu.asking[node] = true
	return true
}

func (d *disks) ask(ctx context.Context, node meta.NodeID) {
	call, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var pong struct { // the part of the answer that is about the disk
		Server meta.Server `cbor:"1,keyasint"`
		Disk   *DiskState  `cbor:"3,keyasint"`
	}
	since := d.written()
	if err := d.h.Peers().Call(call, node, "ping", nil, &pong); err == nil && pong.Server.Node == node && pong.Disk != nil {
		d.learn(node, *pong.Disk, since)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.mu.asking, node)
}

// learn takes a node's state and logs what it changes.
func (d *disks) learn(node meta.NodeID, now DiskState, since int64) {
	d.mu.Lock()
	last := d.mu.known[node]
	d.mu.known[node] = NodeDisk{Node: node, DiskState: now, heard: time.Now(), since: since}
	d.publishLocked()
	d.mu.Unlock()
	log := d.h.log.With("disk", node, "free", now.FreeBytes, "reserve", now.ReserveBytes)
	if now.spent() && !last.spent() {
		log.Warn("disk is full; the shard replicas on this disk stop until space is freed")
	}
	switch {
	case now.Full && !last.Full:
		log.Warn("disk is nearly full, so shard leadership is moving to other nodes. " +
			"Writes and offset commits need free disk space on a majority of a shard's replicas")
		d.h.Tick().Notify() // what is led here is handed over at once
	case now.Low && !last.Low:
		log.Warn("disk space is low; a shard accepts records only if a majority of its " +
			"replicas have enough disk space")
	case now.Low && last.Full && !now.Full:
		log.Info("free disk space has increased, but is still low")
	case last.Low && !now.Low:
		log.Info("disk space has recovered")
	}
}

// publishLocked renews tight.
func (d *disks) publishLocked() {
	for _, known := range d.mu.known {
		if known.Low || known.near() {
			tight := maps.Clone(d.mu.known)
			d.tight.Store(&tight)
			return
		}
	}
	d.tight.Store(nil)
}

// forget drops what other nodes said before a time.
func (d *disks) forget(before time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for node, known := range d.mu.known {
		if node == d.h.Self() || known.heard.After(before) {
			continue
		}
		delete(d.mu.known, node)
		if known.Low {
			d.h.log.Info("a node with low disk space is not responding", "disk", node)
		}
	}
	d.publishLocked()
}

// relieve takes checkpoints while this node's disk is low: what was deleted, and the logs' heads, go from the disk with the next one,
// which without new records would be long in coming.
func (d *disks) relieve(ctx context.Context, wg *sync.WaitGroup) {
	if own := d.own(); own == nil || !own.Low || time.Since(d.relievedAt) < relieveInterval || !d.relieving.CompareAndSwap(false, true) {
		return
	}
	d.relievedAt = time.Now()
	wg.Go(func() {
		defer d.relieving.Store(false)
		for id, r := range d.h.replicaMap() {
			applied := r.group.AppliedIndex()
			if ctx.Err() != nil || r.group.Err() != nil || applied == d.relieved[id] {
				continue
			}
			if err := r.group.Checkpoint(ctx); err != nil {
				d.h.log.Debug("checkpoint to free disk space failed", "shard", id, "err", err)
				continue
			}
			d.relieved[id] = applied
		}
	})
}

// count returns how many of the known disks are low, for the metrics.
func (d *disks) count() int {
	n := 0
	if tight := d.tight.Load(); tight != nil {
		for _, at := range *tight {
			if at.Low {
				n++
			}
		}
	}
	return n
}

// UsableBytes returns how many of the free bytes of this node's disk are there for records: none while the disk is low.
func (h *Host) UsableBytes(free uint64) uint64 {
	if own := h.disks.own(); own != nil && own.Low {
		return 0
	}
	return free
}
