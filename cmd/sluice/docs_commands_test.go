package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var (
	// writtenCommand matches a command at the start of a line, of a code span, or of a part of a shell's line.
	writtenCommand = regexp.MustCompile(
		"(?m)(?:^|[`|&(;]| -- )[ ]*(?:sudo (?:-u \\S+ )?)?(?:bin/)?sluice(-edge)? ([^\n`]*)")
	// hintedCommand matches one in a message, where it follows a colon or a verb, or is quoted.
	hintedCommand = regexp.MustCompile("(?:`|: |\\b[Rr]un |with )sluice(-edge)? ([^\n`]*)|'sluice(-edge)? ([^\n']*)'")
	shellWord     = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|[^\s'"])+`)
	commandName   = regexp.MustCompile(`^[a-z][a-z-]*$`)
	endOfCommand  = regexp.MustCompile(`^([|&;#<>]|2>|--$)`)
)

// checkCommand parses the words after the program's name as the command tree does. Values may be placeholders, so it
// does not parse those. In prose, other words may follow the command.
func checkCommand(root *cobra.Command, line string, prose bool) error {
	c, words, arguments := root, shellWord.FindAllString(line, -1), 0
	for len(words) > 0 && !endOfCommand.MatchString(words[0]) {
		word := strings.Trim(words[0], "[],.;:)…")
		last := prose && word != words[0] || strings.HasSuffix(words[0], ")") || strings.HasSuffix(words[0], ";")
		words = words[1:]
		i := slices.IndexFunc(c.Commands(), func(sub *cobra.Command) bool { return sub.Name() == word || sub.HasAlias(word) })
		switch {
		case i >= 0 && arguments == 0:
			c = c.Commands()[i]
		case len(word) > 1 && word[0] == '-':
			name, _, hasValue := strings.Cut(word, "=")
			f := flagOf(c, name)
			if f == nil {
				return fmt.Errorf("%s has no flag %s", c.CommandPath(), name)
			}
			if f.NoOptDefVal == "" && !hasValue && len(words) > 0 && !strings.HasPrefix(words[0], "--") {
				words = words[1:]
			}
		case c.HasSubCommands() && !strings.Contains(c.Use, " ") && commandName.MatchString(word) && arguments == 0:
			if !prose || c.Flags().NFlag() == 0 && !c.Flags().HasAvailableFlags() {
				return fmt.Errorf("%s has no command %s", c.CommandPath(), word)
			}
			return nil // a server's name in a sentence
		default:
			arguments++
		}
		if last {
			break
		}
	}
	return nil
}

func flagOf(c *cobra.Command, name string) *pflag.Flag {
	c.InitDefaultHelpFlag()
	c.InheritedFlags() // adds them to the command's own
	if long, isLong := strings.CutPrefix(name, "--"); isLong {
		return c.Flags().Lookup(long)
	}
	return c.Flags().ShorthandLookup(name[1:2])
}

// checkCommands returns the number of commands in a text, and their errors.
func checkCommands(root *cobra.Command, pattern *regexp.Regexp, text string) (n int, err error) {
	for _, m := range pattern.FindAllStringSubmatch(strings.ReplaceAll(text, "\\\n", " "), -1) {
		m = append(m, "", "")
		line := m[2] + m[4]
		if m[1]+m[3] != "" {
			line = "edge " + strings.TrimSuffix(line, "--version")
		}
		prose := pattern == hintedCommand && !strings.HasPrefix(m[0], "`") && m[4] == ""
		if wrong := checkCommand(root, line, prose); wrong != nil {
			err = errors.Join(err, fmt.Errorf("%q: %w", strings.TrimSpace(m[0]), wrong))
		}
		n++
	}
	return n, err
}

func completeTree() *cobra.Command {
	root := rootCommand()
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	return root
}

// The reference of commands is generated from the help, so this covers the help too.
func TestCommandsOfTheManualParse(t *testing.T) {
	root, total := completeTree(), 0
	for name, text := range documents(t) {
		n, err := checkCommands(root, writtenCommand, text)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		total += n
	}
	if total < 500 {
		t.Errorf("only %d commands were found", total)
	}
}

func TestCommandsOfHintsParse(t *testing.T) {
	root, total, tree := completeTree(), 0, os.DirFS(repository)
	for _, top := range []string{"bridge", "cmd", "core", "edge"} {
		err := fs.WalkDir(tree, top, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
				return err
			}
			for _, text := range textsOf(t, tree, name) {
				n, err := checkCommands(root, hintedCommand, text)
				if err != nil {
					t.Errorf("%s: %v", name, err)
				}
				total += n
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if total < 100 {
		t.Errorf("only %d commands were found", total)
	}
}

// textsOf returns the strings of a Go file that may have a command. Literals that are added count as one.
func textsOf(t *testing.T, tree fs.FS, name string) (texts []string) {
	t.Helper()
	source, err := fs.ReadFile(tree, name)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(source), "sluice ") && !strings.Contains(string(source), "sluice-edge ") {
		return nil
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(file, func(n ast.Node) bool {
		text := textOf(n)
		texts = append(texts, text)
		return text == ""
	})
	return texts
}

func textOf(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(n.Value) // a number has none
		return text
	case *ast.BinaryExpr:
		left, right := textOf(n.X), textOf(n.Y)
		if n.Op == token.ADD && left+right != "" {
			return orPlaceholder(left) + orPlaceholder(right)
		}
	}
	return ""
}

func orPlaceholder(text string) string {
	if text == "" {
		return "X"
	}
	return text
}

func TestMisspelledCommandsAreFound(t *testing.T) {
	for text, want := range map[string]string{
		"    sluice topic create a -p 3 \\\n      --if-not-exists | grep --colour a": "",
		"    sluice topic create a -p 3 \\\n      --if-not-exist":                    "has no flag --if-not-exist",
		"Use `sluice topic create -z`.":                                              "has no flag -z",
		"Use `sluice device set a`.":                                                 "has no command set",
		"    sudo sluice-edge device add a --pasword b":                              "has no flag --pasword",
	} {
		n, err := checkCommands(completeTree(), writtenCommand, text)
		if n != 1 || (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %d commands, %v", text, n, err)
		}
	}
}

// Each YAML example is a valid part of one of the files that have a schema.
func TestExamplesOfSettingsAreValid(t *testing.T) {
	block := regexp.MustCompile("(?s)\n( *)```yaml\n(.*?)\n *```")
	// These pages show files without a schema.
	foreign := []string{
		"docs/start/kubernetes.md", "docs/operate/dashboard-git.md", "docs/reference/register-maps.md",
	}
	total := 0
	for name, text := range documents(t) {
		if !strings.HasPrefix(name, "docs/") || slices.Contains(foreign, name) {
			continue
		}
		for _, m := range block.FindAllStringSubmatch(text, -1) {
			total++
			var problems error
			valid := slices.ContainsFunc(schemaKinds, func(kind string) bool {
				err := validate(t, kind, m[2])
				problems = errors.Join(problems, fmt.Errorf("%s: %w", kind, err))
				return err == nil
			})
			if !valid {
				t.Errorf("%s: no file has these settings:\n%s\n%v", name, m[2], problems)
			}
		}
	}
	if total < 50 {
		t.Errorf("only %d examples were found", total)
	}
}

var schemaKinds = []string{"edge", "bridge", "core", "connect", "alerts", "mappings", "users", "profiles"}
