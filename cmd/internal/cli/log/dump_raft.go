package log

import (
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"sluice/core/hint"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/raftlog"
	"sluice/core/shard"
	"sluice/core/vfs"
)

// raftRecord is a record of a Raft log with its decoded entry.
type raftRecord struct {
	raftlog.DumpRecord
	Command string `json:"command,omitempty"` // of the metadata's log: its type
	Content any    `json:"says,omitempty"`
}

// dumpRaftLog prints one file of a replica's Raft log.
func dumpRaftLog(out io.Writer, name string, asJSON bool) error {
	return raftlog.Dump(vfs.OS, name, func(d raftlog.DumpRecord) error {
		r := raftRecord{DumpRecord: d}
		if d.Kind == "entry" && d.Type == raft.LogCommand.String() {
			r.Command, r.Content = entryOf(d.Data)
		}
		if asJSON {
			return json.NewEncoder(out).Encode(r)
		}
		if d.Kind == "state" {
			_, err := fmt.Fprintf(out, "position: %d state term: %d first: %d last: %d vote: %q in term %d\n",
				d.Position, d.Term, d.First, d.Last, d.Vote, d.VoteTerm)
			return err
		}
		_, err := fmt.Fprintf(out, "position: %d index: %d term: %d type: %s %s%s\n",
			d.Position, d.Index, d.Term, d.Type, r.Command, compact(r.Content))
		return err
	})
}

// entryOf reads an entry: a command of the metadata's log, or an entry of a shard's.
func entryOf(data []byte) (command string, content any) {
	if _, c, err := meta.Decode(data); err == nil {
		return strings.TrimPrefix(fmt.Sprintf("%T", c), "*meta."), c
	}
	if e, err := partition.Describe(data); err == nil {
		return "", e
	}
	return "", fmt.Sprintf("%d bytes in an unknown format", len(data))
}

func compact(v any) string {
	if v == nil {
		return ""
	}
	text, err := json.Marshal(v)
	if err != nil {
		return " " + err.Error()
	}
	return " " + string(text)
}

// dumpCheckpoint prints a replica's checkpoint: the nodes, shards and topics of the metadata, or a shard's partitions.
func dumpCheckpoint(out io.Writer, name string, asJSON bool) error {
	m, r, err := shard.OpenCheckpoint(vfs.OS, name)
	if err != nil {
		return err
	}
	defer r.Close()
	show := func(kind string, v any) error {
		if asJSON {
			return json.NewEncoder(out).Encode(map[string]any{kind: v})
		}
		_, err := fmt.Fprintf(out, "%s:%s\n", kind, compact(v))
		return err
	}
	header := map[string]any{"index": m.Index, "term": m.Term, "members": members(m.Configuration)}
	if err := show("checkpoint", header); err != nil {
		return err
	}
	id, err := shardOf(name)
	if err != nil {
		return err
	}
	if id != meta.MetadataShard {
		return partition.DumpCheckpoint(r, id, func(p partition.DumpPartition) error { return show("partition", p) })
	}
	image, err := meta.ReadSnapshot(r)
	if err != nil {
		return err
	}
	return dumpImage(image, show)
}

func dumpImage(image *meta.Image, show func(kind string, v any) error) error {
	err := show("cluster", map[string]any{"id": image.ClusterID(), "level": image.Level()})
	for _, n := range image.Nodes() {
		if err == nil {
			err = show("node", n)
		}
	}
	for _, s := range image.Shards() {
		if err == nil {
			err = show("shard", s)
		}
	}
	for t := range image.Topics() {
		if err == nil {
			err = show("topic", t)
		}
	}
	return err
}

func members(c raft.Configuration) []string {
	var out []string
	for _, s := range c.Servers {
		out = append(out, string(s.ID))
	}
	return out
}

// shardOf returns the shard of a checkpoint, from the name of its directory.
func shardOf(name string) (meta.ShardID, error) {
	full, err := filepath.Abs(name)
	if err != nil {
		return 0, err
	}
	id, err := strconv.Atoi(filepath.Base(filepath.Dir(full)))
	if err != nil {
		return 0, hint.With(fmt.Errorf("%s: cannot determine the shard of this checkpoint file: "+
			"the name of the file's directory must be the shard number", name),
			"the expected path is DATA/shards/NUMBER/checkpoint, where DATA is the node's data directory")
	}
	return meta.ShardID(id), nil
}
