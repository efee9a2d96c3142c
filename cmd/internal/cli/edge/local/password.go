package local

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/conf"
	"sluice/edge/device"
)

func passwordCommand(usage Usage) *cobra.Command {
	return &cobra.Command{
		Use:   "password",
		Args:  noArguments(usage),
		Short: "Hash a password for the users file",
		Long: "Read a password from standard input, and print its hash for use in the gateway's file of " +
			"user accounts.",
		Example: "  sluice-edge password < pump-7.txt",
		RunE: func(c *cobra.Command, _ []string) error {
			password, err := passwordLine(c.InOrStdin())
			if err != nil {
				return err
			}
			conf.WarnOfBOM(c.ErrOrStderr(), "the password file", password)
			hash, err := device.HashPassword(password)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintln(c.OutOrStdout(), hash)
			return err
		},
	}
}

// passwordLine reads a password up to the end of its line.
func passwordLine(in io.Reader) (string, error) {
	line, err := bufio.NewReader(in).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", fmt.Errorf("read password: %w", err)
	}
	password := strings.TrimRight(line, "\r\n")
	if password == "" {
		return "", errors.New("no password on standard input: type one and press Enter")
	}
	return password, conf.CheckNewPassword(password)
}
