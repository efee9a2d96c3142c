package topic

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/term"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

func deleteCommand() *cobra.Command {
	var confirmed bool
	confirm := func(c *cobra.Command, conn *cli.Connection, names []string) error {
		tiered := false
		err := conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			for _, name := range names {
				if warning := tieredWarning(ctx, client, name); warning != "" {
					c.PrintErrln("warning:", warning)
					tiered = true
				}
			}
			return nil
		})
		in, isFile := c.InOrStdin().(*os.File)
		if err != nil || !tiered || confirmed || !isFile || !term.IsTerminal(int(in.Fd())) {
			return err
		}
		c.PrintErr("To delete, type yes: ")
		line, _ := bufio.NewReader(in).ReadString('\n') // the end of the input confirms nothing
		if strings.TrimSpace(line) != "yes" {
			return errors.New("the deletion was not confirmed, so nothing was deleted")
		}
		return nil
	}
	c := cli.ConfirmedDeleteCommand("topic", "Delete topics and all their records",
		(*admin.Client).DeleteTopics, kerr.UnknownTopicOrPartition, confirm)
	c.Flags().BoolVar(&confirmed, "yes", false, "on a terminal, do not ask before deleting a tiered topic")
	return c
}

// tieredWarning returns "" unless a topic is tiered. An empty one may still have objects from before a recovery.
func tieredWarning(ctx context.Context, client *admin.Client, name string) string {
	t, err := client.DescribeTopic(ctx, name, false)
	if err != nil || !strings.EqualFold(strings.TrimSpace(t.Configs["remote.storage.enable"]), "true") {
		return "" // the deletion reports a missing topic, and needs no permission to read the settings
	}
	return fmt.Sprintf("deleting topic %s also deletes its records in tiered storage, which may be their only copy. "+
		"For 15 minutes, `sluice restore --tiered LOCATION --deleted --topics %[1]s` can bring those back", name)
}
