package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"strconv"
	"strings"
	"unicode/utf8"

	"sluice/core/serde"
)

const (
	// validationStepsMax limits the work for one value to a few seconds. Nested alternatives multiply it.
	validationStepsMax = 20_000_000
	// validationDepthMax ends a $ref that leads back to itself without descending into the value.
	validationDepthMax = 20 * serde.DepthMax
)

var errTooComplex = errors.New("the value or the schema is too complex: validating the value takes too many steps")

type validator struct {
	meter
	depth int
	// undecided is why validation could not be completed. Unlike a violation, "not" must not reverse it.
	undecided error
}

// evaluated has the properties, or the positions of the items, that a schema has looked at. It is nil unless an
// unevaluated keyword needs it.
type evaluated map[string]bool

func (e evaluated) add(name string) {
	if e != nil {
		e[name] = true
	}
}

func (v *validator) run(n *node, value any) error {
	if err := v.validate(n, value, nil); v.undecided == nil {
		return err
	}
	return v.undecided
}

func (v *validator) validate(n *node, value any, seen evaluated) error {
	if v.undecided == nil && (v.depth >= validationDepthMax || !v.spend(2)) {
		v.undecided = errTooComplex
	}
	if n == nil || v.undecided != nil {
		return v.undecided
	}
	v.depth++
	defer func() { v.depth-- }()
	switch n.kind {
	case "true":
		if n.isSchema {
			return v.isSchema(value)
		}
		return nil
	case "false":
		return errors.New("the schema does not allow this value")
	case "allOf":
		return v.all(n, value, seen)
	case "anyOf", "oneOf":
		return v.union(n, value, seen)
	case "not":
		if v.validate(n.parts[0], value, nil) == nil {
			return errors.New(`the value must not match the schema under "not"`)
		}
		return nil
	case "if":
		if v.try(n.parts[0], value, seen) == nil {
			return v.validate(n.parts[1], value, seen)
		}
		return v.validate(n.parts[2], value, seen)
	case "enum":
		if _, ok := n.values[v.key(value)]; !ok {
			return fmt.Errorf("%s is not one of the allowed values", serde.Describe(value))
		}
		return nil
	}
	return v.typed(n, value, seen)
}

// try validates an alternative. What it evaluates counts only if it matches.
func (v *validator) try(n *node, value any, seen evaluated) error {
	if seen == nil {
		return v.validate(n, value, nil)
	}
	own := evaluated{}
	err := v.validate(n, value, own)
	if v.spend(len(own)); err == nil {
		maps.Copy(seen, own)
	}
	return err
}

func (v *validator) all(n *node, value any, seen evaluated) error {
	own, rest := seen, n.unevaluated[kindOf(value)]
	if rest != nil {
		own = evaluated{}
	}
	for _, part := range n.parts {
		if err := v.validate(part, value, own); err != nil {
			return err
		}
	}
	if rest == nil {
		return nil
	}
	members, _ := value.(serde.Object)
	list, _ := value.([]any)
	for i, item := range list {
		members = append(members, serde.Member{Name: strconv.Itoa(i), Value: item})
	}
	v.spend(len(members))
	for _, m := range members {
		if seen.add(m.Name); own[m.Name] {
			continue
		}
		if err := v.validate(rest, m.Value, nil); err != nil {
			return serde.InField(m.Name, err)
		}
	}
	return nil
}

func (v *validator) union(n *node, value any, seen evaluated) error {
	matches := 0
	var closest error
	for _, part := range n.parts {
		err := v.try(part, value, seen)
		if err == nil {
			if matches++; n.kind == "anyOf" && seen == nil {
				break
			}
		} else if closest == nil || errors.As(closest, new(typeError)) {
			closest = err
		}
	}
	switch {
	case matches > 1 && n.kind == "oneOf":
		return errors.New(`the value matches several alternatives of "oneOf", but must match exactly one`)
	case matches > 0:
		return nil
	case len(n.parts) == 1 || errors.As(closest, new(*serde.FieldError)):
		return closest
	case closest != nil && !errors.As(closest, new(typeError)):
		return fmt.Errorf("no alternative matches: %w", closest)
	}
	return fmt.Errorf("the value %s has none of the allowed types", serde.Describe(value))
}

type typeError struct {
	want  string
	value any
}

func (e typeError) Error() string { return "expected " + e.want + ", got " + serde.Describe(e.value) }

func kindOf(value any) string {
	switch value.(type) {
	case serde.Object:
		return "object"
	case []any:
		return "array"
	case string:
		return "string"
	case json.Number:
		return "number"
	case bool:
		return "boolean"
	}
	return "null"
}

func (v *validator) typed(n *node, value any, seen evaluated) error {
	if kind := kindOf(value); kind != n.kind && (kind != "number" || n.kind != "integer") {
		if n.implicit {
			return nil
		}
		return typeError{n.kind, value}
	}
	switch x := value.(type) {
	case serde.Object:
		return v.object(n, x, seen)
	case []any:
		return v.array(n, x, seen)
	case json.Number:
		return v.number(n, x)
	case string:
		if n.pattern != nil && !v.match(n.pattern, x) {
			return fmt.Errorf("%s does not match the pattern %s", serde.Describe(x), serde.Describe(n.pattern.source))
		}
		v.spend(len(x) / 64)
		return checkCount(n, "Length", utf8.RuneCountInString(x))
	}
	return nil
}

func (v *validator) match(p *pattern, text string) bool {
	ok, err := p.match(text, v.meter)
	if v.undecided == nil {
		v.undecided = err
	}
	return ok
}

