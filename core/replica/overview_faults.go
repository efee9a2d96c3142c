package replica

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"sluice/core/controller"
	"sluice/core/meta"
	"sluice/core/shard"
)

// StoppedReplica is a replica that has stopped on a running node, after a disk error or because it is corrupt.
type StoppedReplica struct {
	Node  meta.NodeID `json:"node"`
	Cause string      `json:"cause"`
	// Corrupt is set if its Raft log or checkpoint cannot be read.
	Corrupt bool `json:"corrupt,omitempty"`
}

// Outage explains why a shard has no leader, from the newest replica that is still running.
type Outage struct {
	// Survivor has that replica. A rescue of the shard belongs on this node.
	Survivor meta.NodeID `json:"survivor"`
	// Replaced are the voters whose data directory is gone, and Down the others that do not respond.
	Replaced []meta.NodeID `json:"replaced,omitempty"`
	Down     []meta.NodeID `json:"down,omitempty"`
	// NeedsRescue is set if there is no majority without Replaced, and NeedsNodes if there is none without both.
	NeedsRescue bool `json:"needsRescue,omitempty"`
	NeedsNodes  bool `json:"needsNodes,omitempty"`
}

// faultReport is a replica that has stopped or knows of no leader. An empty replica has no members.
type faultReport struct {
	Stopped string        `cbor:"1,keyasint,omitempty"`
	Members []voterReport `cbor:"2,keyasint,omitempty"`
	Term    uint64        `cbor:"3,keyasint,omitempty"` // of its last entry
	Index   uint64        `cbor:"4,keyasint,omitempty"`
	Corrupt bool          `cbor:"5,keyasint,omitempty"`
}

// faults returns this node's replicas that have stopped or know of no leader, including the metadata's.
func (h *Host) faults() map[meta.ShardID]faultReport {
	out := make(map[meta.ShardID]faultReport)
	for _, g := range h.groups.Groups() {
		if _, _, led := g.Leader(); !led {
			out[g.ID()] = leaderlessReport(g)
		}
	}
	for _, r := range h.Recoveries().Status() {
		out[r.Shard] = faultReport{Stopped: r.Cause, Corrupt: r.Damaged}
	}
	return out
}

func leaderlessReport(g *shard.Group) (f faultReport) {
	f.Term, f.Index = g.LastEntry()
	for _, m := range g.Replicas() {
		f.Members = append(f.Members, voterReport{m.Server, m.Voter})
	}
	return f
}

// addFaults corrects a shard's overview by what its replicas report. The metadata only has the last leader's report.
func (h *Host) addFaults(o *ShardOverview, reports map[meta.NodeID]*nodeReport) {
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		f, faulty := reports[node].Faults[o.ID]
		switch {
		case !faulty:
			continue
		case f.Stopped != "":
			o.Stopped = append(o.Stopped, StoppedReplica{node, f.Stopped, f.Corrupt})
		case len(f.Members) == 0:
			o.Empty = append(o.Empty, node)
		}
		if len(f.Members) == 0 {
			o.InSync = slices.DeleteFunc(o.InSync, func(n meta.NodeID) bool { return n == node })
		}
		if o.Leader == node {
			o.Leader = meta.NoNode
			if said := leaderReport(o.ID, reports); said != nil {
				o.Leader = said.leader
			}
		}
	}
	if o.Leader == meta.NoNode && !o.Lost {
		o.Outage = h.outage(o.ID, reports)
	}
}

// outage returns nil if no running voter of the shard is without a leader.
func (h *Host) outage(id meta.ShardID, reports map[meta.NodeID]*nodeReport) *Outage {
	var o *Outage
	var newest faultReport
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		f := reports[node].Faults[id]
		votes := slices.Contains(f.Members, voterReport{reports[node].Server, true})
		if votes && (o == nil || cmp.Or(cmp.Compare(f.Term, newest.Term), cmp.Compare(f.Index, newest.Index)) > 0) {
			o, newest = &Outage{Survivor: node}, f
		}
	}
	if o == nil {
		return nil
	}
	voters := slices.DeleteFunc(slices.Clone(newest.Members), func(m voterReport) bool { return !m.Voter })
	for _, m := range voters {
		switch r := reports[m.Server.Node]; {
		case h.isReplaced(m.Server, r):
			o.Replaced = append(o.Replaced, m.Server.Node)
		case r == nil:
			o.Down = append(o.Down, m.Server.Node)
		}
	}
	o.NeedsRescue = len(voters)-len(o.Replaced) <= len(voters)/2
	o.NeedsNodes = len(voters)-len(o.Replaced)-len(o.Down) <= len(voters)/2
	return o
}

// isReplaced reports whether a member's node has another data directory now, or was removed. r is nil if the node has
// not responded.
func (h *Host) isReplaced(m meta.Server, r *nodeReport) bool {
	if r != nil && r.Server.Incarnation != "" {
		return r.Server != m
	}
	n, known := h.Image().Node(m.Node)
	return h.Image().Unregistered(m) || known && slices.Contains(n.Former, m.Incarnation)
}

// others returns the other nodes of the cluster. A node that starts without a quorum may have no image yet, but its
// Raft log names the members.
func (h *Host) others() (out []meta.NodeID) {
	for _, n := range h.Image().Nodes() {
		out = append(out, n.ID)
	}
	if g := h.Metadata(); g != nil && !h.isCurrent() {
		for _, m := range g.Replicas() {
			out = append(out, m.Server.Node)
		}
	}
	slices.Sort(out)
	return slices.DeleteFunc(slices.Compact(out), func(id meta.NodeID) bool { return id == h.Self() })
}

// starting returns why this node's view of the cluster may be incomplete, or "" once the node is ready.
func (h *Host) starting() string {
	select {
	case <-h.Ready():
		return ""
	default:
	}
	if err := h.Alone(); err != nil {
		return err.Error()
	}
	return "it has not caught up with the cluster's metadata"
}

// reportStopped removes this node's stopped replicas from the metadata's leader and in-sync replicas, where no other
// leader does it. Clients would otherwise be sent here for as long as the replica stays stopped.
func (h *Host) reportStopped(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, dutyTimeout)
	defer cancel()
	for _, r := range h.Recoveries().Status() {
		s := h.Image().Shard(r.Shard)
		if s == nil || time.Since(r.Since) < leaderlessFor || !slices.Contains(s.ISR, h.Self()) ||
			s.Leader != h.Self() && s.Leader != meta.NoNode {
			continue
		}
		isr := slices.DeleteFunc(slices.Clone(s.ISR), func(n meta.NodeID) bool { return n == h.Self() })
		report := &meta.ReportShard{Shard: s.ID, Term: s.Term, Leader: meta.NoNode, ISR: isr}
		if err := controller.OneError(h.Submit(ctx, report)); err != nil {
			h.log.Debug("cannot report a stopped replica to the controller", "shard", s.ID, "err", err)
			return
		}
	}
}
