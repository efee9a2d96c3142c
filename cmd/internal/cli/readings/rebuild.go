package readings

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"sluice/bridge/history"
	"sluice/cmd/internal/cli"
	"sluice/core/hint"
)

func rebuildCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "rebuild", Short: "Rebuild the history of sensor readings with the current decoding rules",
		Args: cli.Args(cobra.NoArgs),
		Long: "Rebuild the history of sensor readings: the running `sluice bridge` process decodes " +
			"the source Kafka topics again.\n" +
			"Run this command on the host of `sluice bridge`. The command waits until the rebuild ends.\n" +
			"The rebuild covers only the period whose records are all still in the topics.\n" +
			"Older history is kept.",
		Example: "  sluice history rebuild                                # if 'sluice dev' runs locally\n" +
			"  sluice history rebuild --data /var/lib/sluice-bridge",
	}
	dir := c.Flags().String("data", filepath.Join(".data", "dev"),
		"data directory of the running 'sluice bridge' or 'sluice dev' process")
	c.RunE = func(c *cobra.Command, _ []string) error {
		report, err := history.RequestRebuild(c.Context(), *dir)
		if errors.Is(err, fs.ErrNotExist) {
			report, err = history.RequestRebuild(c.Context(), filepath.Join(*dir, "bridge")) // that of sluice dev
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return hint.With(fmt.Errorf("no history of sensor readings in directory %s", *dir),
				"specify the bridge's data directory with --data")
		case errors.Is(err, fs.ErrPermission):
			return hint.With(err, "run the command as the operating system user that runs the bridge")
		case errors.Is(err, history.ErrNotRunning):
			return hint.With(err, "start the bridge with the new decoding rules (--mappings), then run this command again")
		case err != nil:
			return err
		case cli.WantsJSON(c):
			return cli.PrintJSON(c, report)
		}
		printRebuild(c.OutOrStdout(), &report)
		return nil
	}
	return c
}

func printRebuild(w io.Writer, r *history.Report) {
	at := func(t time.Time) string { return t.Format(time.RFC3339) }
	if r.From.IsZero() {
		fmt.Fprintf(w, "Rebuilt the whole sensor history up to %s.\n", at(r.To))
	} else {
		fmt.Fprintf(w, "Rebuilt the sensor history from %s to %s.\n", at(r.From), at(r.To))
		fmt.Fprintf(w, "The history before %s is unchanged: some of its records are no longer in the topics.\n",
			at(r.From))
	}
	fmt.Fprintf(w, "Records read: %d. Readings aggregated: %d. Series added: %d, removed: %d.\n",
		r.Records, r.Readings, r.SeriesAdded, r.SeriesRemoved)
	for _, other := range []struct {
		what string
		n    int64
	}{
		{"Readings left out because they are older than the replaced period", r.Earlier},
		{"Unrecognised records", r.Unrecognised},
		{"Readings left out because their quality is bad", r.LeftOut.BadQuality},
		{"Readings left out because their timestamp is more than an hour in the future", r.LeftOut.Ahead},
		{"Readings left out because they are older than the history's retention period", r.LeftOut.TooOld},
		{"Readings left out because a limit on the number of time series was reached", r.LeftOut.SeriesLimit},
		{"Readings left out because they are marked as transient", r.LeftOut.Transient},
	} {
		if other.n > 0 {
			fmt.Fprintf(w, "%s: %d.\n", other.what, other.n)
		}
	}
}
