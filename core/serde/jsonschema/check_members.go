package jsonschema

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// others returns the schema of the properties or items that are not declared.
func (c checker) others(n *node) *node { return c.resolve(cmp.Or(n.rest, n.sealed)) }

// defaulted reports whether a property has a default, itself or through $ref.
func (n *node) defaulted() bool {
	for hops := 0; n != nil && hops < 8; hops++ {
		if n.hasDefault || n.kind != "allOf" || len(n.parts) != 1 {
			return n.hasDefault
		}
		n = n.parts[0]
	}
	return false
}

func (c checker) object(r, w *node) {
	if !c.Spend(len(r.properties.order) + len(w.properties.order) + len(r.required) + len(w.required) +
		len(r.dependents.order)) {
		return
	}
	c.required(r, w)
	for _, name := range r.properties.order {
		c.At("properties/"+name, func() {
			c.readersProperty(name, r.properties.byName[name], w)
			c.sharedProperty(name, r, w)
		})
	}
	for _, name := range w.properties.order {
		if r.properties.byName[name] == nil {
			c.At("properties/"+name, func() { c.writersProperty(name, r, w.properties.byName[name]) })
		}
	}
	c.patterns(r, w)
	c.rest("additionalProperties", "ADDITIONAL_PROPERTIES", "properties", r, w)
	if r.names != nil && !c.allowsAnyName(r.names.target()) {
		c.at("propertyNames", r.names, c.namesOf(w))
	}
	for _, name := range r.dependents.order {
		if own := w.dependents.byName[name]; own != nil {
			c.at("dependencies/"+name, r.dependents.byName[name], own)
		} else {
			c.Report("DEPENDENCY_ADDED", "property %q has a dependency in {reader} and none in {writer}; "+
				c.Choose("remove it", "keep it"), name)
		}
	}
}

