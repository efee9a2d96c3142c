package gateways

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/authority/issuer"
	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/gateway/identity"
	"sluice/cmd/internal/machine"
	"sluice/core/enrol"
	"sluice/core/tlsfile"
)

// tokenValidity is enough for an installer's day, and short for a token that is left on a host.
const tokenValidity = 24 * time.Hour

// enrolmentCommands returns the commands that manage the gateways that join with a token.
func enrolmentCommands() []*cobra.Command {
	return []*cobra.Command{tokenCommand(), tokensCommand(), certificatesCommand(), approveCommand(), revokeCommand()}
}

// withLedger calls fn as issuer.Store.Update does, within --timeout.
func withLedger(c *cobra.Command, n *cli.Connection, fn func(*issuer.Ledger) error) error {
	return n.WithClient(c, func(ctx context.Context, _ *kgo.Client) error {
		connect := func(options ...kgo.Opt) (*kgo.Client, error) { return n.NewClient(c, options...) }
		return issuer.NewStore(connect).Update(ctx, fn)
	})
}

func tokenCommand() *cobra.Command {
	var n cli.Connection
	var t issuer.Token
	validity := tokenValidity
	c := &cobra.Command{
		Use: "token NAME", Short: "Create a token with which gateways join the cluster", Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Create and print a token for `sluice-edge join`. It cannot be shown again.\n" +
			"NAME is the gateway's name, or a prefix followed by *.",
		Example: "  sluice gateways token pump-house --hosts 10.0.7.1\n" +
			"  sluice gateways token 'pump-*' --uses 200 --valid 30d --hosts '{name}.city.example'",
	}
	n.AddFlags(c)
	c.Flags().IntVar(&t.Uses, "uses", 1, "number of gateways that may join")
	c.Flags().Var((*conf.DurationFlag)(&validity), "valid", "how long the token is valid")
	c.Flags().StringSliceVar(&t.Hosts, "hosts", nil,
		"host names or IP addresses at which devices reach the gateway, for its certificate; {name} is its name")
	c.Flags().BoolVar(&t.Features.Commands, "commands", false, "enable commands on the gateways")
	c.Flags().StringSliceVar(&t.Features.FirmwareKeys, "firmware-key", nil,
		"enable commands and firmware updates, with this public key from 'sluice artifact key'")
	c.Flags().StringSliceVar(&t.Features.ProgramKeys, "program-key", nil,
		"enable commands and updates of the gateways' program, with this public key from 'sluice artifact key'")
	c.RunE = func(c *cobra.Command, args []string) error {
		t.Names, t.Expires = args[0], time.Now().Add(validity).UTC().Truncate(time.Second)
		if err := t.Validate(); err != nil {
			return cli.Usage(c, err)
		}
		if validity < time.Second {
			return cli.Usagef(c, "--valid %v: must be at least 1s", validity)
		}
		root, address, err := findRoot(c.Context(), &n)
		if err != nil {
			return err
		}
		token := enrol.NewToken(root)
		if err := withLedger(c, &n, func(l *issuer.Ledger) error {
			l.AddToken(t, token.Secret, time.Now())
			return nil
		}); err != nil {
			return err
		}
		id := issuer.TokenID(token.Secret)
		c.PrintErrf("Token %s. On the gateway host, run: sudo sluice-edge join %s --token TOKEN\n", id, address)
		if cli.WantsJSON(c) {
			return cli.PrintJSON(c, map[string]any{"token": token.String(), "id": id, "expires": t.Expires})
		}
		_, err = fmt.Fprintln(c.OutOrStdout(), token)
		return err
	}
	return c
}

