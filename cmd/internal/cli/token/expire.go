package token

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
	"sluice/core/hint"
)

func expireCommand() *cobra.Command {
	var conn cli.Connection
	c := &cobra.Command{
		Use: "expire [TOKEN...]", Short: "Expire delegation tokens and close their connections",
		Long: "Expire delegation tokens at once, and close the connections that authenticated with them.\n" +
			visibility,
		Example: "  sluice token expire LZQ4V7ADM2KXN6TB3RYEWC5HJF\n  sluice token expire --owner alice\n" +
			"  sluice token expire --all",
	}
	conn.AddFlags(c)
	owner := c.Flags().String("owner", "", "expire the tokens that this user owns or requested")
	all := c.Flags().Bool("all", false, "expire every token")
	c.RunE = func(c *cobra.Command, ids []string) error {
		if byID, byOwner := len(ids) > 0, *owner != ""; byID && byOwner || *all == (byID || byOwner) {
			return cli.Usagef(c, "select the tokens with exactly one of: their ids, --owner or --all")
		}
		return conn.WithAdmin(c, func(ctx context.Context, adm *kadm.Client) error {
			tokens, err := describe(ctx, adm, *owner)
			if err != nil {
				return err
			}
			items, err := expire(ctx, adm, tokens, ids)
			return errors.Join(err, cli.Print(c, items, func(out *cli.Table) {
				if len(items) == 0 {
					out.Linef("no matching token is visible to you")
				}
				for _, item := range items {
					if item.Deleted {
						out.Linef("expired token %s", item.Name)
					}
				}
			}))
		})
	}
	return c
}

// expire expires the tokens with the given ids, or all of them if there are no ids.
func expire(ctx context.Context, adm *kadm.Client, tokens []token, ids []string) ([]admin.DeletedItem, error) {
	hmacs, selected := make(map[string][]byte, len(tokens)), slices.Clone(ids)
	for _, t := range tokens {
		if hmacs[t.ID] = t.hmac; len(ids) == 0 {
			selected = append(selected, t.ID)
		}
	}
	items := make([]admin.DeletedItem, len(selected))
	var errs []error
	for i, id := range selected {
		err := expireOne(ctx, adm, id, hmacs[id])
		if items[i] = (admin.DeletedItem{Name: id, Deleted: err == nil}); err != nil {
			items[i].Error, errs = err.Error(), append(errs, err)
		}
	}
	return items, errors.Join(errs...)
}

func expireOne(ctx context.Context, adm *kadm.Client, id string, hmac []byte) error {
	if hmac == nil {
		return hint.With(admin.NotFoundError("token "+id+" does not exist, or you may not describe it"),
			"list the tokens with `sluice token list`")
	}
	_, err := adm.ExpireDelegationToken(ctx, hmac, -time.Millisecond)
	if err != nil && !errors.Is(err, kerr.DelegationTokenNotFound) { // it ended after it was listed
		return fmt.Errorf("expire token %s: %w", id, err)
	}
	return nil
}
