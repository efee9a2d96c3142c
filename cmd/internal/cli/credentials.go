package cli

import (
	"bufio"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/term"

	"sluice/bridge/client"
	"sluice/cmd/internal/conf"
	"sluice/core/secret"
)

// Credentials holds the flags --sasl and --sasl-*.
type Credentials struct {
	mechanism, user, passwordFile, tokenFile string
	password                                 string // cached after a prompt
}

func (l *Credentials) addFlags(c *cobra.Command) {
	for name, value := range map[string]*string{
		"sasl-user": &l.user, "sasl-password-file": &l.passwordFile, "sasl-token-file": &l.tokenFile,
	} {
		c.Flags().StringVar(value, name, fromEnvironment(name), usageOf(name))
	}
}

// CheckCredentialFiles warns if the command's password or token file begins with a byte order mark.
func CheckCredentialFiles(c *cobra.Command) {
	for _, name := range []string{"sasl-password-file", "sasl-token-file", "core-password-file", "core-token-file"} {
		if f := c.Flag(name); f != nil {
			conf.WarnOfBOM(c.ErrOrStderr(), f.Value.String(), conf.PeekSecret(f.Value.String()))
		}
	}
}

// authorization returns the value of HTTP's Authorization header: the user's password, or without a user the token.
func (l *Credentials) authorization(c *cobra.Command) (header string, err error) {
	switch {
	case l.user == "":
		token, err := secret.ReadFile(l.tokenFile)
		return "Bearer " + token, err
	case l.password != "":
	case l.passwordFile != "":
		l.password, err = ReadPassword(c, l.passwordFile)
	default:
		l.password, err = PromptPassword(c, "password of "+l.user)
	}
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(l.user+":"+l.password)), err
}

// options returns the SASL options of a Kafka client, if any.
func (l *Credentials) options(c *cobra.Command) ([]kgo.Opt, error) {
	s := client.SASL{
		Setting: "sasl", Mechanism: l.mechanism, User: l.user, PasswordFile: l.passwordFile, TokenFile: l.tokenFile,
	}
	switch {
	case s.Mechanism != "":
	case s.TokenFile != "":
		s.Mechanism = "OAUTHBEARER"
	case s.User != "":
		s.Mechanism = "SCRAM-SHA-512"
	case s.PasswordFile != "":
		return nil, Usage(c, errors.New("--sasl-password-file requires --sasl-user"))
	}
	if s.User != "" && s.PasswordFile == "" {
		if l.password == "" {
			var err error
			if l.password, err = PromptPassword(c, "password of "+s.User); err != nil {
				return nil, err
			}
		}
		s.Password = l.password
	}
	options, err := s.Options()
	if err != nil {
		return nil, Usage(c, err)
	}
	return options, nil
}

// PromptPassword reads a password from the terminal without echo.
func PromptPassword(c *cobra.Command, what string) (string, error) {
	in, ok := c.InOrStdin().(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return "", Usagef(c, "cannot prompt for the %s without a terminal: provide it in a file", what)
	}
	fmt.Fprintf(c.ErrOrStderr(), "%s: ", what)
	password, err := term.ReadPassword(int(in.Fd()))
	fmt.Fprintln(c.ErrOrStderr())
	if err != nil {
		return "", fmt.Errorf("read the %s: %w", what, err)
	}
	if len(password) == 0 {
		return "", fmt.Errorf("the %s is empty", what)
	}
	return string(password), nil
}

// ReadPassword returns the one line of a file, "-" for standard input.
func ReadPassword(c *cobra.Command, file string) (string, error) {
	if file != "-" {
		return secret.ReadFile(file)
	}
	return firstLine(c.InOrStdin())
}

// firstLine reads one line.
func firstLine(in io.Reader) (string, error) {
	line, err := bufio.NewReader(in).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	if line = strings.TrimRight(line, "\r\n"); line == "" {
		return "", errors.New("standard input has no password")
	}
	return line, nil
}
