// Package decimalflag keeps pflag from reading 010 as octal, for the programs that must not link the product's loader.
package decimalflag

import (
	"errors"
	"regexp"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var (
	integer      = regexp.MustCompile(`^u?int\d*$`)
	leadingZeros = regexp.MustCompile(`^([+-]?)0+(\d+)$`)
)

// Apply makes the integer flags of a command and its subcommands decimal.
func Apply(c *cobra.Command) {
	for _, flags := range []*pflag.FlagSet{c.Flags(), c.PersistentFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			if integer.MatchString(f.Value.Type()) {
				f.Value = decimal{f.Value}
			}
		})
	}
	for _, sub := range c.Commands() {
		Apply(sub)
	}
}

type decimal struct{ pflag.Value }

// Set implements pflag.Value.
func (d decimal) Set(text string) error {
	if d.Value.Set(leadingZeros.ReplaceAllString(text, "$1$2")) != nil {
		return errors.New("must be a whole number")
	}
	return nil
}
