package cli

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/conf"
	"sluice/core/hint"
)

// PollInterval is how often a command polls while it waits.
const PollInterval = time.Second

// Parent returns a command that only groups subcommands.
func Parent(use, short string, children ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, SuggestionsMinimumDistance: 2}
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			_ = c.Help()
			return Usage(c, errors.New("a command is required"))
		}
		if args[0] == "help" {
			return c.Help()
		}
		return UnknownCommand(c, args[0])
	}
	c.Args = cobra.ArbitraryArgs
	c.AddCommand(children...)
	return c
}

// suggestionsMax keeps a hint from listing every command that has a "list".
const suggestionsMax = 5

// UnknownCommand is the error for a name that is no subcommand of c. It suggests commands of that name one level
// deeper, or else similar names.
func UnknownCommand(c *cobra.Command, name string) error {
	err := Usagef(c, "unknown command %q for %q", name, c.CommandPath())
	var near []string
	for _, child := range c.Commands() {
		for _, deeper := range child.Commands() {
			if deeper.Name() == name && deeper.IsAvailableCommand() {
				near = append(near, child.Name()+" "+name)
			}
		}
	}
	if len(near) == 0 || len(near) > suggestionsMax {
		near = c.SuggestionsFor(name)
	}
	if len(near) == 0 {
		return err
	}
	return hint.With(err, "did you mean "+strings.Join(near, " or ")+"?")
}

// usageError is an invalid command line; the exit code is 2.
type usageError struct {
	err  error
	path string
}

func (u usageError) Error() string { return u.err.Error() }

func (u usageError) Unwrap() error { return u.err }

// Usage marks an error as wrong usage of a command.
func Usage(c *cobra.Command, err error) error { return usageError{err, c.CommandPath()} }

// FlagError is Usage for an invalid flag. It explains how to pass a negative number, which looks like a flag.
func FlagError(c *cobra.Command, err error) error {
	rest, ok := strings.CutPrefix(err.Error(), "unknown shorthand flag: '")
	if ok && strings.IndexAny(rest, "0123456789.") == 0 {
		_, argument, _ := strings.Cut(rest, " in ")
		return Usagef(c, "%s was read as a flag: to pass a negative number, put all flags first "+
			"and write `-- %[1]s`", argument)
	}
	return Usage(c, err)
}

// Usagef is Usage with a formatted error.
func Usagef(c *cobra.Command, format string, args ...any) error {
	return Usage(c, fmt.Errorf(format, args...))
}

// IsUsage reports whether an error is due to the command line or a configuration file.
func IsUsage(err error) bool {
	var u usageError
	return errors.As(err, &u) || errors.Is(err, conf.ErrInvalid)
}

// Args reports a wrong number of arguments as wrong usage.
func Args(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(c *cobra.Command, list []string) error {
		if err := check(c, list); err != nil {
			return Usagef(c, "%w; usage: %s", err, c.UseLine())
		}
		return nil
	}
}
