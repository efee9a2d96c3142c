package gateway

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"sluice/core/payload/decode"
	"sluice/edge/device"
)

// PasswordCommand makes what a file of users holds for a password.
func PasswordCommand() *cobra.Command {
	return &cobra.Command{
		Use: "password", Short: "Print what the file of users holds for a password",
		Long:    "Reads a password, a line of standard input, and prints what stands for it in the file of users.",
		Example: "  sluice-edge password < pump-7.txt",
		RunE: func(c *cobra.Command, _ []string) error {
			password, err := passwordLine(c.InOrStdin())
			if err != nil {
				return err
			}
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
		return "", errors.New("there is no password on standard input: type one, and Enter")
	}
	return password, nil
}

// CheckFiles reads the file of users as the gateway will. One that is not here, but perhaps on the gateway's box, is not a mistake.
func (c *Config) CheckFiles() error {
	if _, err := decode.Open(c.Mappings); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("mappings: %w", err)
	}
	if c.Users == "" {
		return nil
	}
	if _, err := device.ReadUsers(c.Users); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