// findRoot returns the CA that a token pins, and the address of a node that admits gateways.
func findRoot(ctx context.Context, n *cli.Connection) (root *x509.Certificate, address string, err error) {
	source, err := tlsfile.Open(tlsfile.Files{CA: n.Files.CA}, nil)
	if err != nil {
		return nil, "", err
	}
	var failures []error
	for _, address := range conf.TrimAddresses(n.Bootstrap) {
		config := source.Client(n.ServerName)
		config.NextProtos = []string{enrol.Protocol}
		conn, err := machine.Dialer(n.Timeout, config)(ctx, "tcp", address)
		if err == nil {
			root, err = rootOf(conn.(*tls.Conn).ConnectionState())
			_ = conn.Close() // only the handshake was needed
		}
		if err == nil {
			return root, address, nil
		}
		failures = append(failures, fmt.Errorf("%s: %w", address, err))
	}
	return nil, "", fmt.Errorf("find a node that admits gateways: %w", errors.Join(failures...))
}

func rootOf(state tls.ConnectionState) (*x509.Certificate, error) {
	if state.NegotiatedProtocol != enrol.Protocol {
		return nil, identity.ErrNotOffered
	}
	for _, chain := range state.VerifiedChains {
		if root := chain[len(chain)-1]; slices.ContainsFunc(state.PeerCertificates, root.Equal) {
			return root, nil
		}
	}
	return nil, errors.New("the node does not send the root CA of its certificate: append it to the listener's cert file")
}

func tokensCommand() *cobra.Command {
	var n cli.Connection
	c := &cobra.Command{Use: "tokens", Short: "List or revoke join tokens", Args: cli.Args(cobra.NoArgs)}
	n.AddFlags(c)
	revoke := c.Flags().String("revoke", "", "id of a token to revoke; gateways that have joined with it are not affected")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *revoke != "" {
			cli.Withdraws(c)
		}
		var tokens []issuer.Token
		if err := withLedger(c, &n, func(l *issuer.Ledger) error {
			if tokens = l.Tokens(); *revoke != "" {
				return l.RevokeToken(*revoke)
			}
			return nil
		}); err != nil {
			return err
		}
		if *revoke != "" {
			return printDone(c, "revoked", *revoke)
		}
		if cli.WantsJSON(c) {
			return cli.PrintJSON(c, tokens)
		}
		table := cli.NewTable(c, "ID", "NAMES", "STATE", "USED", "EXPIRES", "HOSTS")
		for _, t := range tokens {
			state := stateOf(t.Revoked, t.Expires)
			if !t.Revoked && t.Used >= t.Uses {
				state = "used up"
			}
			table.Row(t.ID, t.Names, state, fmt.Sprintf("%d of %d", t.Used, t.Uses),
				t.Expires.Format(time.RFC3339), strings.Join(t.Hosts, ","))
		}
		return table.Flush()
	}
	return c
}

func stateOf(revoked bool, expires time.Time) string {
	switch {
	case revoked:
		return "revoked"
	case time.Now().After(expires):
		return "expired"
	}
	return "valid"
}

func printDone(c *cobra.Command, verb string, names ...string) error {
	if cli.WantsJSON(c) {
		return cli.PrintJSON(c, map[string][]string{verb: names})
	}
	_, err := fmt.Fprintf(c.OutOrStdout(), "%s %d: %s\n", verb, len(names), strings.Join(names, ", "))
	return err
}

// certificateRow is a gateway in `sluice gateways certificates`.
type certificateRow struct {
	Name     string           `json:"name"`
	State    string           `json:"state"`
	ID       string           `json:"id,omitempty"` // as in `sluice gateways list`
	Expires  time.Time        `json:"expires,omitzero"`
	Token    string           `json:"token,omitempty"`
	Requests []issuer.Request `json:"requests,omitempty"`
	Remedy   string           `json:"remedy,omitempty"` // if a restore has lost the gateway's record
}

