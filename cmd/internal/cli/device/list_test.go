package device

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/inventory"
)

func TestShowHasTheFirmware(t *testing.T) {
	var out strings.Builder
	c := new(cobra.Command)
	c.SetOut(&out)
	table := cli.NewTable(c)
	printDevice(table, &inventory.Device{Firmware: inventory.Firmware{Version: "2.10", Platform: "esp32"}}, nil)
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(out.String()), " ")
	if !strings.Contains(got, "firmware version: 2.10 platform: esp32") {
		t.Errorf("got %q", got)
	}
}
