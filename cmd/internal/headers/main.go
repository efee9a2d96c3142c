// Command headers reads the output of `git diff -U0`, and reports the added lines that hide a side effect in the header
// of an if or a switch statement.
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
	found, err := check(os.Stdin, os.ReadFile)
	for _, at := range found {
		fmt.Printf("%s: move the side effect in this header to a line of its own\n", at)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "headers:", err)
	}
	if err != nil || len(found) > 0 {
		os.Exit(1)
	}
}

// check returns the positions of the side effects in the added lines of a diff.
func check(diff io.Reader, read func(name string) ([]byte, error)) (found []string, _ error) {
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
		for n := range ast.Preorder(file) {
			if at := files.Position(n.Pos()); added[name][at.Line] && hidesEffect(n) {
				found = append(found, at.String())
			}
		}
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
			name = file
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

// hidesEffect allows a header to declare variables, and to assign an error or a flag, as in `if err = f(); err != nil`.
func hidesEffect(n ast.Node) bool {
	var header ast.Stmt
	switch n := n.(type) {
	case *ast.IfStmt:
		header = n.Init
	case *ast.SwitchStmt:
		header = n.Init
	case *ast.TypeSwitchStmt:
		header = n.Init
	}
	assignment, assigns := header.(*ast.AssignStmt)
	if !assigns {
		return header != nil
	}
	last, _ := assignment.Lhs[len(assignment.Lhs)-1].(*ast.Ident)
	tested := last != nil && (last.Name == "err" || last.Name == "ok")
	return assignment.Tok != token.DEFINE && !tested
}
