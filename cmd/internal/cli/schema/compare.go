package schema

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"sluice/cmd/internal/cli"
	"sluice/core/schema/diff"
)

// contextLines are printed around each change.
const contextLines = 3

func compareCommand() *cobra.Command {
	var flags fileFlags
	var file string
	c := &cobra.Command{
		Use: "compare SUBJECT [OLD [NEW]]", Short: "Show the differences between two versions, and their compatibility",
		Long: "Compare two versions of a subject's schema, OLD and NEW.\n" +
			"By default, the latest version of the schema is compared with the version before it.\n" +
			"With --file, the schema in that file is compared with version OLD, by default the latest version.\n" +
			"The exit code is 1 if the new schema is incompatible with the old one under the subject's " +
			"compatibility level.\n" +
			"With --file and without OLD, a transitive level checks the file against all versions, " +
			"as registration does.",
		Example: "  sluice schema compare orders-value 1 2  # compare versions 1 and 2\n" +
			"  sluice schema compare orders-value --file order.avsc",
		Args: cli.Args(cobra.RangeArgs(1, 3)),
	}
	c.Flags().StringVar(&file, "file", "", "file with the new schema; - for standard input")
	flags.add(c)
	return withRegistry(c, func(s session) error {
		if file != "" && len(s.args) == 3 {
			return cli.Usagef(c, "specify either the version NEW or --file")
		}
		older, err := s.schemaAt(1)
		if err != nil {
			return err
		}
		newer := older
		switch {
		case file != "":
			newer.Schema, err = flags.read(c, file)
		case len(s.args) == 1:
			older, err = s.previous(newer)
		default:
			newer, err = s.schemaAt(2)
		}
		if err != nil {
			return err
		}
		against := older.Version
		if file != "" && len(s.args) == 1 {
			against = allVersions
		}
		return s.printCheck(diff.Lines(older.Schema.Schema, newer.Schema.Schema), newer.Schema, against)
	})
}

// previous returns the version before v, or v if it is the first.
func (s session) previous(v sr.SubjectSchema) (sr.SubjectSchema, error) {
	numbers, err := s.client.SubjectVersions(s.ctx, v.Subject)
	if i := slices.Index(numbers, v.Version); err == nil && i > 0 {
		return s.client.SchemaByVersion(s.ctx, v.Subject, numbers[i-1])
	}
	return v, err
}

type comparison struct {
	Lines      []diff.Line `json:"lines,omitempty"`
	Level      string      `json:"compatibility"`
	Compatible bool        `json:"compatible"`
	Problems   []string    `json:"problems,omitempty"`
}

// printCheck prints the changed lines, and whether a schema is compatible with a version of the subject.
func (s session) printCheck(lines []diff.Line, schema sr.Schema, version int) error {
	subject := s.args[0]
	result, err := s.client.CheckCompatibility(sr.WithParams(s.ctx, sr.Verbose), subject, version, schema)
	if err != nil {
		return s.suggestReferences(err, schema)
	}
	level := s.client.Compatibility(sr.WithParams(s.ctx, sr.DefaultToGlobal), subject)[0]
	if level.Err != nil {
		return level.Err
	}
	out := comparison{lines, level.Level.String(), result.Is, result.Messages}
	err = cli.Print(s.c, out, func(t *cli.Table) {
		printChanges(t, lines)
		if out.Compatible && version != allVersions && strings.HasSuffix(out.Level, "_TRANSITIVE") {
			t.Linef("compatible with version %d; other versions were not checked, although the level is %s",
				version, out.Level)
		} else if out.Compatible {
			t.Linef("compatible at the level %s", out.Level)
		}
		for _, problem := range out.Problems {
			t.Row(problem)
		}
	})
	if err == nil && !out.Compatible {
		return errIncompatible
	}
	return err
}

func printChanges(t *cli.Table, lines []diff.Line) {
	changed := func(l diff.Line) bool { return l.Kind != diff.Same }
	if len(lines) > 0 && !slices.ContainsFunc(lines, changed) {
		t.Row("the texts are identical")
		return
	}
	printed := true
	for i, l := range lines {
		near := slices.ContainsFunc(lines[max(i-contextLines, 0):min(i+contextLines+1, len(lines))], changed)
		if near {
			t.Row(l.Kind + " " + l.Text)
		} else if printed {
			t.Row("  ...")
		}
		printed = near
	}
}
