package log

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/cli/clitest"
)

// create writes files that are in no valid format, and returns their paths.
func create(t *testing.T, dir string, names ...string) (paths []string) {
	t.Helper()
	for _, name := range names {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(strings.Repeat("damaged ", 20)), 0o600); err != nil {
			t.Fatal(err)
		}
		paths = append(paths, path)
	}
	return paths
}

func TestDataFilesOfADirectory(t *testing.T) {
	parent := t.TempDir()
	for _, name := range []string{"copy1", "copy[1]", "copy[", "copy*"} {
		dir := filepath.Join(parent, name)
		create(t, dir, "00.index", "checkpoint.copy.tmp")
		want := create(t, dir, "00.log", "10.log", "checkpoint", "log/01.rlog", "log/02.rlog", "journal")
		got, err := filesIn([]string{dir})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}

func TestEveryDamagedFileIsReported(t *testing.T) {
	dir := t.TempDir()
	paths := create(t, dir, "checkpoint", "journal")
	out := clitest.Run(t, Command(), "dump "+dir, 1)
	for _, path := range paths {
		clitest.Contains(t, out, "dump "+path+": ")
	}
}

func TestShardOfACheckpoint(t *testing.T) {
	path := create(t, t.TempDir(), "shards/12/checkpoint")[0]
	t.Chdir(filepath.Dir(path))
	id, err := shardOf("checkpoint")
	if err != nil || id != 12 {
		t.Errorf("got shard %d, %v, want 12", id, err)
	}
	_, err = shardOf("../checkpoint")
	if err == nil {
		t.Fatal("a checkpoint outside a shard's directory has a shard")
	}
	clitest.Contains(t, cli.HintOf(err), "shards/NUMBER/checkpoint")
}
