package gateways

import (
	"github.com/spf13/cobra"

	"sluice/bridge/fleet"
)

// withForgotten adds what the gateways' reports show, and a restore or rollback has removed from the ledger.
func withForgotten(rows []certificateRow, reports []fleet.Gateway) []certificateRow {
	known := map[string]int{}
	for i, row := range rows {
		known[row.Name] = i
	}
	for _, r := range reports {
		if r.Certificate == nil {
			continue
		}
		i, ok := known[r.Name]
		if !ok {
			known[r.Name] = len(rows)
			rows = append(rows, certificateRow{Name: r.Name, State: "joined after backup", ID: r.ID,
				Expires: r.Certificate.Expires,
				Remedy:  "restart it, so that the cluster records its certificate before the next renewal"})
			continue
		}
		row := &rows[i]
		if row.State != "revoked" && row.ID != "" && row.ID != r.ID && r.Certificate.Expires.After(row.Expires) {
			row.State = "replaced after backup"
			row.Remedy = "restart its new host and approve the request, or it cannot renew its certificate. " +
				"Until then the old host can connect too"
		}
	}
	return rows
}

func printRemedies(c *cobra.Command, rows []certificateRow) {
	for _, row := range rows {
		if row.Remedy != "" {
			c.PrintErrf("note: gateway %s, %s: %s\n", fleet.Plain(row.Name), row.State, row.Remedy)
		}
	}
}
