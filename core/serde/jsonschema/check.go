package jsonschema

import (
	"math/big"
	"slices"
	"strings"
	"unicode"

	"sluice/core/serde"
)

// Check reports where this schema may reject a document that the writer accepts. It errs towards reporting, with the
// exceptions of Confluent's registry: an alternative may be added to oneOf, keywords such as "properties" imply
// their type, and a property with a default may become required.
func (s *schema) Check(writer serde.Schema, d serde.Direction) []serde.Problem {
	w, ok := writer.(*schema)
	if !ok {
		return serde.OtherType(s, writer, d)
	}
	c := checker{Comparison: serde.NewComparison(d, "/"), anything: &node{kind: "true"}, lastMatch: map[*node]int{}}
	c.meter = newMeter(c.Spend)
	c.at("#", s.root, w.root)
	return c.Problems()
}

type checker struct {
	*serde.Comparison
	meter     meter
	lastMatch map[*node]int // see anyAccepts
	anything  *node         // what an absent subschema stands for
}

func (c checker) at(element string, r, w *node) { c.At(element, func() { c.compare(r, w) }) }

func (c checker) accepts(r, w *node) bool { return c.Try(func() { c.compare(r, w) }) }

func (c checker) resolve(n *node) *node {
	if n == nil {
		return c.anything
	}
	return n.target()
}

func (c checker) compare(r, w *node) {
	if r, w = c.resolve(r), c.resolve(w); c.Spend(1) && r.kind != "true" && w.kind != "false" {
		c.Visit(r, w, func() { c.combined(r, w) })
	}
}

// combined takes allOf, anyOf and oneOf apart: first where every part must fit, then where one part is enough.
func (c checker) combined(r, w *node) {
	switch {
	case !c.Spend(len(w.parts)):
	case r.kind == "oneOf" && w.kind == "anyOf" && c.Spend(len(r.parts)) && mayOverlap(r.parts) && mayOverlap(w.parts):
		c.Report("COMBINED_TYPE_CHANGED", `{reader} has "oneOf" where {writer} has "anyOf", so it rejects a value that `+
			"matches several alternatives; keep the keyword")
	case w.isUnion():
		for _, part := range w.parts {
			c.compare(r, part)
		}
	case r.kind == "allOf":
		for _, part := range r.parts {
			c.compare(part, w)
		}
	case r.isUnion() && c.anyAccepts(r, w):
	case w.kind == "enum":
		c.values(r, w)
	case w.kind == "allOf" && slices.ContainsFunc(w.parts, func(part *node) bool { return c.accepts(r, part) }):
	case r.isUnion():
		c.noAlternative(r, w)
	case w.kind == "allOf":
		c.compare(r, c.closest(w.parts, r, c.anything))
	default:
		c.simple(r, w)
	}
}

// mayOverlap reports false if alternatives have different types, so that no value matches several.
func mayOverlap(parts []*node) bool {
	kinds := map[string]bool{}
	for _, part := range parts {
		p := part.target()
		if kinds[strings.Replace(p.kind, "integer", "number", 1)] = true; p.implicit || len(p.parts) > 0 {
			return len(parts) > 1
		}
	}
	return len(kinds) < len(parts)
}

// anyAccepts looks for an alternative that accepts the writer. It begins where the last search ended, because two
// versions of a long list of alternatives have mostly the same order.
func (c checker) anyAccepts(r, w *node) bool {
	for i := 0; i < len(r.parts) && c.Spend(1); i++ {
		position := (c.lastMatch[r] + i) % len(r.parts)
		if part := r.parts[position]; c.mayAccept(part.target(), w) && c.accepts(part, w) {
			c.lastMatch[r] = position
			return true
		}
	}
	return false
}

// noAlternative reports that no alternative accepts the writer.
func (c checker) noAlternative(r, w *node) {
	if part := c.closest(r.parts, w, nil); part != nil {
		c.compare(part, w)
		return
	}
	c.Report("SUM_TYPE_NARROWED", "{writer} allows %s, but no alternative of {reader} does; "+
		c.Choose("keep that alternative", "do not add that alternative"), label(w))
}

// mayAccept cheaply rules out an alternative that requires a property which the writer does not require.
func (c checker) mayAccept(r, w *node) bool {
	if w.kind != "object" || len(r.required) == 0 || r.properties.byName[r.required[0]].defaulted() {
		return true
	}
	return c.Spend(len(w.required)/8) && slices.Contains(w.required, r.required[0])
}

// closest returns the part that most resembles n, so that a problem can name the property inside it.
func (c checker) closest(parts []*node, n, fallback *node) *node {
	best := -1
	for _, part := range parts {
		p := part.target()
		if !c.Spend(1+len(p.properties.order)) || p.kind != n.kind && !(isNumeric(p.kind) && isNumeric(n.kind)) &&
			(p.kind != "allOf" || n.kind == "null") {
			continue
		}
		shared := 0
		if p.kind != "allOf" || n.kind == "allOf" {
			shared++
		}
		for _, name := range p.properties.order {
			if n.properties.byName[name] != nil {
				shared++
			}
		}
		if shared > best && p != n {
			best, fallback = shared, part
		}
	}
	return fallback
}

