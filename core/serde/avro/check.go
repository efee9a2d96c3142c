package avro

import (
	"slices"

	"sluice/core/serde"
)

// Check applies the specification's rules of schema resolution.
func (s *schema) Check(writer serde.Schema, d serde.Direction) []serde.Problem {
	w, ok := writer.(*schema)
	if !ok {
		return serde.OtherType(s, writer, d)
	}
	c := checker{serde.NewComparison(d, ".")}
	if s.root.name == "" {
		c.compare(s.root, w.root)
	} else {
		c.At(s.root.name, func() { c.compare(s.root, w.root) })
	}
	return c.Problems()
}

type checker struct{ *serde.Comparison }

func (c checker) compare(r, w *node) {
	switch {
	case !c.Spend(1):
	case w.kind == "union":
		for _, b := range w.branches {
			c.compare(r, b)
		}
	case r.kind == "union":
		c.union(r, w)
	case !promotes(w.kind, r.kind):
		c.Report("TYPE_MISMATCH", "the type is %s in {reader}, which cannot read the %s of {writer}; keep the type, "+
			"or add a field with another name", r, w)
	case !c.sameName(r, w):
		c.Report("NAME_MISMATCH", "the %s is named %q in {reader} and %q in {writer}; "+
			c.Choose(`keep the name, or add the old one to "aliases"`, "keep the name"), r.kind, r.full, w.full)
	case r.kind == "fixed" && r.size != w.size:
		c.Report("FIXED_SIZE_MISMATCH", "%s has %d bytes in {reader} and %d in {writer}; keep the size", r, r.size, w.size)
	case r.logical == "decimal" && w.logical == "decimal" && (r.scale != w.scale || r.precision < w.precision):
		c.Report("TYPE_MISMATCH", "the type is decimal(%d,%d) in {reader}, which cannot read the decimal(%d,%d) of "+
			"{writer}; keep the precision and scale", r.precision, r.scale, w.precision, w.scale)
	case r.elem != nil:
		c.compare(r.elem, w.elem)
	case r.kind == "enum":
		c.Visit(r, w, func() { c.enum(r, w) })
	case r.kind == "record":
		c.Visit(r, w, func() {
			for _, f := range r.fields {
				c.At(f.name, func() { c.field(f, w) })
			}
		})
	}
}

// promotes reports whether a value of one kind can be read as another.
func promotes(from, to string) bool {
	switch from {
	case "int":
		return to == "int" || promotes("long", to)
	case "long":
		return to == "long" || promotes("float", to)
	case "float":
		return to == "float" || to == "double"
	case "string", "bytes":
		return to == "string" || to == "bytes"
	}
	return from == to
}

func (c checker) sameName(r, w *node) bool {
	return r.name == w.name || c.Spend(len(r.aliases)) &&
		slices.ContainsFunc(r.aliases, func(alias string) bool { return qualify(alias, r.namespace) == w.full })
}

func (c checker) union(r, w *node) {
	var closest *node
	if i, ok := r.index[w.label()]; ok {
		if closest = r.branches[i]; c.Try(func() { c.compare(closest, w) }) {
			return
		}
	}
	for _, b := range r.branches {
		if !c.Spend(1) {
			return
		}
		if b == closest || !promotes(w.kind, b.kind) || !c.sameName(b, w) {
			continue
		}
		if c.Try(func() { c.compare(b, w) }) {
			return
		}
		if closest == nil {
			closest = b
		}
	}
	if closest != nil {
		c.compare(closest, w) // names the field inside the branch
		return
	}
	c.Report("MISSING_UNION_BRANCH", "the union %s of {reader} cannot read the %s of {writer}; "+
		c.Choose("keep that type in the union", "add a field for that type instead"), r, w)
}

func (c checker) enum(r, w *node) {
	if r.fallback != nil || !c.Spend(len(w.symbols)) {
		return
	}
	for _, symbol := range w.symbols {
		if _, ok := r.index[symbol]; !ok {
			c.Report("MISSING_ENUM_SYMBOLS", "%s lacks the symbol %q in {reader}; "+
				c.Choose(`keep the symbol, or give the enum a "default"`,
					`first register a version in which the enum has a "default"`), r, symbol)
		}
	}
}

func (c checker) field(f *field, w *node) {
	if !c.Spend(1 + len(f.aliases)) {
		return
	}
	for _, name := range append([]string{f.name}, f.aliases...) {
		if i, ok := w.index[name]; ok {
			c.compare(f.typ, w.fields[i].typ)
			return
		}
	}
	const code = "READER_FIELD_MISSING_DEFAULT_VALUE"
	if !f.hasDefault {
		c.Report(code, "field %q has no default in {reader} and is missing from {writer}; "+
			c.Choose(`give it a "default"`, `keep the field, or first register a version that gives it a "default"`), f.name)
		return
	}
	e := encoder{stepsMax: serde.ComparisonStepsMax}
	err := e.value(f.typ, f.value, position{isDefault: true})
	if c.Spend(e.steps); err != nil {
		c.Report(code, "field %q is missing from {writer}, and its default in {reader} is invalid (%v); "+
			c.Choose("correct the default", "keep the field"), f.name, err)
	}
}
