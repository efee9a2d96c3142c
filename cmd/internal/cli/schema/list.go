package schema

import (
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"sluice/cmd/internal/cli"
)

func listCommand() *cobra.Command {
	var deleted bool
	c := &cobra.Command{
		Use: "list [SUBJECT]", Short: "List the latest version of each subject, or all versions of one subject",
		Args: cli.Args(cobra.MaximumNArgs(1)),
	}
	c.Flags().BoolVar(&deleted, "deleted", false, "include soft-deleted versions")
	return withRegistry(c, func(s session) (err error) {
		if deleted {
			s.ctx = sr.WithParams(s.ctx, sr.ShowDeleted)
		}
		var versions []sr.SubjectSchema
		if len(s.args) == 0 {
			versions, err = s.client.AllSchemas(sr.WithParams(s.ctx, sr.LatestOnly))
		} else {
			versions, err = s.client.Schemas(s.ctx, s.args[0])
		}
		if err != nil {
			return err
		}
		list := []listed{}
		for _, v := range versions {
			list = append(list, summary(v))
		}
		return cli.Print(c, list, func(t *cli.Table) {
			t.Row("SUBJECT", "VERSION", "ID", "TYPE")
			for _, v := range list {
				t.Values(v.Subject, v.Version, v.ID, v.Type)
			}
		})
	})
}
