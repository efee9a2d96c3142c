// Package schema implements `sluice schema`. It uses only Confluent's REST API, so it also works with other registries.
package schema

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/cli/registry"
)

const latest = -1

// Command returns `sluice schema`.
func Command() *cobra.Command {
	return cli.Parent("schema", "List, show, compare and register schemas",
		listCommand(), showCommand(), compareCommand(), registerCommand(), deleteCommand(), configCommand(),
		exportCommand(), importCommand())
}

// session is one run of a command.
type session struct {
	c      *cobra.Command
	ctx    context.Context
	client *sr.Client
	args   []string
}

// withRegistry gives a command the connection flags, and makes it call run.
func withRegistry(c *cobra.Command, run func(session) error) *cobra.Command {
	var conn cli.Connection
	conn.AddFlags(c)
	registry.AddFlag(c)
	c.Annotations = map[string]string{cli.RegistryOnly: "true"}
	c.RunE = func(c *cobra.Command, args []string) error {
		client, err := registry.NewClient(c, &conn)
		if err != nil {
			return err
		}
		return registry.Explain(run(session{c, c.Context(), client, args}))
	}
	return c
}

// version parses the argument at an index. It returns latest if there is none.
func (s session) version(index int) (int, error) {
	if index >= len(s.args) || s.args[index] == "latest" {
		return latest, nil
	}
	n, err := strconv.ParseInt(s.args[index], 10, 32)
	if err != nil || n < 1 {
		return 0, cli.Usagef(s.c, "invalid version %q: use a positive number, or latest", s.args[index])
	}
	return int(n), nil
}

// schemaAt returns the version that the argument at an index names. A number may name a soft-deleted one.
func (s session) schemaAt(index int) (sr.SubjectSchema, error) {
	version, err := s.version(index)
	if err != nil {
		return sr.SubjectSchema{}, err
	}
	ctx := s.ctx
	if version != latest {
		ctx = sr.WithParams(ctx, sr.ShowDeleted)
	}
	return s.client.SchemaByVersion(ctx, s.args[0], version)
}

// listed is a version in the JSON output.
type listed struct {
	Subject    string               `json:"subject,omitempty"`
	Version    int                  `json:"version,omitempty"`
	ID         int                  `json:"id"`
	Type       string               `json:"type"`
	Schema     string               `json:"schema,omitempty"`
	References []sr.SchemaReference `json:"references,omitempty"`
}

func summary(v sr.SubjectSchema) listed {
	return listed{Subject: v.Subject, Version: v.Version, ID: v.ID, Type: v.Type.String()}
}
