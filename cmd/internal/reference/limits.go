package reference

import (
	"bytes"
	"cmp"
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"
)

// limitMark begins the last sentence of the comment of a constant that the manual lists.
const limitMark = "Limit: "

// Limits lists the constants whose comment has a line that begins with "Limit: ". A row's key is its package.
func (s *Source) Limits(roots ...string) Kind {
	kind := Kind{Header: []string{"Value", "Limit"}}
	for _, dir := range s.packagesWith("// "+limitMark, roots) {
		for _, f := range s.files(dir) {
			for _, decl := range f.Decls {
				if group, ok := decl.(*ast.GenDecl); ok && group.Tok == token.CONST {
					kind.Rows = append(kind.Rows, s.limitsOf(f, group)...)
				}
			}
		}
	}
	return kind
}

// packagesWith returns the packages below roots whose source contains a text.
func (s *Source) packagesWith(text string, roots []string) (dirs []string) {
	for _, root := range roots {
		s.fail(fs.WalkDir(s.fs, root, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !isCode(name) || slices.Contains(dirs, path.Dir(name)) {
				return err
			}
			source, err := fs.ReadFile(s.fs, name)
			if bytes.Contains(source, []byte(text)) {
				dirs = append(dirs, path.Dir(name))
			}
			return err
		}))
	}
	slices.Sort(dirs)
	return dirs
}

func (s *Source) limitsOf(f *file, group *ast.GenDecl) (rows []Row) {
	for _, spec := range group.Specs {
		spec := spec.(*ast.ValueSpec)
		_, text, marked := strings.Cut("\n"+cmp.Or(spec.Doc, group.Doc).Text(), "\n"+limitMark)
		if !marked {
			continue
		}
		e := evaluation{Source: s}
		n, exact := constant.Int64Val(constant.ToInt(e.constant(f, spec)))
		value := formatCount(n)
		switch {
		case !exact:
			s.fail(fmt.Errorf("%v: cannot compute the limit: use whole numbers", s.set.Position(spec.Pos())))
		case e.duration:
			value = formatDuration(time.Duration(n))
		case strings.HasPrefix(text, "Time ") && n >= time.Minute.Milliseconds(): // in milliseconds
			value = formatDuration(time.Duration(n) * time.Millisecond)
		case strings.Contains(strings.ToLower(nameOf(spec)), "bytes"):
			value = formatSize(n)
		}
		rows = append(rows, Row{f.dir + "/", []string{value, oneLine(text)}})
	}
	return rows
}

var timeUnits = map[string]time.Duration{
	"Millisecond": time.Millisecond, "Second": time.Second, "Minute": time.Minute, "Hour": time.Hour,
}

// evaluation computes a constant without the type checker, which would have to load all dependencies.
type evaluation struct {
	*Source
	duration bool
}

func (e *evaluation) constant(f *file, spec ast.Spec) constant.Value {
	if value, ok := spec.(*ast.ValueSpec); ok && len(value.Values) == 1 {
		return e.of(f, value.Values[0])
	}
	return constant.MakeUnknown()
}

func (e *evaluation) of(f *file, x ast.Expr) constant.Value {
	switch x := ast.Unparen(x).(type) {
	case *ast.BasicLit:
		return constant.MakeFromLiteral(x.Value, x.Kind, 0)
	case *ast.BinaryExpr:
		left, right := e.of(f, x.X), e.of(f, x.Y)
		if by, ok := constant.Uint64Val(constant.ToInt(right)); ok && x.Op == token.SHL {
			return constant.Shift(left, x.Op, uint(by))
		}
		return constant.BinaryOp(left, x.Op, right)
	case *ast.SelectorExpr:
		if f.imported(x.X) == "time" {
			e.duration = true
			return constant.MakeInt64(int64(timeUnits[x.Sel.Name]))
		}
	}
	return e.constant(e.lookup(f, ast.Unparen(x)))
}
