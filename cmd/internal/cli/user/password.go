package user

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/conf"
	"sluice/core/admin"
)

// passwordCommand completes a command that sets the password of a new or an existing user.
func passwordCommand(adding bool, c *cobra.Command) *cobra.Command {
	var conn cli.Connection
	var file string
	scram := admin.DefaultSCRAM()
	conn.AddFlags(c)
	f := c.Flags()
	f.StringVar(&file, "password-file", "", "file with the new password, or - for standard input (default: prompt)")
	f.StringSliceVar(&scram.Mechanisms, "mechanism", scram.Mechanisms,
		"SCRAM mechanisms for which to store a credential; "+
			"SASL/PLAIN passwords are checked against the stored SCRAM credential")
	f.Int32Var(&scram.Iterations, "iterations", scram.Iterations, "SCRAM iteration count, 4096 to 16384")
	c.Args = cli.Args(cobra.ExactArgs(1))
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := scram.Validate(); err != nil {
			return cli.Usage(c, err)
		}
		user := args[0]
		return conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			if err := client.CheckUser(ctx, user, adding); err != nil {
				return err
			}
			password, err := newPassword(c, file, user)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context(), conn.Timeout) // the prompt may have used up the timeout
			defer cancel()
			if err := client.SetPassword(ctx, user, password, scram); err != nil {
				return err
			}
			if adding {
				return cli.Printf(c, admin.ChangedUser{User: user, Added: true}, "added user %s", user)
			}
			return cli.Printf(c, admin.ChangedUser{User: user}, "changed the password of %s", user)
		})
	}
	return c
}

func newPassword(c *cobra.Command, file, user string) (string, error) {
	if file != "" {
		password, err := cli.ReadPassword(c, file)
		if err = cmp.Or(err, conf.CheckNewPassword(password)); err != nil {
			return "", fmt.Errorf("--password-file: %w", err)
		}
		conf.WarnOfBOM(c.ErrOrStderr(), "the password file", password)
		return password, nil
	}
	password, err := cli.PromptPassword(c, "new password of "+user)
	if err != nil {
		return "", err
	}
	repeated, err := cli.PromptPassword(c, "repeat the password")
	if err == nil && repeated != password {
		err = errors.New("the passwords do not match")
	}
	return password, err
}
