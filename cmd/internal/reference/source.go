package reference

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"strconv"
	"strings"
)

const module = "sluice/"

// Source is the module's source code, without its tests. It parses each package when it is first needed.
type Source struct {
	fs       fs.FS
	set      *token.FileSet
	packages map[string][]*file
	err      error // the first one
}

// file is a parsed file, and the scope in which its names are resolved.
type file struct {
	*ast.File
	dir string
}

// NewSource reads the module at the root of fsys.
func NewSource(fsys fs.FS) *Source {
	return &Source{fs: fsys, set: token.NewFileSet(), packages: map[string][]*file{}}
}

// Err returns the first problem that the source has had. Check it after everything has been generated.
func (s *Source) Err() error { return s.err }

func (s *Source) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

func isCode(name string) bool { return path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go") }

func (s *Source) files(dir string) []*file {
	if files, ok := s.packages[dir]; ok {
		return files
	}
	entries, err := fs.ReadDir(s.fs, dir)
	s.fail(err)
	for _, e := range entries {
		if name := path.Join(dir, e.Name()); isCode(name) {
			text, err := fs.ReadFile(s.fs, name)
			s.fail(err)
			f, err := parser.ParseFile(s.set, name, text, parser.ParseComments|parser.SkipObjectResolution)
			s.fail(err)
			s.packages[dir] = append(s.packages[dir], &file{f, dir})
		}
	}
	return s.packages[dir]
}

// lookup returns the declaration of a type or constant of the module, or nil.
func (s *Source) lookup(in *file, name ast.Expr) (*file, ast.Spec) {
	dir := in.dir
	if selector, ok := name.(*ast.SelectorExpr); ok {
		var ours bool
		if dir, ours = strings.CutPrefix(in.imported(selector.X), module); !ours {
			return nil, nil
		}
		name = selector.Sel
	}
	ident, ok := name.(*ast.Ident)
	if !ok {
		return nil, nil
	}
	for _, f := range s.files(dir) {
		for _, decl := range f.Decls {
			if general, ok := decl.(*ast.GenDecl); ok {
				for _, spec := range general.Specs {
					if nameOf(spec) == ident.Name {
						return f, spec
					}
				}
			}
		}
	}
	return nil, nil
}

func nameOf(spec ast.Spec) string {
	switch spec := spec.(type) {
	case *ast.TypeSpec:
		return spec.Name.Name
	case *ast.ValueSpec:
		return spec.Names[0].Name
	}
	return ""
}

// imported returns the path of the package that the file knows by a name.
func (f *file) imported(name ast.Expr) string {
	ident, _ := name.(*ast.Ident)
	for _, i := range f.Imports {
		target, _ := strconv.Unquote(i.Path.Value) // it has been parsed
		if i.Name.String() == ident.String() || i.Name == nil && path.Base(target) == ident.String() {
			return target
		}
	}
	return ""
}

// structOf returns the struct that a type is, points to, or is a list or map of, or nil.
func (s *Source) structOf(in *file, t ast.Expr) (*file, *ast.StructType) {
	switch t := t.(type) {
	case *ast.StructType:
		return in, t
	case *ast.StarExpr:
		return s.structOf(in, t.X)
	case *ast.ArrayType:
		return s.structOf(in, t.Elt)
	case *ast.MapType:
		return s.structOf(in, t.Value)
	}
	f, spec := s.lookup(in, t)
	if named, ok := spec.(*ast.TypeSpec); ok {
		return s.structOf(f, named.Type)
	}
	return nil, nil
}

// fieldNames returns the names of a field. That of an embedded field is its type's.
func fieldNames(f *ast.Field) (names []string) {
	for _, name := range f.Names {
		names = append(names, name.Name)
	}
	if len(names) == 0 {
		ast.Inspect(f.Type, func(n ast.Node) bool {
			if ident, ok := n.(*ast.Ident); ok {
				names = []string{ident.Name}
			}
			return true
		})
	}
	return names
}

// comment is a description, followed by lines of the form "- name: text".
type comment struct {
	text  string
	names []string
	items map[string]string
}

var itemStart = regexp.MustCompile(`(?m)^ *- `)

func parseComment(group *ast.CommentGroup) comment {
	parts := itemStart.Split(group.Text(), -1)
	c := comment{text: oneLine(parts[0]), items: map[string]string{}}
	for _, item := range parts[1:] {
		name, text, _ := strings.Cut(oneLine(item), ": ")
		c.names, c.items[name] = append(c.names, name), text
	}
	return c
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
