package controller

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"

	"sluice/core/hint"
	"sluice/core/meta"
	"sluice/core/shard"
	"sluice/core/vfs"
)

// ErrNotLost is returned by Rescue when a node that it should declare lost responds.
var ErrNotLost = errors.New("a node listed in --lost is running")

// RescueOptions configure Rescue. FS, DataDir and Lost are required.
type RescueOptions struct {
	FS      vfs.FS
	DataDir string
	// Lost are the nodes whose disks are permanently lost. They may already have been replaced.
	Lost []meta.NodeID
	// Begin performs the rescue. Without it, nothing is changed.
	Begin bool
	// Force continues although something that cannot be identified accepts connections at a lost node's address.
	Force bool
	// Join, Dial and TLSClient are as in Options.
	Join      []string
	Dial      func(ctx context.Context, network, addr string) (net.Conn, error)
	TLSClient func(names []string) *tls.Config
}

// Rescued is the result of Rescue.
type Rescued struct {
	Node meta.NodeID
	// Shards continue from this node's replica alone.
	Shards []shard.Survivor
	// Notes name the shards that are left to other nodes, and the nodes that could not be checked.
	Notes []string
}

// Rescue makes a stopped node the only member of its shards that have permanently lost their majority. It first
// contacts the other nodes, and leaves out the shards for which one of them has a leader or a newer replica.
// Errors wrap ErrInUse if the node is running, and ErrNotLost if a lost node is.
func Rescue(ctx context.Context, o RescueOptions) (Rescued, error) {
	if o.Dial == nil {
		o.Dial = new(net.Dialer).DialContext
	}
	return rescue(&o, func(f identityJSON) ([]*contact, error) {
		contacts := survey(ctx, &o, f)
		return contacts, ctx.Err() // an interrupted survey has found nobody
	})
}

// Survivors is Rescue without contacting any node. The caller must make sure that the lost nodes are not running.
func Survivors(
	fsys vfs.FS, dir string, lost []meta.NodeID, begin bool,
) (self meta.NodeID, found []shard.Survivor, err error) {
	o := &RescueOptions{FS: fsys, DataDir: dir, Lost: lost, Begin: begin}
	r, err := rescue(o, func(identityJSON) ([]*contact, error) { return nil, nil })
	return r.Node, r.Shards, err
}

func rescue(o *RescueOptions, contactNodes func(identityJSON) ([]*contact, error)) (r Rescued, err error) {
	f, err := readIdentity(o.FS, filepath.Join(o.DataDir, identityFile))
	if errors.Is(err, fs.ErrNotExist) {
		return r, fmt.Errorf("%s is not a node's data directory: %w", o.DataDir, err)
	}
	if err != nil {
		return r, err
	}
	r.Node = f.NodeID
	id, err := openIdentity(o.FS, o.DataDir, f.NodeID)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, id.close()) }()
	if slices.Contains(o.Lost, f.NodeID) {
		return r, fmt.Errorf("node %d cannot be listed in --lost, because the data directory being rescued "+
			"belongs to that node", f.NodeID)
	}
	found, err := shard.Survivors(o.FS, o.DataDir, id.server(), o.Lost, false)
	if err != nil {
		return r, err
	}
	contacts, err := contactNodes(f)
	if err != nil {
		return r, fmt.Errorf("contact the other nodes: %w", err)
	}
	p := rescuePlan{o: o, contacts: contacts, Rescued: r}
	for _, node := range o.Lost {
		if !slices.ContainsFunc(f.Peers, func(a address) bool { return a.ID == node }) {
			p.note("node %d in --lost is unknown to this node: check the id", node)
		}
	}
	for _, s := range found {
		p.consider(s)
	}
	if err := p.check(); err != nil {
		return r, err
	}
	if !o.Begin {
		return p.Rescued, nil
	}
	return p.Rescued, p.begin(id.server())
}

// rescuePlan chooses the shards to rescue, from the node's replicas and the responses of the running nodes.
type rescuePlan struct {
	o        *RescueOptions
	contacts []*contact
	gone     []meta.Server // the members that the chosen shards give up
	Rescued
}

// consider chooses a shard if it has no majority without the lost data directories, and no running node has a better
// replica. A replacement has another data directory than the member that it replaces, so it does not count.
func (p *rescuePlan) consider(s shard.Survivor) {
	gone := slices.DeleteFunc(slices.Clone(s.Members), func(m meta.Server) bool {
		return !slices.Contains(p.o.Lost, m.Node) ||
			slices.ContainsFunc(p.contacts, func(x *contact) bool { return x.who.Server == m })
	})
	if len(s.Members)-len(gone) > len(s.Members)/2 {
		return
	}
	name := fmt.Sprintf("shard %d", s.Shard)
	if s.Shard == meta.MetadataShard {
		name = "the metadata"
	}
	if x := p.with(s.Shard, func(_ *contact, r surveyReplica) bool { return r.Leads }); x != nil {
		p.note("%s is skipped: node %d leads it, and this node's replica is outdated", name, x.who.Server.Node)
		return
	}
	newer := func(x *contact, r surveyReplica) bool {
		return slices.Contains(s.Members, x.who.Server) &&
			cmp.Or(cmp.Compare(r.Term, s.Term), cmp.Compare(r.Index, s.Index)) > 0
	}
	if x := p.with(s.Shard, newer); x != nil {
		p.note("%s is skipped: node %d has newer entries; rescue it on that node", name, x.who.Server.Node)
		return
	}
	p.Shards, p.gone = append(p.Shards, s), append(p.gone, gone...)
}

// with returns a running node whose replica of a shard matches, or nil.
func (p *rescuePlan) with(id meta.ShardID, matches func(*contact, surveyReplica) bool) *contact {
	for _, x := range p.contacts {
		if r, ok := x.Replicas[id]; ok && matches(x, r) {
			return x
		}
	}
	return nil
}

func (p *rescuePlan) note(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

// check rejects the rescue if a lost node runs, unless it replaces a member that is given up or has not joined yet.
func (p *rescuePlan) check() error {
	for _, x := range p.contacts {
		node := x.who.Server.Node
		replaces := func(m meta.Server) bool { return m.Node == node }
		switch {
		case !x.identified() && slices.Contains(p.o.Lost, x.node) && !p.o.Force:
			return hint.With(
				fmt.Errorf("%w: the address of node %d accepts connections: %w", ErrNotLost, x.node, x.err),
				"if the nodes use TLS, pass this node's configuration file with --config. "+
					"If another program listens at that address, add --force")
		case !x.identified():
			p.note("the node at %s was not checked (if the nodes use TLS, pass --config): %v", x.addrs[0], x.err)
		case slices.Contains(p.o.Lost, node) && x.who.Cluster != "" && !slices.ContainsFunc(p.gone, replaces):
			return hint.With(
				fmt.Errorf("%w: node %d responds at %s; nothing was changed", ErrNotLost, node, x.addrs[0]),
				"start this node and run `sluice doctor`, which shows whether a rescue is needed")
		}
	}
	return nil
}

func (p *rescuePlan) begin(self meta.Server) error {
	if err := giveUp(p.o.FS, p.o.DataDir, p.gone); err != nil { // first: afterwards the shards no longer name them
		return err
	}
	for _, s := range p.Shards {
		if err := s.Begin(p.o.FS, p.o.DataDir, self, p.o.Lost); err != nil {
			return err
		}
	}
	return nil
}
