package gateways

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"sluice/core/wait"

	"github.com/spf13/cobra"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/gateway"
	"sluice/core/hint"
)

type configure struct {
	Options
	all         bool
	force       bool
	key         string
	configTopic string
	wait        time.Duration
}

func configureCommand() *cobra.Command {
	var o configure
	c := &cobra.Command{
		Use: "configure NAME|--all FILE", Short: "Send a signed remote configuration to one gateway or to all",
		Long: "Send the settings in FILE to a gateway, where they override the local configuration file.\n" +
			"FILE needs to contain only the settings that differ from the gateway's local configuration.\n" +
			"FILE replaces all settings sent to the gateway earlier, so an empty FILE removes all overrides.\n" +
			"Each gateway validates and applies the new configuration.\n" +
			"If a gateway cannot reach the cluster with the new configuration, it rolls the change back.",
		Example: "  sluice gateways key fleet.key\n" +
			"  sluice gateways configure pump-7 night.yaml --sign fleet.key --wait 1h  # send night.yaml to the " +
			"gateway pump-7\n" +
			"  sluice gateways configure --all night.yaml --sign fleet.key  # send night.yaml to all gateways",
	}
	o.Options.flags(c)
	f := c.Flags()
	f.BoolVar(&o.all, "all", false,
		"send the configuration to all gateways that trust the key in --sign, including gateways that are added later")
	f.StringVar(&o.key, "sign", "",
		"file with the private key that signs the configuration; create it with 'sluice gateways key'")
	f.StringVar(&o.configTopic, "config-topic", fleet.DefaultRemoteConfig().Topic,
		"topic that the gateways read configurations from")
	f.BoolVar(&o.force, "force", false,
		"send the configuration even if the gateway has never reported its status, "+
			"or has no public key (remote.publicKey) to verify the configuration's signature")
	f.DurationVar(&o.wait, "wait", 0,
		"how long to wait for the gateways to report whether they applied the configuration")
	c.RunE = o.run
	return c
}

func (o *configure) run(c *cobra.Command, args []string) error {
	to := fleet.Everybody
	switch {
	case o.all && len(args) == 1:
	case !o.all && len(args) == 2:
		to = args[0]
	default:
		return cli.Usage(c, errors.New("expected NAME FILE, or --all FILE"))
	}
	if o.key == "" {
		return cli.Usage(c, errors.New("--sign is required: gateways accept only signed configurations"))
	}
	config, err := readConfig(c, args[len(args)-1])
	if err != nil {
		return err
	}
	text, err := os.ReadFile(o.key)
	if err != nil {
		return fmt.Errorf("read the key: %w", err)
	}
	key, err := fleet.ParsePrivate(text)
	if err != nil {
		return fmt.Errorf("read the key in %s: %w", o.key, err)
	}
	recipients, err := o.recipients(c, to)
	if err != nil {
		return err
	}
	rollout := fleet.Rollout{To: to, Config: config, Gateways: recipients}
	var revision int64
	var replaced []fleet.Signed
	if err := session(c, &o.Connection, func(ctx context.Context, s *fleet.Session) (err error) {
		if replaced, err = rollout.Replaced(ctx, s, o.configTopic, key.Public().(ed25519.PublicKey)); err != nil {
			return err
		}
		revision, err = rollout.Publish(ctx, s, o.configTopic, key)
		return err
	}); err != nil {
		return err
	}
	warnReplaced(c, replaced)
	if o.wait > 0 {
		return o.await(c, rollout, revision)
	}
	if cli.WantsJSON(c) {
		return cli.PrintJSON(c, map[string]any{"revision": revision, "to": to})
	}
	if len(recipients) > 0 {
		to = strings.Join(keys(recipients), ", ")
	}
	fmt.Fprintf(c.OutOrStdout(), "configuration revision %d was sent to %s; "+
		"`sluice gateways` shows whether it was applied\n", revision, to)
	return nil
}

