package gateways

import (
	"errors"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/authority/issuer"
)

// printAbsent names the gateways that have joined, and have sent no report. Only administrators can read those.
func (o *Options) printAbsent(c *cobra.Command, reports []fleet.Gateway) {
	if o.Topic != fleet.DefaultReportConfig().Topic {
		return
	}
	var joined []issuer.Gateway
	err := withLedger(c, &o.Connection, func(l *issuer.Ledger) error {
		joined = l.Gateways()
		return nil
	})
	if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) {
		c.PrintErrln("warning: cannot check for gateways that have joined and not reported:", err)
	}
	for _, line := range absent(joined, reports, time.Now()) {
		c.PrintErrln("warning:", fleet.Plain(line))
	}
}

func absent(joined []issuer.Gateway, reports []fleet.Gateway, now time.Time) (lines []string) {
	reported := map[string]bool{}
	for _, r := range reports {
		reported[r.Name] = true
	}
	for _, g := range joined {
		var reason string
		switch {
		case reported[g.Name] || g.Revoked || g.Expires.IsZero():
			continue
		case len(g.Pending(now)) > 0:
			reason = "it waits for approval; see `sluice gateways certificates`"
		case g.Machine == "":
			reason = "it has not contacted the cluster since; start its service, and check its link"
		default:
			reason = "it has started and reached a node; `sluice-edge status` on its host shows the uplink's error"
		}
		lines = append(lines, "the gateway "+g.Name+" has joined, but has no report: "+reason)
	}
	return lines
}
