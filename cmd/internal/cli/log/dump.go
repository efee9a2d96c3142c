package log

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"sluice/bridge/uplink"
	"sluice/cmd/internal/cli"
	"sluice/core/commitlog"
	"sluice/core/hint"
	"sluice/core/raftlog"
	"sluice/core/vfs"
)

func dumpCommand() *cobra.Command {
	var o commitlog.DumpOptions
	c := &cobra.Command{
		Use: "dump PATH...", Short: "Print and verify the data files of a core node or a gateway",
		Args: cli.Args(cobra.MinimumNArgs(1)),
		Long: "Print the contents of data files, and verify their checksums.\n" +
			"The command reads log segments (*.log) of partitions and of gateway buffers, " +
			"Raft logs (*.rlog) and the checkpoint files of shards.\n" +
			"The command also reads the journal file in which a gateway records what it has sent to the cluster.\n\n" +
			"Each argument is a file or a directory. The files are only read, " +
			"so you can run the command while a server is using them.\n" +
			"The exit code is 1 if a checksum does not match.",
		Example: "  sluice log dump data/readings-0\n  sluice log dump --records -o json edge/buffer\n" +
			"  sluice log dump data/shards/0",
	}
	c.Flags().BoolVarP(&o.Records, "records", "r", false, "also print the individual records in log segment files")
	c.RunE = func(c *cobra.Command, paths []string) error {
		o.JSON = cli.WantsJSON(c)
		files, err := filesIn(paths)
		if err != nil {
			return err
		}
		return dumpFiles(c, files, o)
	}
	return c
}

const (
	checkpointFile = "checkpoint" // of a replica, beside the directory of its log
	journalFile    = "journal"    // of a gateway's uplink
)

// filesIn expands directories to their data files, oldest first.
func filesIn(paths []string) ([]string, error) {
	var out []string
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return nil, err
		}
		if !info.IsDir() {
			out = append(out, path)
			continue
		}
		var found []string
		for _, pattern := range []string{"*.log", "*.rlog", checkpointFile, "log/*.rlog", journalFile} {
			names, err := fs.Glob(os.DirFS(path), pattern) // the directory's own name is not a pattern
			if err != nil {
				return nil, err
			}
			slices.Sort(names)
			for _, name := range names {
				found = append(found, filepath.Join(path, name))
			}
		}
		if len(found) == 0 {
			return nil, hint.With(fmt.Errorf("%s contains no data file", path),
				"the log is empty or the path is wrong. On a node, specify DATA-DIR/TOPIC-PARTITION or "+
					"DATA-DIR/shards/NUMBER. On a gateway, specify DATA-DIR/buffer or DATA-DIR/uplink")
		}
		out = append(out, found...)
	}
	return out, nil
}

// dumpFiles continues after a corrupt file.
func dumpFiles(c *cobra.Command, files []string, o commitlog.DumpOptions) error {
	out := bufio.NewWriter(c.OutOrStdout())
	var errs []error
	for _, name := range files {
		if !o.JSON {
			fmt.Fprintln(out, "Dumping", name)
		}
		if err := dumpFile(out, name, o); err != nil {
			errs = append(errs, fmt.Errorf("dump %s: %w", name, err))
		}
	}
	return errors.Join(append(errs, out.Flush())...)
}

func dumpFile(out io.Writer, name string, o commitlog.DumpOptions) error {
	switch {
	case filepath.Base(name) == checkpointFile:
		return dumpCheckpoint(out, name, o.JSON)
	case filepath.Base(name) == journalFile:
		return dumpJournal(out, name, o.JSON)
	case filepath.Ext(name) == ".rlog":
		err := dumpRaftLog(out, name, o.JSON)
		if !errors.Is(err, raftlog.ErrNotInUse) {
			return err
		}
		if !o.JSON {
			fmt.Fprintln(out, err)
		}
		return nil
	}
	return commitlog.Dump(out, vfs.OS, name, o)
}

// dumpJournal prints an uplink's planned, sent and acknowledged batches.
func dumpJournal(out io.Writer, name string, asJSON bool) error {
	return uplink.DumpJournal(vfs.OS, name, func(position int, kind string, fields any) error {
		if asJSON {
			return json.NewEncoder(out).Encode(map[string]any{"position": position, kind: fields})
		}
		_, err := fmt.Fprintf(out, "position: %d %s:%s\n", position, kind, compact(fields))
		return err
	})
}
