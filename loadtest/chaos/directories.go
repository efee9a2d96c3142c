package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// away is where the data of a node are while its disk is not mounted.
func (d disk) away() string { return d.data() + "-away" }

// backup is an earlier copy of a node's data.
func (d disk) backup() string { return d.data() + "-backup" }

// unmounted starts a node on an empty directory, as when its disk is not mounted, with the command that a first node is started with. It may wait or end, and
// must begin no cluster.
func (r *run) unmounted(node int, p *process) action {
	d := r.cluster.disks[node-1]
	begin := func(ctx context.Context) error {
		p.kill()
		if err := os.Rename(d.data(), d.away()); err != nil {
			return fmt.Errorf("move the data directory of %s aside: %w", p.name, err)
		}
		err := p.start(ctx)
		return errors.Join(err, p.mayEnd())
	}
	end := func(ctx context.Context) error {
		p.kill()
		p.forget()
		if id, err := clusterIn(d.data()); err != nil || id != "" {
			r.report.violate("%s created a new cluster, %q, in an empty directory: %v", p.name, id, err)
		}
		if err := errors.Join(d.lose(), os.Rename(d.away(), d.data())); err != nil {
			return fmt.Errorf("restore the data directory of %s: %w", p.name, err)
		}
		return p.start(ctx)
	}
	return action{begin: begin, end: end}
}

// clusterIn returns the cluster that a data directory belongs to, "" for none.
func clusterIn(dir string) (string, error) {
	text, err := os.ReadFile(filepath.Join(dir, "node.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read node identity: %w", err)
	}
	var node struct {
		ClusterID string `json:"clusterId"`
	}
	if err := json.Unmarshal(text, &node); err != nil {
		return "", fmt.Errorf("read node identity: %w", err)
	}
	return node.ClusterID, nil
}

// restored puts back a copy of a node's data that is older than what it has acknowledged since.
func (r *run) restored(node int, p *process) action {
	d := r.cluster.disks[node-1]
	prepare := func(ctx context.Context) error {
		r.stopCleanly(p)
		if err := copyTree(ctx, d.data(), d.backup()); err != nil {
			return err
		}
		return p.start(ctx)
	}
	begin := func(context.Context) error {
		p.kill()
		if err := errors.Join(d.lose(), os.Rename(d.backup(), d.data())); err != nil {
			return fmt.Errorf("restore the data of %s: %w", p.name, err)
		}
		return nil
	}
	return action{prepare: prepare, begin: begin, end: func(ctx context.Context) error { return p.start(ctx) }}
}

// readdressed restarts a node at another address for the others, and at its own again in the end.
func (r *run) readdressed(node int, p *process) action {
	move := func(port int) func(context.Context) error {
		return func(ctx context.Context) error {
			r.stopCleanly(p)
			r.cluster.ports[node] = port
			return p.start(ctx)
		}
	}
	return action{begin: move(nodePort + 1), end: move(nodePort)}
}