func certificatesCommand() *cobra.Command {
	var n cli.Connection
	c := &cobra.Command{
		Use: "certificates", Short: "List the certificates of gateways that have joined, and requests for approval",
		Args: cli.Args(cobra.NoArgs),
	}
	n.AddFlags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		rows := []certificateRow{}
		if err := withLedger(c, &n, func(l *issuer.Ledger) error {
			for _, g := range l.Gateways() {
				row := certificateRow{Name: g.Name, State: stateOf(g.Revoked, g.Expires), ID: g.Machine,
					Expires: g.Expires, Token: g.Token, Requests: g.Pending(time.Now())}
				if g.Expires.IsZero() && !g.Revoked {
					row.State = "not joined"
				}
				rows = append(rows, row)
			}
			return nil
		}); err != nil {
			return err
		}
		reports, err := (&Options{Connection: n, Topic: fleet.DefaultReportConfig().Topic}).Read(c)
		if err != nil {
			c.PrintErrln("warning: cannot check for gateways that a restore has forgotten:", err)
		}
		rows = withForgotten(rows, reports)
		if cli.WantsJSON(c) {
			return cli.PrintJSON(c, rows)
		}
		defer printRemedies(c, rows)
		table := cli.NewTable(c, "GATEWAY", "STATE", "ID", "EXPIRES", "TOKEN", "REQUESTS")
		for _, r := range rows {
			expires := "-"
			if !r.Expires.IsZero() {
				expires = r.Expires.Format(time.RFC3339)
			}
			table.Row(fleet.Plain(r.Name), r.State, r.ID, expires, r.Token, describeRequests(r.Requests))
		}
		return table.Flush()
	}
	return c
}

func describeRequests(requests []issuer.Request) string {
	var list []string
	for _, r := range requests {
		if r.Approved {
			r.Reason = "approved"
		}
		list = append(list, fmt.Sprintf("%s (%s, from %s)", r.Code, r.Reason, r.Address))
	}
	return strings.Join(list, "; ")
}

func approveCommand() *cobra.Command {
	var n cli.Connection
	c := &cobra.Command{
		Use: "approve [NAME CODE]", Short: "Approve a gateway's request for a certificate",
		Long: "Give a name to the host that requested it, which locks out the name's earlier certificates.\n" +
			"`sluice gateways certificates` lists the codes, and `sluice-edge status` shows a host's own.",
		Example: "  sluice gateways approve pump-7 3f9c0a6e51b2d847\n  sluice gateways approve --expired",
	}
	n.AddFlags(c)
	expired := c.Flags().Bool("expired", false,
		"approve all gateways that ask only because their certificates expired, from their usual hosts")
	c.RunE = func(c *cobra.Command, args []string) error {
		if *expired && len(args) != 0 || !*expired && len(args) != 2 {
			return cli.Usagef(c, "give either a gateway's name and the code of its request, or --expired")
		}
		var names []string
		if err := withLedger(c, &n, func(l *issuer.Ledger) error {
			if !*expired {
				names = args[:1]
				return l.Approve(args[0], args[1], time.Now())
			}
			if names = l.ApproveExpired(time.Now()); len(names) == 0 {
				return errors.New("no gateway with an expired certificate has asked for approval: it must be online first")
			}
			return nil
		}); err != nil {
			return err
		}
		return printDone(c, "approved", names...)
	}
	return c
}

func revokeCommand() *cobra.Command {
	var n cli.Connection
	c := &cobra.Command{
		Use: "revoke NAME", Short: "Revoke the certificates of a gateway that has joined with a token",
		Long: "Close the gateway's connections on all nodes, and reject its certificates and renewals.\n" +
			"That includes its certificates from `sluice init`. A host can join with the name again, after an approval.",
		Args: cli.Args(cobra.ExactArgs(1)),
	}
	n.AddFlags(c)
	force := c.Flags().Bool("force", false, "also revoke a name that is not listed, as after a restore")
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := issuer.CheckName(args[0]); err != nil {
			return cli.Usage(c, err)
		}
		if err := withLedger(c, &n, func(l *issuer.Ledger) error { return l.Revoke(args[0], *force) }); err != nil {
			return err
		}
		return printDone(c, "revoked", args[0])
	}
	return cli.Withdraws(c)
}
