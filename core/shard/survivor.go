package shard

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/meta"
	"sluice/core/raftlog"
	"sluice/core/vfs"
)

// Survivor is a replica whose shard has lost the majority of its members for good.
type Survivor struct {
	Shard   meta.ShardID
	Members []meta.Server // that vote, as the replica knows them
	Index   uint64        // of its last entry
	Term    uint64        // of that entry
	Written time.Time     // when that was made; zero where the log ends with the checkpoint
}

// survivorTerms is how far the term of a shard rises when it begins from a survivor: above every term that a lost member may have heard of, so that no entry of
// theirs is taken for one of the new ones.
const survivorTerms = 1000

// Survivors finds the replicas of a node that does not run, in its data directory, whose shards cannot go on without the nodes that are lost. With begin each
// becomes the only member of its shard, which goes on from there when the node starts. What the replica had not yet is gone then.
func Survivors(fsys vfs.FS, dir string, self meta.Server, lost []meta.NodeID, begin bool) ([]Survivor, error) {
	shards := path.Join(dir, shardsDir)
	names, err := fsys.List(shards)
	if err != nil {
		return nil, fmt.Errorf("list shards: %w", err)
	}
	var out []Survivor
	for _, name := range names {
		id, err := strconv.ParseUint(name, 10, 32)
		if err != nil {
			continue
		}
		s, err := survivorIn(fsys, path.Join(shards, name), self, lost, begin)
		if err != nil {
			return out, fmt.Errorf("shard %d: %w", id, err)
		}
		if s != nil {
			s.Shard = meta.ShardID(id)
			out = append(out, *s)
		}
	}
	slices.SortFunc(out, func(a, b Survivor) int { return int(int64(a.Shard) - int64(b.Shard)) })
	return out, nil
}

// Begin does for one replica that Survivors has found what its argument begin does for all.
func (s Survivor) Begin(fsys vfs.FS, dir string, self meta.Server, lost []meta.NodeID) error {
	dir = path.Join(dir, shardsDir, fmt.Sprint(uint32(s.Shard)))
	if _, err := survivorIn(fsys, dir, self, lost, true); err != nil {
		return fmt.Errorf("shard %d: %w", s.Shard, err)
	}
	return nil
}

func survivorIn(fsys vfs.FS, dir string, self meta.Server, lost []meta.NodeID, begin bool) (s *Survivor, err error) {
	points, err := openCheckpoints(fsys, dir)
	if err != nil {
		return nil, err
	}
	log, err := raftlog.Open(fsys, path.Join(dir, logDir), logOptions)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	if err := reconcile(log, points); err != nil {
		return nil, err
	}
	last, members, err := newestOf(log, points)
	if err != nil || !slices.Contains(members, self) || !outvoted(members, lost) {
		return nil, err
	}
	s = &Survivor{Members: members, Index: last.Index, Term: last.Term, Written: last.AppendedAt}
	if !begin {
		return s, nil
	}
	term := max(last.Term, log.Info().Term) + survivorTerms
	if err := log.SetUint64([]byte("CurrentTerm"), term); err != nil {
		return nil, err
	}
	alone := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: serverID(self), Address: serverAddress(self)}}}
	return s, log.StoreLog(&raft.Log{Index: last.Index + 1, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(alone), AppendedAt: time.Now()})
}

// newestOf returns the last entry of a replica, and the members that vote.
func newestOf(log *raftlog.Store, points *checkpoints) (last raft.Log, members []meta.Server, err error) {
	var configuration raft.Configuration
	if points.meta != nil {
		last.Index, last.Term, configuration = points.meta.Index, points.meta.Term, points.meta.Configuration
	}
	info := log.Info()
	found := false
	for i := info.Last; i > 0 && i >= info.First && !found; i-- {
		var l raft.Log
		if err := log.GetLog(i, &l); err != nil {
			return last, nil, err
		}
		if i == info.Last {
			last = l
		}
		if l.Type == raft.LogConfiguration {
			configuration, found = raft.DecodeConfiguration(l.Data), true
		}
	}
	for _, s := range configuration.Servers {
		if server, ok := parseServer(string(s.ID)); ok && s.Suffrage == raft.Voter {
			members = append(members, server)
		}
	}
	return last, members, nil
}

// outvoted tells whether the members that are not lost are no majority.
func outvoted(members []meta.Server, lost []meta.NodeID) bool {
	left := 0
	for _, m := range members {
		if !slices.Contains(lost, m.Node) {
			left++
		}
	}
	return left <= len(members)/2
}
