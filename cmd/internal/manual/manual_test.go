package manual

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	description = "Reads segments (*.log) and Raft logs (*.rlog)."
	topicUsage  = "a prefix such as 'plant.*', or '*' for all topics"
	selectUsage = "such as 'pump-* version=0.1.* platform=*arm64'"
)

func program() *cobra.Command {
	run := func(*cobra.Command, []string) {}
	dump := &cobra.Command{Use: "dump PATH", Long: description, Run: run}
	dump.Flags().StringP("topic", "t", "all", topicUsage)
	dump.Flags().Bool("raw", false, "print <key>|$value, or `a*`")
	root := &cobra.Command{Use: "sluice"}
	root.Flags().AddFlagSet(dump.Flags())
	root.PersistentFlags().String("select", "", selectUsage)
	root.AddCommand(dump, &cobra.Command{Use: "edge", Run: run}, &cobra.Command{Use: "hidden", Hidden: true, Run: run})
	return root
}

func contains(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(page, text) {
			t.Errorf("%q is missing from:\n%s", text, page)
		}
	}
}

func TestInstalledFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := write(program(), "."); err != nil {
		t.Fatal(err)
	}
	want := []string{
		"bash-completion/completions/sluice", "fish/vendor_completions.d/sluice.fish", "man/man1/sluice-dump.1",
		"man/man1/sluice-edge.1sluice", "man/man1/sluice.1", "zsh/site-functions/_sluice",
	}
	got, err := filepath.Glob("*/*/*")
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestManPageKeepsWildcards(t *testing.T) {
	dir := t.TempDir()
	if err := write(program(), dir); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(filepath.Join(dir, "man/man1/sluice-dump.1"))
	if err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(string(page), `\&`, "") // roff prints nothing for it
	contains(t, text, description, topicUsage, selectUsage, "<key>")
}

func TestMarkdownEscapesAllButCode(t *testing.T) {
	page := Markdown(program(), func(*cobra.Command, *pflag.Flag) bool { return false })
	contains(t, page, `(\*.log)`, "| `-t, --topic` | `all` |", "| `--raw` |  | print &lt;key>\\|\\$value, or `a*` |")
}
