package local

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestHelpListsOnlyTheFlagsThatACommandUses(t *testing.T) {
	usage := func(_ *cobra.Command, err error) error { return err }
	root := &cobra.Command{}
	root.AddCommand(deviceCommand(usage), sessionCommand(usage), statusCommand(usage), restoreCommand(usage))
	for path, want := range map[string]string{
		"status":        "--http",
		"session list":  "--data --http",
		"device share":  "--data",
		"device revoke": "--data --core --core-user",
		"restore":       "--data --core --core-user",
	} {
		c, _, err := root.Find(strings.Fields(path))
		if err != nil {
			t.Fatal(err)
		}
		var listed []string
		for _, name := range strings.Fields("--data --http --mqtt --pid-file --core --core-user") {
			if strings.Contains(c.Flags().FlagUsages(), "  "+name+" ") {
				listed = append(listed, name)
			}
		}
		if got := strings.Join(listed, " "); got != want {
			t.Errorf("%s lists %s, want %s", path, got, want)
		}
		if err := c.ParseFlags([]string{"--mqtt", ":1883", "--core-tls"}); err != nil {
			t.Errorf("%s rejects a flag of the gateway: %v", path, err)
		}
	}
}
