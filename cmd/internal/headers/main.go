// Command headers reads the output of `git diff -U0`, and reports the added lines that do several things at once: a
// side effect in the header of an if or a switch statement, an assignment of unrelated values, or && within || without
// parentheses. Its arguments name the rules to apply; the default is all of them.
package main

import (
	"bufio"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
)

func main() {
	found, err := check(os.Stdin, os.ReadFile, os.Args[1:])
	for _, finding := range found {
		fmt.Println(finding)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "headers:", err)
	}
	if err != nil || len(found) > 0 {
		os.Exit(1)
	}
}

// check returns the violations of the named rules, or of all rules, in the added lines of a diff.
func check(diff io.Reader, read func(name string) ([]byte, error), names []string) (found []string, _ error) {
	all := slices.Sorted(maps.Keys(rules))
	if len(names) == 0 {
		names = all
	}
	for _, name := range names {
		if !slices.Contains(all, name) {
			return nil, fmt.Errorf("unknown rule %q: use %s", name, strings.Join(all, ", "))
		}
	}
	added, err := addedLines(diff)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(added)) {
		source, err := read(name)
		if err != nil {
			return found, err
		}
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
		if err != nil {
			return found, err
		}
		ast.PreorderStack(file, nil, func(n ast.Node, parents []ast.Node) bool {
			at := files.Position(n.Pos())
			if !added[name][at.Line] || len(parents) == 0 {
				return true
			}
			for _, rule := range names {
				if rules[rule].violated(n, parents[len(parents)-1]) {
					found = append(found, fmt.Sprintf("%s: %s", at, rules[rule].fix))
				}
			}
			return true
		})
	}
	return found, nil
}

// addedLines returns the numbers of the added lines of each file.
func addedLines(diff io.Reader) (map[string]map[int]bool, error) {
	added, name := map[string]map[int]bool{}, ""
	lines := bufio.NewScanner(diff)
	lines.Buffer(nil, 1<<24)
	for lines.Scan() {
		if file, ok := strings.CutPrefix(lines.Text(), "+++ b/"); ok {
			name = strings.TrimSuffix(file, "\t") // git adds a tab to a name with a space
			added[name] = map[int]bool{}
		}
		if words := strings.Fields(lines.Text()); strings.HasPrefix(lines.Text(), "@@ ") && added[name] != nil {
			first, count := 0, 1
			_, _ = fmt.Sscanf(words[2], "+%d,%d", &first, &count) // a single line has no count
			for i := range count {
				added[name][first+i] = true
			}
		}
	}
	return added, lines.Err()
}