// allowsAnyName reports whether the only constraint on names is a pattern such as "a*". It matches the empty string and
// has no anchor, so every name contains a match.
func (c checker) allowsAnyName(names *node) bool {
	if names.kind != "string" || len(names.bounds) > 0 || names.pattern == nil ||
		strings.ContainsAny(names.pattern.source, `^$\`) {
		return false
	}
	ok, _ := names.pattern.match("", c.meter)
	return ok
}

// namesOf returns a schema of the names that an object's properties can have.
func (c checker) namesOf(object *node) *node {
	if c.others(object).kind == "false" && object.patterns == nil && object.names == nil {
		names := &node{kind: "enum", values: map[string]any{}, keys: object.properties.order}
		for _, name := range names.keys {
			names.values[name] = name
		}
		return names
	}
	return cmp.Or(object.names, &node{kind: "string"})
}

func (c checker) required(r, w *node) {
	written := make(map[string]bool, len(w.required))
	for _, name := range w.required {
		written[name] = true
	}
	for _, name := range r.required {
		if !written[name] && !r.properties.byName[name].defaulted() {
			c.At("properties/"+name, func() {
				c.Report("REQUIRED_ATTRIBUTE_ADDED", "property %q is required in {reader} but not in {writer}; "+
					c.Choose(`make it optional, or give it a "default"`, "keep it required"), name)
			})
		}
	}
}

// matching returns the schemas of the patterns that match a name. One that cannot be evaluated counts as unknown says.
func (c checker) matching(n *node, name string, unknown bool) (schemas []*node) {
	for _, p := range n.patterns {
		if !c.Spend(1) {
			break
		}
		if ok, err := p.match(name, c.meter); ok || err != nil && unknown {
			schemas = append(schemas, p.schema)
		}
	}
	return schemas
}

// readersProperty compares a property of the reader with whatever the writer allows under that name.
func (c checker) readersProperty(name string, r, object *node) {
	if w := object.properties.byName[name]; w != nil {
		c.compare(r, w)
		return
	}
	allowed := c.matching(object, name, false)
	if allowed == nil {
		allowed = []*node{c.others(object)}
	}
	switch {
	case slices.ContainsFunc(allowed, func(w *node) bool { return c.accepts(r, w) }):
	case allowed[0].target().kind == "true":
		c.Report("PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", "property %q is declared only in {reader}, and {writer} allows "+
			"any value under that name; "+c.Choose("to add properties, use FORWARD compatibility. "+
			`Alternatively, switch the subject to NONE, register a version with "additionalProperties": false, `+
			"and switch back",
			`keep the property, or set "additionalProperties": false`), name)
	default:
		c.Report("PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", "property %q of {reader} does not accept "+
			`every value that "additionalProperties" or "patternProperties" of {writer} allows; `+
			c.Choose("give the property the type that those keywords specify for it", "keep the property"), name)
	}
}

// sharedProperty compares a property that both objects declare with the reader's patterns, which apply to it too.
func (c checker) sharedProperty(name string, r, w *node) {
	declared := w.properties.byName[name]
	if declared == nil || r.patterns == nil {
		return
	}
	written := append(c.matching(w, name, false), declared)
	for _, p := range r.patterns {
		if !c.Spend(1) {
			return
		}
		if ok, err := p.match(name, c.meter); !ok && err == nil || c.keeps(w, p) {
			continue
		}
		if !slices.ContainsFunc(written, func(w *node) bool { return c.accepts(p.schema, w) }) {
			c.Report("PATTERN_PROPERTY_NARROWED", `"patternProperties" %q of {reader} also applies to property %q, and `+
				"rejects values that {writer} allows for it; "+
				c.Choose("use a pattern that does not match that name", "keep the pattern"), p.source, name)
		}
	}
}

// keeps reports whether the writer has the reader's pattern too. Their schemas are then compared with each other.
func (c checker) keeps(w *node, p patternSchema) bool {
	return !c.Spend(len(w.patterns)) ||
		slices.ContainsFunc(w.patterns, func(own patternSchema) bool { return own.source == p.source })
}

// addedPattern compares a pattern that only the reader has with those of the writer that can match the same name.
func (c checker) addedPattern(p patternSchema, w *node) {
	for _, own := range w.patterns {
		if c.Spend(1) && !c.accepts(p.schema, own.schema) && c.overlaps(p.pattern, own.pattern) {
			c.Report("PATTERN_PROPERTY_NARROWED", "a name can match both this pattern of {reader} and %q of {writer}, "+
				"which allows other values; "+c.Choose("use a pattern that matches other names", "keep the pattern"),
				own.source)
		}
	}
}

// writersProperty compares a property that only the writer declares with what the reader allows under that name.
func (c checker) writersProperty(name string, object, w *node) {
	allowed := c.matching(object, name, true)
	if allowed == nil {
		allowed = []*node{c.others(object)}
	}
	switch {
	case !slices.ContainsFunc(allowed, func(r *node) bool { return !c.accepts(r, w) }):
	case allowed[0].target().kind == "false":
		c.Report("PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", "property %q of {writer} is missing from {reader}, which "+
			"allows no other properties; "+c.Choose(`keep the property, or remove "additionalProperties": false`,
			"do not add it, or use BACKWARD compatibility"), name)
	default:
		c.Report("PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", "property %q of {writer} does not fit "+
			`"additionalProperties" or "patternProperties" of {reader}; `+
			c.Choose("keep the property", "give the property the type that those keywords specify for it"), name)
	}
}

// patterns compares patternProperties.
func (c checker) patterns(r, w *node) {
	if !c.Spend(len(r.patterns) + len(w.patterns)) {
		return
	}
	written := map[string]*node{}
	for _, p := range w.patterns {
		written[p.source] = p.schema
	}
	for _, p := range r.patterns {
		c.at("patternProperties/"+p.source, p.schema, cmp.Or(written[p.source], c.others(w)))
		if written[p.source] == nil {
			c.At("patternProperties/"+p.source, func() { c.addedPattern(p, w) })
		}
		delete(written, p.source)
	}
	for _, p := range w.patterns {
		if written[p.source] != nil {
			c.at("patternProperties/"+p.source, c.others(r), p.schema)
		}
	}
}

// rest compares the schemas of the properties or items that neither side declares.
func (c checker) rest(keyword, code, what string, r, w *node) {
	c.At(keyword, func() {
		switch r, w := c.others(r), c.others(w); {
		case r.kind == "false" && w.kind != "false":
			c.Report(code+"_REMOVED", "{writer} allows other %s, but {reader} does not; keep %q as it was", what, keyword)
		case w.kind == "true" && !c.accepts(r, w):
			c.Report(code+"_NARROWED", "{writer} allows any other %s, but {reader} restricts them; keep %q as it was",
				what, keyword)
		default:
			c.compare(r, w)
		}
	})
}

func (c checker) array(r, w *node) {
	restricts := func(item *node) bool { return c.resolve(item).target().kind != "true" }
	if len(w.prefix) == 0 && c.others(w).kind != "false" && slices.ContainsFunc(r.prefix, restricts) {
		// Confluent's registry and Karapace reject this even if the types fit.
		c.At("items", func() {
			c.Report("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", "{reader} has a schema for each position of the array, and "+
				"{writer} does not; keep the form of \"items\"")
		})
		return
	}
	for i := 0; i < max(len(r.prefix), len(w.prefix)) && c.Spend(1); i++ {
		c.at("items/"+strconv.Itoa(i), cmp.Or(r.item(i), r.sealed), cmp.Or(w.item(i), w.sealed))
	}
	c.rest("items", "ADDITIONAL_ITEMS", "items", r, w)
	if r.unique && !w.unique {
		c.stricter("uniqueItems", "true", nil)
	}
	switch {
	case r.contains == nil:
	case w.contains == nil:
		c.stricter("contains", "set", nil)
	default:
		c.at("contains", r.contains, w.contains)
	}
}
