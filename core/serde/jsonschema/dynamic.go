package jsonschema

import (
	"net/url"
	"strings"

	"sluice/core/serde"
)

// dynamicWorkMax limits the bytes of subschemas that are compiled again for another dynamic scope. Beyond it,
// $dynamicRef and $recursiveRef act like $ref.
const dynamicWorkMax = serde.TotalBytesMax

// recursiveAnchor is the name under which "$recursiveAnchor": true is a dynamic anchor.
const recursiveAnchor = "#"

// dynamicScope is the chain of resources that have added a dynamic anchor on the way to a subschema. A subschema is
// compiled once for each, so that validation, comparison and types all see ordinary references.
type dynamicScope struct {
	outer    *dynamicScope
	resource *url.URL
}

// addDynamicAnchors records the dynamic anchors of a subschema.
func (x *index) addDynamicAnchors(o serde.Object, s scope) {
	names := []string{textOf(o, "$dynamicAnchor")}
	if recursive, _ := o.Get("$recursiveAnchor"); recursive == true {
		names = append(names, recursiveAnchor)
	}
	for _, name := range names {
		if _, taken := x.dynamicAnchors[s.base][name]; name == "" || taken {
			continue
		}
		if x.dynamicAnchors[s.base] == nil {
			x.dynamicAnchors[s.base] = map[string]located{}
		}
		x.dynamicAnchors[s.base][name] = located{o, s}
	}
}

// outermost returns the subschema that a dynamic anchor names in a scope.
func (c *compiler) outermost(d *dynamicScope, name string) (l located, found bool) {
	for ; d != nil; d = d.outer {
		c.dynamicWork++
		if anchored, ok := c.dynamicAnchors[d.resource][name]; ok {
			l, found = anchored, true
		}
	}
	return l, found
}

// extend returns the dynamic scope inside a resource.
func (c *compiler) extend(outer *dynamicScope, resource *url.URL) *dynamicScope {
	key := dynamicScope{outer, resource}
	if c.dynamicWork > dynamicWorkMax {
		return nil
	}
	if inner, known := c.dynamicScopes[key]; known {
		return inner
	}
	inner := outer
	for name := range c.dynamicAnchors[resource] {
		if _, bound := c.outermost(outer, name); !bound || c.dynamicWork > dynamicWorkMax {
			inner = &dynamicScope{outer, resource}
			break
		}
	}
	c.dynamicScopes[key] = inner
	return inner
}

// dynamicTarget returns what a reference names in the dynamic scope, given what it would name as a $ref.
func (k keywords) dynamicTarget(keyword, reference string, static located) located {
	target, _ := static.value.(serde.Object)
	_, name, _ := strings.Cut(reference, "#")
	recursive, _ := target.Get("$recursiveAnchor")
	switch {
	case keyword == "$recursiveRef" && recursive == true:
		name = recursiveAnchor
	case keyword != "$dynamicRef" || name == "" || textOf(target, "$dynamicAnchor") != name:
		return static
	}
	if l, ok := k.outermost(k.scope.dynamic, name); ok && k.dynamicWork <= dynamicWorkMax {
		return l
	}
	return static
}
