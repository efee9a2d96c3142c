package replica

import (
	"context"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"sluice/core/meta"
	"sluice/core/placement"
)

const (
	// overviewTimeout is how long an overview waits for a node: it shall also be given while one hangs.
	overviewTimeout = time.Second
	// rateWindow is over what time the rate of a copy is taken.
	rateWindow = 2 * time.Second
)

// Overview is the state of the cluster's members as far as the nodes that answer know it.
type Overview struct {
	Cluster string `json:"cluster"`
	// Balancing: replicas and leaders are being spread. AutoBalance: that begins by itself.
	Balancing   bool `json:"balancing"`
	AutoBalance bool `json:"autoBalance"`
	// Level is that of the formats that the cluster writes, Newest what the node that answers can read: see meta.Level.
	Level  meta.Level      `json:"level"`
	Newest meta.Level      `json:"newestLevel"`
	Nodes  []NodeOverview  `json:"nodes"`
	Shards []ShardOverview `json:"shards"`
	// Blocked are replicas that should leave their node, and no other can take them.
	Blocked []placement.BlockedReplica `json:"blocked,omitempty"`
	// Starting is why the node that responds has not finished starting. The overview may be incomplete or outdated.
	Starting string `json:"starting,omitempty"`
	// MetadataOutage is set while the metadata has no leader.
	MetadataOutage *Outage `json:"metadataOutage,omitempty"`
}

// NodeOverview is one node.
type NodeOverview struct {
	ID    meta.NodeID `json:"id"`
	Addr  string      `json:"addr"`
	Name  string      `json:"name,omitempty"` // addr, by name
	Kafka string      `json:"kafka"`
	// Listeners are the addresses that clients are told, by the name of the listener, where there are several.
	Listeners map[string]string `json:"listeners,omitempty"`
	HTTP      string            `json:"http,omitempty"`
	Rack      string            `json:"rack,omitempty"`
	// State is live, dead, or silent: it did not answer this overview.
	State    string `json:"state"`
	Draining bool   `json:"draining"`
	Version  string `json:"version,omitempty"`
	// Level is the newest that the node can read, 0 when it did not answer.
	Level meta.Level `json:"level,omitempty"`
	// Replicas are those it shall have and those it has still to delete; Leaders the shards that it leads.
	Replicas int `json:"replicas"`
	Leaders  int `json:"leaders"`
	// Deleting are those of Replicas that no shard needs any more. A dead node deletes them when it returns.
	Deleting int `json:"deleting,omitempty"`
	// Metadata is its part in the metadata group: leader, voter, or follower, which has no vote.
	Metadata      string  `json:"metadata"`
	DiskFreeBytes *uint64 `json:"diskFreeBytes,omitempty"`
	// DiskReserveBytes are to stay free. DiskLow: less is, see DiskState.
	DiskReserveBytes uint64 `json:"diskReserveBytes,omitempty"`
	DiskLow          bool   `json:"diskLow,omitempty"`
	// DataDir is the node's data directory, and TLS whether it connects to other nodes with TLS.
	DataDir string `json:"dataDir,omitempty"`
	TLS     bool   `json:"nodeTls,omitempty"`
	// Tiering is nil if the node did not respond, or has neither a store nor tiered partitions.
	Tiering *TieringOverview `json:"tiering,omitempty"`
}

// ShardOverview is one shard.
type ShardOverview struct {
	ID                meta.ShardID  `json:"id"`
	Partitions        int           `json:"partitions"`
	ReplicationFactor int16         `json:"replicationFactor"`
	Leader            meta.NodeID   `json:"leader"` // -1: none
	Replicas          []meta.NodeID `json:"replicas"`
	InSync            []meta.NodeID `json:"inSync"`
	// Adding are wanted replicas that do not vote yet, Removing those that are to go.
	Adding   []meta.NodeID `json:"adding,omitempty"`
	Removing []meta.NodeID `json:"removing,omitempty"`
	Lost     bool          `json:"lost,omitempty"`
	// Copies are replicas that are behind or fetch segments.
	Copies []CopyOverview `json:"copies,omitempty"`
	// WritesWaitFor are the nodes that must finish copying or repairing segments before the shard accepts records
	// again, because the other replicas that respond are no majority.
	WritesWaitFor []meta.NodeID `json:"writesWaitFor,omitempty"`
	// Hopeless are the segments that no replica has whole, by the node that says so: what is left of them is served.
	Hopeless []HopelessOverview `json:"hopeless,omitempty"`
	// Stopped replicas are on running nodes. Empty ones have not received any data yet, as on a replacement.
	Stopped []StoppedReplica `json:"stopped,omitempty"`
	Empty   []meta.NodeID    `json:"empty,omitempty"`
	// Outage is set while the shard has a running replica but no leader.
	Outage *Outage `json:"outage,omitempty"`
}

