package cli

import (
	"errors"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/conf"
	"sluice/core/hint"
)

// ConfigHint adds a hint to the error of an invalid configuration.
func ConfigHint(err error) error {
	if errors.Is(err, conf.ErrInvalid) {
		return hint.With(err,
			"`sluice config print --kind core` (or edge, bridge, alerts, connect) lists all settings and their defaults")
	}
	return err
}

// LoadConfig reads the file, if one is named, overrides it with the flags and validates the result.
func LoadConfig(c *cobra.Command, file string, into conf.Validator, flags func()) error {
	if file != "" {
		if err := conf.LoadAndWarn(file, into, conf.WarnTo(c.ErrOrStderr())); err != nil {
			return ConfigHint(err)
		}
	}
	flags()
	if err := into.Validate(); err != nil {
		return Usage(c, err)
	}
	return nil
}

// Override sets a field from its flag when the flag was given.
func Override[T any](c *cobra.Command, name string, field *T, value T) {
	if c.Flags().Changed(name) {
		*field = value
	}
}
