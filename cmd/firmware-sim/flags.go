package main

import (
	"errors"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// decimalFlags keeps pflag from reading 010 as octal. This program must not link the product's loader.
func decimalFlags(c *cobra.Command) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "int" {
			f.Value = decimal{f.Value}
		}
	})
	for _, sub := range c.Commands() {
		decimalFlags(sub)
	}
}

type decimal struct{ pflag.Value }

// Set implements pflag.Value.
func (d decimal) Set(text string) error {
	if n, err := strconv.Atoi(text); err == nil {
		text = strconv.Itoa(n)
	}
	if d.Value.Set(text) != nil {
		return errors.New("must be a whole number")
	}
	return nil
}
