package schema

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"sluice/cmd/internal/cli"
)

func deleteCommand() *cobra.Command {
	var permanent bool
	c := &cobra.Command{
		Use: "delete SUBJECT [VERSION]", Short: "Delete a subject, or one of its versions",
		Long: "Soft-delete a subject, or one version of it.\n" +
			"Soft-deleted schemas can still be fetched by id, so existing records can still be decoded.\n" +
			"To remove soft-deleted schemas permanently, run the command again with --permanent.",
		Args: cli.Args(cobra.RangeArgs(1, 2)),
	}
	c.Flags().BoolVar(&permanent, "permanent", false,
		"permanently remove a soft-deleted subject or version; records written with it may become unreadable")
	return withRegistry(c, func(s session) error {
		version, err := s.version(1)
		if err != nil {
			return err
		}
		subject, how, verb := s.args[0], sr.SoftDelete, "soft-deleted"
		if permanent {
			how, verb = sr.HardDelete, "permanently deleted"
		}
		if len(s.args) == 1 {
			_, err = s.client.DeleteSubject(s.ctx, subject, how)
		} else {
			err = s.client.DeleteSchema(s.ctx, subject, version, how)
		}
		if err != nil {
			return s.nameReferrers(err, subject, version)
		}
		out := map[string]any{"subject": subject, "deleted": true, "permanent": permanent}
		return cli.Printf(c, out, "%s %s", verb, strings.Join(s.args, " version "))
	})
}
