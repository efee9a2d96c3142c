package topic

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

func createCommand() *cobra.Command {
	var conn cli.Connection
	var options admin.TopicOptions
	var configs []string
	var ifNotExists bool
	c := &cobra.Command{
		Use: "create TOPIC...", Short: "Create topics", Args: cli.Args(cobra.MinimumNArgs(1)),
		Example: "  sluice topic create readings -p 6 -c retention.ms=86400000",
	}
	conn.AddFlags(c)
	f := c.Flags()
	f.Int32VarP(&options.Partitions, "partitions", "p", -1, "number of partitions; -1 uses the cluster's default")
	f.Int16VarP(&options.Replicas, "replicas", "r", -1,
		"replication factor: at least 3 is needed to tolerate a node failure; -1 uses the cluster's default")
	f.StringArrayVarP(&configs, "config", "c", nil, "topic setting as name=value (repeatable)")
	f.BoolVar(&ifNotExists, "if-not-exists", false, "do not fail if the topic already exists")
	f.BoolVar(&options.ValidateOnly, "validate-only", false, "validate the request without creating the topic")
	c.RunE = func(c *cobra.Command, topics []string) (err error) {
		if options.Configs, err = cli.Pairs(c, "--config", configs); err != nil {
			return err
		}
		return conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			created, err := client.CreateTopics(ctx, options, topics...)
			if err != nil {
				return err
			}
			var errs []error
			for i, t := range created {
				if ifNotExists && errors.Is(t.Err, kerr.TopicAlreadyExists) {
					created[i] = admin.CreatedTopic{Topic: t.Topic, Existed: true}
				}
				errs = append(errs, created[i].Err)
			}
			return errors.Join(append(errs, printCreated(c, created, options.ValidateOnly))...)
		})
	}
	return c
}

func printCreated(c *cobra.Command, created []admin.CreatedTopic, validateOnly bool) error {
	return cli.Print(c, created, func(out *cli.Table) {
		for _, t := range created {
			switch {
			case t.Err != nil:
			case t.Existed:
				out.Linef("topic %s exists", t.Topic)
			case validateOnly:
				out.Linef("topic %s can be created", t.Topic)
			default:
				out.Linef("created topic %s: %d partitions, %d replicas", t.Topic, t.Partitions, t.Replicas)
			}
		}
		if slices.ContainsFunc(created, func(t admin.CreatedTopic) bool { return t.Replicas == 2 }) {
			c.PrintErrln(twoReplicasNote)
		}
	})
}