// HopelessOverview is how many segments a node lacks, or has damaged, that no other replica has.
type HopelessOverview struct {
	Node     meta.NodeID `json:"node"`
	Segments int         `json:"segments"`
}

// CopyOverview is how far a replica is that is not in sync.
type CopyOverview struct {
	Node meta.NodeID `json:"node"`
	// BytesLeft of closed segments are to be fetched, EntriesLeft of the log behind them.
	BytesLeft      int64  `json:"bytesLeft"`
	EntriesLeft    uint64 `json:"entriesLeft"`
	BytesPerSecond int64  `json:"bytesPerSecond"`
}

// nodeReport is what a node says of itself for an overview.
type nodeReport struct {
	Version string        `cbor:"1,keyasint,omitempty"`
	Disk    *DiskState    `cbor:"2,keyasint,omitempty"`
	Led     []shardReport `cbor:"3,keyasint,omitempty"`
	Copies  []copyReport  `cbor:"4,keyasint,omitempty"`
	Quorum  []voterReport `cbor:"5,keyasint,omitempty"` // of the metadata, from its leader
	Level   meta.Level    `cbor:"6,keyasint,omitempty"` // the first release does not tell
	// Hopeless counts by shard the segments that no replica has whole.
	Hopeless map[meta.ShardID]int `cbor:"7,keyasint,omitempty"`

	Server  meta.Server                  `cbor:"20,keyasint"` // earlier releases send none of the following
	Faults  map[meta.ShardID]faultReport `cbor:"21,keyasint,omitempty"`
	DataDir string                       `cbor:"22,keyasint,omitempty"`
	TLS     bool                         `cbor:"23,keyasint,omitempty"`
	Space   *placement.Space             `cbor:"24,keyasint,omitempty"`
	Tiering *TieringOverview             `cbor:"25,keyasint,omitempty"`
}

type voterReport struct {
	Server meta.Server `cbor:"1,keyasint"`
	Voter  bool        `cbor:"2,keyasint,omitempty"`
}

// shardReport is a leader's word on its shard: who votes, and who is behind by how much.
type shardReport struct {
	leader meta.NodeID // set by leaderReport

	Shard  meta.ShardID  `cbor:"1,keyasint"`
	Term   uint64        `cbor:"2,keyasint"`
	Voters []meta.NodeID `cbor:"3,keyasint"`
	Behind []copyReport  `cbor:"4,keyasint,omitempty"`
	Waits  []meta.NodeID `cbor:"5,keyasint,omitempty"` // see ShardOverview.WritesWaitFor
}

type copyReport struct {
	Shard   meta.ShardID `cbor:"1,keyasint"`
	Node    meta.NodeID  `cbor:"2,keyasint"`
	Bytes   int64        `cbor:"3,keyasint,omitempty"`
	Entries uint64       `cbor:"4,keyasint,omitempty"`
	Rate    int64        `cbor:"5,keyasint,omitempty"`
}

