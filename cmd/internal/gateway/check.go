package gateway

import (
	"errors"
	"fmt"
	"io/fs"

	"sluice/core/payload/decode"
	"sluice/edge/device"
)

// CheckFiles reads the users file, the mappings and the point lists. A missing file is not an error, because it may
// exist only on the gateway host.
func (c *Config) CheckFiles() error {
	if _, err := decode.Open(c.Mappings); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("mappings: %w", err)
	}
	if err := c.CheckPointLists(); err != nil {
		return err
	}
	if c.Users == "" {
		return nil
	}
	if _, err := device.ReadUsers(c.Users); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
