package schema

import (
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"sluice/cmd/internal/cli"
)

// allVersions makes a compatibility check cover the versions that a registration would.
const allVersions = -2

func registerCommand() *cobra.Command {
	var file fileFlags
	var normalize, dryRun bool
	c := &cobra.Command{
		Use: "register SUBJECT FILE", Short: "Register a schema as the next version of a subject",
		Long: "Registers the schema in FILE (- for standard input), if it is compatible with the subject. If the\n" +
			"subject has the schema already, it prints that version. The subject for the values of topic T is T-value.",
		Example: "  sluice schema register orders-value order.avsc\n" +
			"  sluice schema register orders-value order.proto --reference money.proto=money:1",
		Args: cli.Args(cobra.ExactArgs(2)),
	}
	file.add(c)
	c.Flags().BoolVar(&normalize, "normalize", false, "store the normalized form of the schema")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "only check compatibility; the exit code is 1 if it is incompatible")
	return withRegistry(c, func(s session) error {
		schema, err := file.read(c, s.args[1])
		if err != nil {
			return err
		}
		if normalize {
			s.ctx = sr.WithParams(s.ctx, sr.Normalize)
		}
		if dryRun {
			return s.printCheck(nil, schema, allVersions)
		}
		v, err := s.client.CreateSchema(s.ctx, s.args[0], schema)
		if err != nil {
			return s.suggestReferences(err, schema)
		}
		return cli.Printf(c, summary(v), "registered %s version %d with id %d", v.Subject, v.Version, v.ID)
	})
}

var errIncompatible = errors.New("the schema is incompatible")
