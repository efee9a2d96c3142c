package local

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/conf"
)

// loadtest/opcua runs the commands against servers. These cases end before a connection.
func TestOPCUACommandsRejectMistakes(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"bad.csv":   "name,node\nspeed,Speed\n",
		"edge.yaml": "opcua: [{name: plc, url: 'opc.tcp://plc.invalid', points: bad.csv, security: none}]",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for args, want := range map[string]string{
		"browse opc.tcp://plc.invalid":                                 "--points is required",
		"browse opc.tcp://plc.invalid --points bad.csv":                "bad.csv exists",
		"browse opc.tcp://plc.invalid --points a.csv --save edge.yaml": "edge.yaml exists",
		"browse http://plc.invalid --points a.csv":                     "must be opc.tcp://HOST:PORT",
		"read opc.tcp://plc.invalid":                                   "--points is required",
		"read press -c edge.yaml":                                      "expected a URL",
		"read plc -c edge.yaml --security sign":                        "connection flags require a URL",
		"read -c edge.yaml":                                            `bad.csv: line 2: node: "Speed"`,
	} {
		c := opcuaCommand(func(_ *cobra.Command, err error) error { return err })
		c.SetArgs(append(strings.Fields(args), "--data", "data"))
		c.SilenceErrors, c.SilenceUsage = true, true
		err := c.Execute()
		if err == nil || !strings.Contains(err.Error(), want) ||
			errors.Is(err, conf.ErrInvalid) != strings.Contains(want, "line 2") {
			t.Errorf("%s: got %v, want %s", args, err, want)
		}
	}
}

func TestSettingsCanBeAppendedToAnExistingFile(t *testing.T) {
	target := opcuaTarget{dataDir: "/var/lib/sluice-edge"}
	for newGateway, first := range map[bool]string{true: "dataDir: /var/lib/sluice-edge\n", false: "opcua:\n"} {
		if text, err := target.settingsText(newGateway); err != nil || !strings.HasPrefix(string(text), first) {
			t.Errorf("got %q, %v; want it to begin with %q", text, err, first)
		}
	}
}

func TestTrustNeedsAnExplicitYes(t *testing.T) {
	for answer, want := range map[string]bool{"y\n": true, "Yes\n": true, "\n": false, "no\n": false, "": false} {
		var c cobra.Command
		var prompt bytes.Buffer
		c.SetIn(strings.NewReader(answer))
		c.SetErr(&prompt)
		if confirmTrust(&c, "CN=plc", "sha256:ab") != want || !strings.Contains(prompt.String(), "sha256:ab") {
			t.Errorf("the answer %q to %q does not mean %v", answer, prompt.String(), want)
		}
	}
}