// checkCount checks the keywords "min" + suffix and "max" + suffix.
func checkCount(n *node, suffix string, count int) error {
	for keyword, side := range map[string]int{"min" + suffix: -1, "max" + suffix: 1} {
		if limit := n.bounds[keyword]; limit != nil && big.NewRat(int64(count), 1).Cmp(limit) == side {
			return fmt.Errorf("the schema sets %q to %s, but the value's size is %d",
				keyword, decimal(limit), count)
		}
	}
	return nil
}

func decimal(r *big.Rat) string {
	digits, _ := r.FloatPrec()
	return serde.Abbreviate(r.FloatString(digits))
}

func (v *validator) number(n *node, number json.Number) error {
	if n.kind == "number" && n.bounds == nil {
		return nil
	}
	x := serde.Exact(number)
	if x == nil {
		return fmt.Errorf("the number %s is out of range", serde.Describe(number))
	}
	if v.spend(costOf(x)); n.kind == "integer" && !x.IsInt() {
		return typeError{n.kind, number}
	}
	for _, keyword := range boundsOf("number") {
		limit := n.bounds[keyword]
		if limit == nil {
			continue
		}
		v.spend(costOf(limit))
		order := x.Cmp(limit)
		if keyword == "multipleOf" && !new(big.Rat).Quo(x, limit).IsInt() ||
			keyword == "minimum" && order < 0 || keyword == "exclusiveMinimum" && order <= 0 ||
			keyword == "maximum" && order > 0 || keyword == "exclusiveMaximum" && order >= 0 {
			return fmt.Errorf("the schema sets %q to %s, but the value is %s",
				keyword, decimal(limit), serde.Describe(number))
		}
	}
	return nil
}

// costOf returns the steps that computing with a number takes.
func costOf(r *big.Rat) int { return 2 + (r.Num().BitLen()+r.Denom().BitLen())/16 }

func (v *validator) object(n *node, o serde.Object, seen evaluated) error {
	v.spend(len(o) + len(n.required))
	present := make(map[string]bool, len(o))
	for _, m := range o {
		present[m.Name] = true
		if err := v.property(n, m, seen); err != nil {
			return serde.InField(m.Name, err)
		}
		if err := v.validate(n.dependents.byName[m.Name], o, seen); err != nil {
			return err
		}
	}
	for _, name := range n.required {
		if !present[name] {
			return serde.InField(name, errors.New("the field is required but missing"))
		}
	}
	return checkCount(n, "Properties", len(o))
}

func (v *validator) property(n *node, m serde.Member, seen evaluated) error {
	if err := v.validate(n.names, m.Name, nil); err != nil {
		return fmt.Errorf("the field's name is invalid: %w", err)
	}
	var schemas []*node
	if declared := n.properties.byName[m.Name]; declared != nil {
		schemas = append(schemas, declared)
	}
	for _, p := range n.patterns {
		if v.undecided == nil && v.match(p.pattern, m.Name) {
			schemas = append(schemas, p.schema)
		}
	}
	if len(schemas) == 0 && n.rest != nil {
		schemas = append(schemas, n.rest)
	}
	for _, s := range schemas {
		seen.add(m.Name)
		if err := v.validate(s, m.Value, nil); err != nil {
			return err
		}
	}
	return nil
}

// item returns the schema of the item at a position, or nil.
func (n *node) item(position int) *node {
	if position < len(n.prefix) {
		return n.prefix[position]
	}
	return n.rest
}

func (v *validator) array(n *node, list []any, seen evaluated) error {
	contained, keys := 0, map[string]bool{}
	for i, item := range list {
		name := strconv.Itoa(i)
		if err := v.validate(n.item(i), item, nil); err != nil {
			return serde.InField(name, err)
		} else if n.item(i) != nil {
			seen.add(name)
		}
		if n.contains != nil && v.validate(n.contains, item, nil) == nil {
			contained++
			seen.add(name)
		}
		if n.unique {
			if keys[v.key(item)] = true; len(keys) <= i {
				return serde.InField(name, errors.New(`the item is a duplicate, and "uniqueItems" is set`))
			}
		}
	}
	if n.contains != nil {
		if contained == 0 && n.bounds["minContains"] == nil {
			return errors.New(`no item matches "contains"`)
		}
		if err := checkCount(n, "Contains", contained); err != nil {
			return err
		}
	}
	return checkCount(n, "Items", len(list))
}

func (v *validator) key(value any) string {
	key := keyOf(value)
	v.spend(len(key) / 4)
	return key
}

// keyOf returns the same text for values that JSON Schema considers equal.
func keyOf(value any) string { return string(serde.AppendJSON(nil, sameNumbers(serde.Sorted(value)))) }

// sameNumbers rewrites the numbers in a document, in place, as digits and an exponent without needless zeros.
func sameNumbers(value any) any {
	switch x := value.(type) {
	case serde.Object:
		for i := range x {
			x[i].Value = sameNumbers(x[i].Value)
		}
	case []any:
		for i := range x {
			x[i] = sameNumbers(x[i])
		}
	case json.Number:
		mantissa, power, _ := strings.Cut(strings.ToLower(string(x)), "e")
		exponent, _ := strconv.ParseInt(power, 10, 32)
		mantissa, negative := strings.CutPrefix(mantissa, "-")
		whole, fraction, _ := strings.Cut(mantissa, ".")
		digits := strings.TrimRight(whole+fraction, "0")
		exponent += int64(len(whole) - len(digits))
		if digits = strings.TrimLeft(digits, "0"); digits == "" {
			return json.Number("0")
		} else if negative {
			digits = "-" + digits
		}
		return json.Number(digits + "e" + strconv.FormatInt(exponent, 10))
	}
	return value
}