// warnReplaced prints the replaced configurations in full, so that the operator can merge and resend them.
func warnReplaced(c *cobra.Command, replaced []fleet.Signed) {
	for _, old := range replaced {
		to := fleet.Plain(old.To)
		if old.To == fleet.Everybody {
			to = "all gateways"
		}
		fmt.Fprintf(c.ErrOrStderr(), "warning: your file replaces configuration revision %d, sent earlier to %s. "+
			"To keep the following settings from that revision, add them to your file and rerun the command:\n",
			old.Revision, to)
		for line := range strings.Lines(old.Config) {
			fmt.Fprintln(c.ErrOrStderr(), "    "+fleet.Plain(strings.TrimRight(line, "\r\n")))
		}
	}
}

// readConfig reads a file, and checks what does not depend on a gateway's local file.
func readConfig(c *cobra.Command, name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", fmt.Errorf("read configuration: %w", err)
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(f, fleet.ConfigBytesMax+1))
	if err != nil {
		return "", fmt.Errorf("read configuration: %w", err)
	}
	if len(text) > fleet.ConfigBytesMax {
		return "", fmt.Errorf("%s: larger than the limit of %d bytes for a remote configuration", name,
			fleet.ConfigBytesMax)
	}
	_ = conf.ParseAndWarn(name, text, new(gateway.Default()), conf.WarnTo(c.ErrOrStderr())) // CheckRemote validates
	if err := gateway.CheckRemote(string(text)); err != nil {
		return "", cli.ConfigHint(fmt.Errorf("%s: %w", name, err))
	}
	return string(text), nil
}

// recipients returns the known gateways that a configuration is addressed to.
func (o *configure) recipients(c *cobra.Command, to string) ([]fleet.Gateway, error) {
	all, err := o.Read(c)
	if err != nil && o.force {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if to == fleet.Everybody {
		return fleet.Configurable(all), nil
	}
	found, err := find(all, to)
	if o.force {
		return found, nil
	}
	if err != nil {
		return nil, err
	}
	if len(found) > 1 {
		return nil, cli.Usage(c, fmt.Errorf("%d gateways are named %q (%s): select one as NAME/ID", len(found), to,
			strings.Join(keys(found), ", ")))
	}
	if len(fleet.Configurable(found)) == 0 {
		return nil, hint.With(fmt.Errorf("%s does not accept remote configurations", found[0].Key()),
			"set remote.publicKey in the gateway's local configuration (`sluice gateways key` prints it)")
	}
	return found, nil
}

func keys(list []fleet.Gateway) []string {
	out := make([]string, len(list))
	for i, g := range list {
		out[i] = g.Key()
	}
	return out
}

// awaitEvery is the poll interval of --wait.
const awaitEvery = time.Second

// await prints the outcomes of a revision. It fails unless all recipients have applied it.
func (o *configure) await(c *cobra.Command, rollout fleet.Rollout, revision int64) error {
	deadline := time.Now().Add(o.wait)
	var outcomes []fleet.Outcome
	var pending int
	for {
		now, err := o.Read(c)
		if err != nil {
			return err
		}
		if outcomes, pending = rollout.Outcomes(now, revision); pending == 0 || time.Now().After(deadline) {
			break
		}
		if !wait.Sleep(c.Context(), awaitEvery) {
			return c.Context().Err()
		}
	}
	if cli.WantsJSON(c) {
		if err := cli.PrintJSON(c, map[string]any{"revision": revision, "gateways": outcomes}); err != nil {
			return err
		}
	} else {
		t := cli.NewTable(c, "GATEWAY", "REVISION", "OUTCOME", "REASON")
		for _, a := range outcomes {
			t.Row(fleet.Plain(a.Gateway), fmt.Sprint(revision), a.Outcome, fleet.Plain(a.Reason))
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	n := 0
	for _, a := range outcomes {
		if a.Outcome != fleet.Applied {
			n++
		}
	}
	if n > 0 {
		err := fmt.Errorf("%d of %d gateways have not applied revision %d of the configuration",
			n, len(outcomes), revision)
		if pending > 0 {
			err = hint.With(err, "offline gateways fetch it when they reconnect; `sluice gateways` shows the outcome")
		}
		return err
	}
	return nil
}
