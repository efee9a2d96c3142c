package cli

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"sluice/core/payload/decode"
)

// MappingsUsage is the help text of --mappings.
const MappingsUsage = "file of rules for decoding message payloads into sensor readings (default: built-in rules only)"

// TestMappingsUsage is the help text of --mappings for commands that use OpenMappings.
const TestMappingsUsage = "file of rules for decoding message payloads (default: .data/dev/mappings.yaml, " +
	"if that file exists)"

// OpenMappings loads the mappings for a command that predicts what a bridge does.
func OpenMappings(c *cobra.Command, path string) (*decode.Source, error) {
	if dev := filepath.Join(".data", "dev", "mappings.yaml"); path == "" {
		if _, err := os.Stat(dev); err == nil {
			path = dev
			fmt.Fprintln(c.ErrOrStderr(), "using", dev)
		}
	}
	return decode.Open(path)
}