// report answers another node's overview.
func (h *Host) report() *nodeReport {
	out := &nodeReport{Version: h.o.Version, Level: meta.LevelNewest, Disk: h.disks.own(), Hopeless: make(map[meta.ShardID]int)}
	out.Server, out.Faults, out.TLS, out.Space = h.Server(), h.faults(), h.o.TLSClient != nil, h.space()
	out.Tiering, _ = h.tiering.overview()
	out.DataDir, _ = filepath.Abs(h.o.DataDir) // "" if the working directory is gone
	for id, r := range h.replicaMap() {
		if n := r.set.Hopeless(); n > 0 {
			out.Hopeless[id] = n
		}
		if bytes := r.set.Lacks(); bytes > 0 {
			out.Copies = append(out.Copies, copyReport{Shard: id, Node: h.Self(), Bytes: bytes, Rate: r.rate.get()})
		}
		if term, ok := r.group.Serving(); ok {
			out.Led = append(out.Led, r.reportMembers(term))
		}
	}
	if g := h.Metadata(); g != nil {
		if _, leads := g.Serving(); leads {
			for _, m := range g.Replicas() {
				out.Quorum = append(out.Quorum, voterReport{m.Server, m.Voter})
			}
		}
	}
	return out
}

func (r *replica) reportMembers(term uint64) shardReport {
	out := shardReport{Shard: r.id, Term: term, Waits: r.group.WritesWaitFor()}
	members := r.group.Replicas()
	last := uint64(0)
	for _, m := range members {
		last = max(last, m.LastIndex)
	}
	for _, m := range members {
		if m.Voter {
			out.Voters = append(out.Voters, m.Server.Node)
		}
		if !m.InSync {
			out.Behind = append(out.Behind, copyReport{Shard: r.id, Node: m.Server.Node, Entries: last - m.LastIndex})
		}
	}
	return out
}

// Overview asks all nodes and puts together what they say.
func (h *Host) Overview(ctx context.Context) *Overview {
	image := h.Image()
	reports := h.askAll(ctx)
	o := &Overview{
		Cluster: image.ClusterID(), Balancing: image.BalanceRequest() != 0, AutoBalance: h.AutoBalance(),
		Level: image.Level(), Newest: meta.LevelNewest,
	}
	o.Blocked = h.blocked(image, reports)
	quorum := quorumOf(reports)
	leads := make(map[meta.NodeID]int)
	for _, s := range image.Shards() {
		o.Shards = append(o.Shards, h.shardOverview(s, reports))
		leads[o.Shards[len(o.Shards)-1].Leader]++
	}
	leader, led := h.Leader()
	if o.Starting = h.starting(); !led {
		o.MetadataOutage = h.outage(meta.MetadataShard, reports)
	}
	for _, n := range image.Nodes() {
		v := nodeOverview(image, n, reports[n.ID])
		v.Leaders, v.Metadata = leads[n.ID], "follower"
		switch {
		case n.ID == leader:
			v.Metadata = "leader"
		case quorum[n.Server()]:
			v.Metadata = "voter"
		}
		o.Nodes = append(o.Nodes, v)
	}
	return o
}

// askAll returns what the nodes that answer in time say of themselves.
func (h *Host) askAll(ctx context.Context) map[meta.NodeID]*nodeReport {
	ctx, cancel := context.WithTimeout(ctx, overviewTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	reports := map[meta.NodeID]*nodeReport{h.Self(): h.report()}
	for _, node := range h.others() {
		wg.Go(func() {
			var r nodeReport
			if h.Peers().Call(ctx, node, "overview", nil, &r) == nil {
				mu.Lock()
				defer mu.Unlock()
				reports[node] = &r
			}
		})
	}
	wg.Wait()
	return reports
}

func quorumOf(reports map[meta.NodeID]*nodeReport) map[meta.Server]bool {
	votes := make(map[meta.Server]bool)
	for _, r := range reports {
		for _, v := range r.Quorum {
			votes[v.Server] = v.Voter
		}
	}
	return votes
}

func nodeOverview(image *meta.Image, n meta.Node, r *nodeReport) NodeOverview {
	v := NodeOverview{
		ID: n.ID, Addr: n.Addr, Name: n.Name, Kafka: net.JoinHostPort(n.KafkaHost, strconv.Itoa(int(n.KafkaPort))), HTTP: n.HTTPAddr, Rack: n.Rack,
		State: "live", Draining: n.Draining, Replicas: placement.ReplicaCount(image, n.Server()),
		Deleting: len(image.ReplicaRemovals(n.Server())),
	}
	for _, l := range n.Listeners {
		if v.Listeners == nil {
			v.Listeners = make(map[string]string)
		}
		v.Listeners[l.Name] = net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port)))
	}
	switch {
	case n.Fenced:
		v.State = "dead"
	case r == nil:
		v.State = "silent"
	}
	if r != nil {
		v.Version, v.Level = r.Version, max(r.Level, meta.LevelFirst)
		v.DataDir, v.TLS, v.Tiering = r.DataDir, r.TLS, r.Tiering
		if r.Disk != nil {
			v.DiskFreeBytes, v.DiskReserveBytes, v.DiskLow = &r.Disk.FreeBytes, r.Disk.ReserveBytes, r.Disk.Low
		}
	}
	return v
}

