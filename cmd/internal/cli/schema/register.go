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
		Long: "Register the schema in FILE (- for standard input) under SUBJECT, " +
			"if it passes the compatibility check.\n" +
			"If the same schema is already registered under the subject, the command prints the existing version.\n" +
			"The subject for a topic's record values is named TOPIC-value, such as orders-value.",
		Example: "  sluice schema register orders-value order.avsc\n" +
			"  sluice schema register orders-value order.proto --reference money.proto=money:1",
		Args: cli.Args(cobra.ExactArgs(2)),
	}
	file.add(c)
	c.Flags().BoolVar(&normalize, "normalize", false,
		"normalize the schema before registering it, so that differences such as the order of properties are ignored")
	c.Flags().BoolVar(&dryRun, "dry-run", false,
		"check compatibility without registering the schema; the exit code is 1 if the schema is incompatible")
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
