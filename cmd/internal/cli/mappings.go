package cli

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"sluice/core/payload/decode"
)

// MappingsUsage is the help text of --mappings.
const MappingsUsage = "file of rules that decode payloads into readings (default: built-in rules only)"

// TestMappingsUsage is the help text of --mappings for commands that use OpenMappings.
const TestMappingsUsage = "file of payload decoding rules (default: .data/dev/mappings.yaml from sluice dev, " +
	"if it exists)"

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
