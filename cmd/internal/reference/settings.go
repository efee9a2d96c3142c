package reference

import (
	"fmt"
	"go/ast"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Setting is a setting of a configuration file, or a section of settings.
type Setting struct {
	name, path string // the path is written as in routing[].filter
	text       string
	value      reflect.Value // the default
	children   []*Setting
}

// Settings describes the file whose defaults are in the struct that config points to.
func (s *Source) Settings(config any) *Setting {
	root := &Setting{value: reflect.ValueOf(config).Elem()}
	t := root.value.Type()
	f, declaration := s.structOf(&file{dir: strings.TrimPrefix(t.PkgPath(), module)}, ast.NewIdent(t.Name()))
	s.addFields(root, root.value, f, declaration)
	return root
}

func (s *Source) addFields(section *Setting, v reflect.Value, f *file, declaration *ast.StructType) {
	if declaration == nil {
		s.fail(fmt.Errorf("the declaration of %v was not found", v.Type()))
		return
	}
	for _, field := range declaration.Fields.List {
		for _, goName := range fieldNames(field) {
			about, _ := v.Type().FieldByName(goName)
			if name, _, _ := strings.Cut(about.Tag.Get("yaml"), ","); about.IsExported() && name != "-" {
				s.addField(section, name, v.FieldByName(goName), f, field)
			}
		}
	}
}

// addField adds a field to a section. If name is empty, the field is inline, and its own fields are added.
func (s *Source) addField(section *Setting, name string, v reflect.Value, f *file, field *ast.Field) {
	c := parseComment(field.Doc)
	one := &Setting{name: name, path: section.path, text: c.text, value: v}
	if name != "" {
		one.path = strings.TrimPrefix(section.prefix()+name, ".")
	}
	if inner := element(v); inner.Kind() == reflect.Struct && inner.Type() != reflect.TypeFor[time.Time]() {
		if name == "" {
			one.value = section.value
		}
		f, declaration := s.structOf(f, field.Type)
		s.addFields(one, inner, f, declaration)
	}
	for _, relative := range c.names {
		i := slices.IndexFunc(one.all(), func(d *Setting) bool {
			return d.path == strings.TrimPrefix(one.prefix()+relative, ".")
		})
		if i < 0 {
			s.fail(fmt.Errorf("%v: there is no setting %q", s.set.Position(field.Pos()), relative))
			continue
		}
		one.all()[i].text = c.items[relative]
	}
	if name == "" {
		section.children = append(section.children, one.children...)
	} else {
		section.children = append(section.children, one)
	}
}

// prefix begins the paths of a section's settings.
func (t *Setting) prefix() string {
	switch t.value.Kind() {
	case reflect.Slice:
		return t.path + "[]."
	case reflect.Map:
		return t.path + ".*."
	}
	return t.path + "."
}

// element returns what v points to, or the zero value of its elements.
func element(v reflect.Value) reflect.Value {
	switch v.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		if v.Kind() == reflect.Pointer && !v.IsNil() {
			return v.Elem()
		}
		return element(reflect.Zero(v.Type().Elem()))
	}
	return v
}

// all returns the settings of a section, at any depth.
func (t *Setting) all() (list []*Setting) {
	for _, child := range t.children {
		list = append(append(list, child), child.all()...)
	}
	return list
}

// Table lists the settings, and the sections that have a description.
func (t *Setting) Table() Kind {
	kind := Kind{Header: []string{"Setting", "Default", "Description"}}
	for _, one := range t.all() {
		if one.children == nil || one.text != "" {
			kind.Rows = append(kind.Rows, Row{one.path, []string{code(one.path), one.defaultText(), one.text}})
		}
	}
	return kind
}

// defaultText returns the default as one would type it, or "" if it is empty.
func (t *Setting) defaultText() string {
	v := reflect.Indirect(t.value)
	switch {
	case !v.IsValid() || t.children != nil:
		return ""
	case v.Type() == reflect.TypeFor[time.Duration]():
		return formatDuration(time.Duration(v.Int()))
	case v.Kind() == reflect.Slice || v.Kind() == reflect.Map:
		return strings.Trim(strings.TrimPrefix(fmt.Sprint(v), "map"), "[]")
	case t.isSize() && v.CanInt() && v.Int() > 0 && v.Int()%(1<<10) == 0:
		return strings.ReplaceAll(formatSize(v.Int()), " ", "")
	}
	return fmt.Sprint(v)
}

func (t *Setting) isSize() bool { return strings.Contains(strings.ToLower(t.name), "bytes") }

func formatDuration(d time.Duration) string {
	const day = 24 * time.Hour
	if d > day && d%day == 0 {
		return fmt.Sprintf("%dd", d/day)
	}
	return strings.Replace(strings.Replace(d.String(), "m0s", "m", 1), "h0m", "h", 1)
}

func formatSize(n int64) string {
	for i, unit := range []string{"GiB", "MiB", "KiB"} {
		if size := int64(1) << (30 - 10*i); n%size == 0 {
			return fmt.Sprintf("%d %s", n/size, unit)
		}
	}
	return formatCount(n) + " bytes"
}

func formatCount(n int64) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%s,%03d", formatCount(n/1000), n%1000)
}