func (h *Host) shardOverview(s *meta.Shard, reports map[meta.NodeID]*nodeReport) ShardOverview {
	o := ShardOverview{
		ID: s.ID, Partitions: s.Partitions, ReplicationFactor: s.ReplicationFactor, Leader: meta.NoNode,
		Replicas: s.Nodes(), InSync: h.reportedISR(s), Removing: nodesOf(s.Leaving), Lost: h.Image().HasLost(s),
	}
	if leader, _, ok := h.LeaderOf(s.ID); ok {
		o.Leader = leader
	}
	for _, n := range h.Image().Nodes() {
		if r := reports[n.ID]; r != nil && r.Hopeless[s.ID] > 0 {
			o.Hopeless = append(o.Hopeless, HopelessOverview{Node: n.ID, Segments: r.Hopeless[s.ID]})
		}
	}
	h.addFaults(&o, reports)
	said := leaderReport(s.ID, reports)
	if said == nil {
		return o
	}
	o.WritesWaitFor = said.Waits
	for _, v := range s.Voters {
		if !slices.Contains(said.Voters, v.Node) {
			o.Adding = append(o.Adding, v.Node)
		}
	}
	for _, behind := range said.Behind {
		o.Copies = append(o.Copies, copyOf(behind, reports[behind.Node]))
	}
	return o
}

// leaderReport returns what the leader of the newest term says of a shard, nil when none has answered.
func leaderReport(id meta.ShardID, reports map[meta.NodeID]*nodeReport) *shardReport {
	var best *shardReport
	for node, r := range reports {
		for i := range r.Led {
			if x := &r.Led[i]; x.Shard == id && (best == nil || x.Term > best.Term) {
				best, x.leader = x, node
			}
		}
	}
	return best
}

// copyOf puts together what the leader and the replica itself say.
func copyOf(behind copyReport, own *nodeReport) CopyOverview {
	o := CopyOverview{Node: behind.Node, EntriesLeft: behind.Entries}
	if own == nil {
		return o
	}
	for _, x := range own.Copies {
		if x.Shard == behind.Shard {
			o.BytesLeft, o.BytesPerSecond = x.Bytes, x.Rate
		}
	}
	return o
}

// blocked returns the replicas that should go elsewhere and cannot, as the metadata leader's planner would see it.
func (h *Host) blocked(image *meta.Image, reports map[meta.NodeID]*nodeReport) []placement.BlockedReplica {
	up := func(id meta.NodeID) bool { n, ok := image.Node(id); return ok && !n.Fenced }
	b := &placement.Balancer{
		Image: image, Alive: up, Silent: func(meta.NodeID) time.Duration { return 0 },
		Takes: func(id meta.NodeID) bool { n, _ := image.Node(id); return up(id) && !n.Draining },
	}
	return b.WithSpace(func(id meta.NodeID) *placement.Space {
		if r := reports[id]; r != nil {
			return r.Space
		}
		return nil
	}).Blocked()
}

func nodesOf(servers []meta.Server) []meta.NodeID {
	out := make([]meta.NodeID, len(servers))
	for i, s := range servers {
		out[i] = s.Node
	}
	return out
}

// rate measures how fast a replica fetches. Its owner samples it, others read it.
type rate struct {
	mu     sync.Mutex
	at     time.Time
	bytes  uint64
	second int64
}

// sample takes the bytes fetched so far.
func (r *rate) sample(bytes uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if took := now.Sub(r.at); took >= rateWindow || r.at.IsZero() {
		if !r.at.IsZero() {
			r.second = int64(float64(bytes-r.bytes) / took.Seconds())
		}
		r.at, r.bytes = now, bytes
	}
}

func (r *rate) get() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.second
}
