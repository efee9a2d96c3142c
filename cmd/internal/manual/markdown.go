package manual

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Markdown returns the reference of a command's subcommands. Flags for which common reports true are omitted, because
// the page describes them once.
func Markdown(root *cobra.Command, common func(*cobra.Command, *pflag.Flag) bool) string {
	var b strings.Builder
	b.WriteString("| Command | Description |\n|---|---|\n")
	for _, c := range available(root) {
		fmt.Fprintf(&b, "| [%s](#%s) | %s |\n", c.Name(), strings.ReplaceAll(c.CommandPath(), " ", "-"), c.Short)
	}
	for _, c := range available(root) {
		writeCommand(&b, c, "##", common)
	}
	return b.String()
}

func available(parent *cobra.Command) (out []*cobra.Command) {
	for _, c := range parent.Commands() {
		if c.IsAvailableCommand() {
			out = append(out, c)
		}
	}
	return out
}

func writeCommand(b *strings.Builder, c *cobra.Command, heading string, common func(*cobra.Command, *pflag.Flag) bool) {
	fmt.Fprintf(b, "\n%s %s\n\n", heading, c.CommandPath())
	if text := cmp.Or(c.Long, c.Short+"."); strings.Contains(text, "\n  ") { // aligned columns
		fmt.Fprintf(b, "```text\n%s\n```\n", text)
	} else {
		b.WriteString(escape(text) + "\n")
	}
	if strings.Contains(c.Use, " ") {
		fmt.Fprintf(b, "\nUsage: `%s %s`\n", c.Parent().CommandPath(), c.Use)
	}
	if c.Example != "" {
		fmt.Fprintf(b, "\n```sh\n%s\n```\n", strings.TrimPrefix(strings.ReplaceAll(c.Example, "\n  ", "\n"), "  "))
	}
	FlagTable(b, c.NonInheritedFlags(), func(f *pflag.Flag) bool { return !common(c, f) })
	for _, sub := range available(c) {
		writeCommand(b, sub, "###", common)
	}
}

// FlagTable writes a table of the selected flags, or nothing if there is none.
func FlagTable(b *strings.Builder, flags *pflag.FlagSet, selected func(*pflag.Flag) bool) {
	header := "\n| Flag | Default | Description |\n|---|---|---|\n"
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" || !selected(f) {
			return
		}
		name, value := "--"+f.Name, strings.Trim(f.DefValue, "[]")
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		if value == "" || value == "false" || value == "0" || value == "0s" {
			value = ""
		} else {
			value = "`" + strings.ReplaceAll(value, "\n", `\n`) + "`"
		}
		fmt.Fprintf(b, "%s| `%s` | %s | %s |\n", header, name, value, strings.ReplaceAll(escape(f.Usage), "|", `\|`))
		header = ""
	})
}

// escape protects help text from Markdown, except within code spans.
func escape(text string) string {
	return replaceOutsideCode(text, strings.NewReplacer("*", `\*`, "<", "&lt;", "$", `\$`))
}

func replaceOutsideCode(text string, r *strings.Replacer) string {
	parts := strings.Split(text, "`")
	for i := 0; i < len(parts); i += 2 {
		parts[i] = r.Replace(parts[i])
	}
	return strings.Join(parts, "`")
}