func label(n *node) string {
	switch n.kind {
	case "true":
		return "any value"
	case "false":
		return "no value"
	case "enum":
		return `only the values listed in "enum" or "const"`
	case "allOf", "not", "if":
		return `a schema with "` + n.kind + `"`
	}
	return "type " + n.kind
}

func (c checker) values(r, w *node) {
	for _, key := range w.keys {
		if !c.Spend(1) {
			return
		}
		v := validator{meter: c.meter}
		if err := v.run(r, w.values[key]); err != nil {
			c.Report("ENUM_ARRAY_NARROWED", "{writer} allows the value %s, but {reader} does not; "+
				c.Choose("keep that value", "do not add that value"), serde.Describe(w.values[key]))
		}
	}
}

func (c checker) simple(r, w *node) {
	switch {
	case r.kind == "integer" && w.kind == "number":
		c.Report("TYPE_NARROWED", "the type is integer in {reader} and number in {writer}; keep the type")
	case r.kind != w.kind && (r.kind != "number" || w.kind != "integer"):
		c.Report("TYPE_CHANGED", "{reader} allows %s, but {writer} allows %s; keep the type, or add a property with "+
			"another name", label(r), label(w))
	case r.kind == "not":
		if !c.accepts(w.parts[0], r.parts[0]) {
			c.Report("NOT_TYPE_EXTENDED", `"not" excludes more in {reader} than in {writer}; keep it as it was`)
		}
	case r.kind == "if":
		if !c.accepts(r.parts[0], w.parts[0]) || !c.accepts(w.parts[0], r.parts[0]) {
			c.Report("CONDITION_CHANGED", `"if" differs between {reader} and {writer}; keep it as it was`)
		}
		c.at("then", r.parts[1], w.parts[1])
		c.at("else", r.parts[2], w.parts[2])
	default:
		c.typed(r, w)
	}
}

func (c checker) typed(r, w *node) {
	for _, keyword := range boundsOf(r.kind) {
		if limit := r.bounds[keyword]; limit != nil && c.Spend(costOf(limit)) && !implies(w, keyword, limit) {
			c.stricter(keyword, decimal(limit), w.bounds[keyword])
		}
	}
	switch {
	case r.kind == "object":
		c.object(r, w)
	case r.kind == "array":
		c.array(r, w)
	case r.pattern != nil && w.pattern == nil:
		c.stricter("pattern", serde.Describe(r.pattern.source), nil)
	case r.pattern != nil && r.pattern.source != w.pattern.source:
		c.Report("PATTERN_CHANGED", `"pattern" is %q in {reader} and %q in {writer}; keep it as it was`,
			r.pattern.source, w.pattern.source)
	}
}

// implies reports whether the writer's bounds guarantee one of the reader's.
func implies(w *node, keyword string, limit *big.Rat) bool {
	own := w.bounds[keyword]
	if own == nil && strings.HasSuffix(keyword, "imum") { // the exclusive form for the inclusive one, and the reverse
		inclusive := strings.ToLower(strings.TrimPrefix(keyword, "exclusive"))
		if own = w.bounds["exclusiveM"+inclusive[1:]]; inclusive != keyword {
			if own = w.bounds[inclusive]; own != nil && own.Cmp(limit) == 0 {
				return false
			}
		}
	}
	switch {
	case own == nil: // a count is never below 0
		return !isNumeric(w.kind) && isMinimum(keyword) && limit.Sign() == 0
	case keyword == "multipleOf":
		return new(big.Rat).Quo(own, limit).IsInt()
	case isMinimum(keyword):
		return own.Cmp(limit) >= 0
	}
	return own.Cmp(limit) <= 0
}

func isMinimum(keyword string) bool {
	return strings.HasPrefix(keyword, "min") || keyword == "exclusiveMinimum"
}

// stricter reports a keyword that only the reader has, or that has a stricter value than the writer's.
func (c checker) stricter(keyword, value string, writers *big.Rat) {
	var code strings.Builder
	for _, r := range keyword {
		if unicode.IsUpper(r) {
			code.WriteByte('_')
		}
		code.WriteRune(unicode.ToUpper(r))
	}
	if writers == nil {
		c.Report(code.String()+"_ADDED", "%q is %s in {reader}, but {writer} has no such limit; "+
			c.Choose("remove it", "keep it"), keyword, value)
		return
	}
	change := "_DECREASED"
	if keyword == "multipleOf" {
		change = "_CHANGED"
	} else if isMinimum(keyword) {
		change = "_INCREASED"
	}
	c.Report(code.String()+change, "%q is %s in {reader} and %s in {writer}; keep it as it was", keyword, value,
		decimal(writers))
}
