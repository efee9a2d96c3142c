package transaction

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

func abortCommand() *cobra.Command {
	var conn cli.Connection
	var h admin.HangingBody
	c := &cobra.Command{
		Use: "abort {ID... | --topic TOPIC --partition N --producer ID}", Short: "Abort open transactions",
		Long: "Abort the open transactions of the given transactional ids, and fence their producers.\n\n" +
			"To abort a transaction that `sluice transaction hanging` found, specify its topic, " +
			"partition and producer.",
	}
	conn.AddFlags(c)
	c.Flags().StringVarP(&h.Topic, "topic", "t", "", "topic of the hanging transaction to abort")
	c.Flags().Int32Var(&h.Partition, "partition", 0, "partition of the hanging transaction to abort")
	c.Flags().Int64Var(&h.Producer, "producer", -1, "producer id of the hanging transaction to abort")
	c.RunE = func(c *cobra.Command, ids []string) error {
		if (h.Topic == "") != (h.Producer < 0) || (h.Topic == "") == (len(ids) == 0) {
			return cli.Usagef(c, "specify transactional ids, or --topic, --partition and --producer")
		}
		return conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			if h.Topic == "" {
				return abortByID(ctx, c, client, ids)
			}
			if err := client.AbortHanging(ctx, h); err != nil {
				return err
			}
			return cli.Printf(c, h, "producer %d in %s-%d: aborted", h.Producer, h.Topic, h.Partition)
		})
	}
	return c
}

func abortByID(ctx context.Context, c *cobra.Command, client *admin.Client, ids []string) error {
	results, errs := []admin.AbortedTransaction{}, []error{}
	for _, id := range ids {
		result, err := client.AbortTransaction(ctx, id)
		if errs = append(errs, err); err == nil {
			results = append(results, result)
		}
	}
	return errors.Join(append(errs, cli.Print(c, results, func(out *cli.Table) {
		for _, r := range results {
			if r.Aborted {
				out.Linef("%s: aborted", r.ID)
			} else {
				out.Linef("%s has no open transaction (%s)", r.ID, r.State)
			}
		}
	}))...)
}
