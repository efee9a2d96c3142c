package schema

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"sluice/cmd/internal/cli"
	"sluice/core/schema/diff"
)

func showCommand() *cobra.Command {
	var id int
	c := &cobra.Command{
		Use: "show SUBJECT [VERSION]", Short: "Print a schema; by default the latest version",
		Long: "Print the text of a schema. With -o json, also print its id, " +
			"its type and the schemas that it references.",
		Example: "  sluice schema show orders-value 2\n  sluice schema show --id 7", Args: cli.Args(cobra.MaximumNArgs(2)),
	}
	c.Flags().IntVar(&id, "id", 0, "select the schema by its id instead of a subject")
	return withRegistry(c, func(s session) (err error) {
		v := sr.SubjectSchema{ID: id}
		switch byID := c.Flag("id").Changed; {
		case byID == (len(s.args) > 0):
			return cli.Usagef(c, "specify either a subject or --id")
		case byID:
			v.Schema, err = s.client.SchemaByID(s.ctx, id)
		default:
			v, err = s.schemaAt(1)
		}
		if err != nil {
			return err
		}
		out := summary(v)
		out.Schema, out.References = v.Schema.Schema, v.References
		return cli.Print(c, out, func(t *cli.Table) {
			for line := range strings.SplitSeq(diff.Indent(out.Schema), "\n") {
				t.Row(line)
			}
			if len(v.References) > 0 { // on standard error, so that the output stays a valid schema
				s.note("this schema was registered with %s", referenceFlags(v.References))
			}
		})
	})
}
