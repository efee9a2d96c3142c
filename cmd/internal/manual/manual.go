// Package manual writes the man pages of a program and what completes its command line in bash, zsh and fish, from the program's own commands. No
// program that is installed links it: `make pages` builds each of them once with the tag manual, which has it write its pages and do nothing else.
package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"
)

// Main writes the pages below the directory that the command line names, as they lie in /usr/share, and ends the process.
func Main(root *cobra.Command) {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: go run -tags manual PROGRAM DIRECTORY")
		os.Exit(2)
	}
	if err := write(root, os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func write(root *cobra.Command, dir string) error {
	name := root.Name()
	for file, generate := range map[string]func(string) error{
		"bash-completion/completions/" + name:         func(f string) error { return root.GenBashCompletionFileV2(f, true) },
		"zsh/site-functions/_" + name:                 root.GenZshCompletionFile,
		"fish/vendor_completions.d/" + name + ".fish": func(f string) error { return root.GenFishCompletionFile(f, true) },
	} {
		file = filepath.Join(dir, file)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		if err := generate(file); err != nil {
			return err
		}
	}
	pages := filepath.Join(dir, "man/man1")
	if err := os.MkdirAll(pages, 0o755); err != nil {
		return err
	}
	root.DisableAutoGenTag = true // else each page ends with the name of the library that made it
	escapeHelp(root, map[*pflag.Flag]bool{})
	return writePages(root, pages)
}

// escapeHelp protects the help of a command and its subcommands from GenMan, which reads it as Markdown.
func escapeHelp(c *cobra.Command, escaped map[*pflag.Flag]bool) {
	special := strings.NewReplacer("*", `\*`, "<", `\<`)
	c.Short = replaceOutsideCode(c.Short, special)
	c.Long = replaceOutsideCode(c.Long, special)
	c.NonInheritedFlags().VisitAll(func(f *pflag.Flag) {
		if !escaped[f] { // commands can share a flag
			f.Usage = replaceOutsideCode(f.Usage, special)
			escaped[f] = true
		}
	})
	for _, sub := range c.Commands() {
		escapeHelp(sub, escaped)
	}
}

// writePages writes the page of a command and those of the commands below it.
func writePages(c *cobra.Command, dir string) error {
	page, err := os.Create(filepath.Join(dir, pageName(c)))
	if err != nil {
		return err
	}
	defer page.Close()
	if err := doc.GenMan(c, &doc.GenManHeader{Section: "1", Source: "Sluice", Manual: "Sluice"}, page); err != nil {
		return err
	}
	for _, sub := range c.Commands() {
		if !sub.IsAvailableCommand() || sub.IsAdditionalHelpTopicCommand() {
			continue
		}
		if err := writePages(sub, dir); err != nil {
			return err
		}
	}
	return nil
}

// pageName is sluice-topic-create.1 for `sluice topic create`. The page of `sluice edge` would have the name of that of the program sluice-edge, and both may be
// installed: it gets a suffix, with which man finds it where the other one is missing.
func pageName(c *cobra.Command) string {
	name := strings.ReplaceAll(c.CommandPath(), " ", "-") + ".1"
	if strings.HasPrefix(c.CommandPath(), "sluice edge") {
		name += "sluice"
	}
	return name
}
