package gateways

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/cli"
)

func keyCommand() *cobra.Command {
	return &cobra.Command{
		Use: "key FILE", Short: "Create the key that signs remote configurations, or print its public key",
		Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Create a private key for signing gateway configurations, and store it in FILE. " +
			"If FILE already exists, the command uses the key in it instead.\n" +
			"The command prints the public key as a line to add to each gateway's configuration file.\n" +
			"Keep the private key secret: anyone who has it can reconfigure every gateway that trusts the key.",
		RunE: func(c *cobra.Command, args []string) error {
			public, err := PublicKey(args[0])
			if err != nil {
				return err
			}
			if cli.WantsJSON(c) {
				return cli.PrintJSON(c, map[string]string{"publicKey": public})
			}
			fmt.Fprintf(c.OutOrStdout(), "remote: {publicKey: %s}\n", public)
			return nil
		},
	}
}

// PublicKey returns the public half of the key in a file, which it creates if necessary.
func PublicKey(name string) (string, error) {
	text, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		if text, err = fleet.NewKey(); err == nil {
			err = writeNew(name, text)
		}
	}
	if err != nil {
		return "", err
	}
	key, err := fleet.ParsePrivate(text)
	if err != nil {
		return "", fmt.Errorf("read %s: %w", name, err)
	}
	return fleet.FormatPublic(key), nil
}

// writeNew writes a file that only its owner may read, and replaces none.
func writeNew(name string, text []byte) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}
