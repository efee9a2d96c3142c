package controller

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"sluice/core/meta"
	"sluice/core/vfs"
)

// barredFile says why a data directory must not serve. Without it a supervisor would start the node again and again, until the nodes that know better are down for a moment.
const barredFile = "node.barred"

// ErrGivenUp is returned when a shard was begun anew without this data directory.
var ErrGivenUp = errors.New("the cluster was rescued without this data directory")

func (c *Controller) barredPath() string { return filepath.Join(c.o.DataDir, barredFile) }

// bar notes why the directory must not serve, and returns that.
func (c *Controller) bar(why error) error {
	if err := vfs.WriteFile(c.o.FS, c.barredPath(), []byte(why.Error()+"\n")); err != nil {
		return errors.Join(why, fmt.Errorf("write node.barred, the file that prevents the node from restarting with this "+
			"data directory: %w", err))
	}
	return why
}

// barred returns why an earlier start has barred the directory, nil if none has.
func (c *Controller) barred() error {
	raw, err := vfs.ReadFile(c.o.FS, c.barredPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", barredFile, err)
	}
	kind := ErrClaimed
	if strings.HasPrefix(string(raw), ErrGivenUp.Error()) {
		kind = ErrGivenUp
	}
	return fmt.Errorf("%w%s (this error was saved by an earlier run; if its cause is fixed, delete %s)",
		kind, strings.TrimPrefix(strings.TrimSpace(string(raw)), kind.Error()), c.barredPath())
}

// unbar is called when a directory without a cluster joins one.
func (c *Controller) unbar() error {
	if err := c.o.FS.Remove(c.barredPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", barredFile, err)
	}
	return nil
}

// noteGivenUp is called when a node answers that it has given this directory up.
func (c *Controller) noteGivenUp(by string) {
	select {
	case c.givenUpBy <- by:
	default:
	}
}

// watchGivenUp ends the node then: with another such directory it would be the majority of a cluster that no longer exists.
func (c *Controller) watchGivenUp(ctx context.Context) error {
	select {
	case by := <-c.givenUpBy:
		return c.bar(fmt.Errorf(
			"%w: `sluice cluster rescue` declared this node lost, and the node at %s has rebuilt the shards "+
				"without the replicas in %s. Start this node with an empty directory, --join and --replace",
			ErrGivenUp, by, c.o.DataDir))
	case <-ctx.Done():
		return nil
	}
}

// givenUpFile lists the members without which the shards of a data directory were begun anew, one `<node>.<incarnation>` a line.
const givenUpFile = "node.given-up"

func readGivenUp(fsys vfs.FS, dir string) ([]string, error) {
	raw, err := vfs.ReadFile(fsys, filepath.Join(dir, givenUpFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w", givenUpFile, err)
	}
	return strings.Fields(string(raw)), nil
}

// giveUp adds servers to the list.
func giveUp(fsys vfs.FS, dir string, servers []meta.Server) error {
	list, err := readGivenUp(fsys, dir)
	if err != nil || len(servers) == 0 {
		return err
	}
	for _, s := range servers {
		list = append(list, s.String())
	}
	slices.Sort(list)
	if err := vfs.WriteFile(fsys, filepath.Join(dir, givenUpFile), []byte(strings.Join(slices.Compact(list), "\n")+"\n")); err != nil {
		return fmt.Errorf("write %s: %w", givenUpFile, err)
	}
	return nil
}
