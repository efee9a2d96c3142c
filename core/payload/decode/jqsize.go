package decode

import (
	"fmt"
	"reflect"

	"github.com/itchyny/gojq"
)

// jqGrowthMax limits the array elements and the bytes of text that a program creates from a number, such as an index
// in the message. These operations take one step whatever their size. An element takes 16 bytes.
const jqGrowthMax = 2 << 20

var errJQSize = fmt.Errorf("the jq program created more than %d array elements or bytes of repeated text", jqGrowthMax)

// jqGuards charge $_budget before an operation allocates. gojq has no limit of its own below 2 GiB.
const jqGuards = `
	def _paths(f): path(f) as $p | _grow($p; $_budget) as $_ | getpath($p);
	def _times(a; b): b as $b | a as $a | _repeat($a; $b; $_budget) as $_ | $a * $b;
	def _unguarded_setpath($p; $v): setpath($p; $v);
	def setpath($p; $v): _grow($p; $_budget) as $_ | _unguarded_setpath($p; $v);
	.`

// guardSizes rewrites a program's assignments and multiplications to use jqGuards, and returns the options that they
// need.
func guardSizes(query *gojq.Query) []gojq.CompilerOption {
	guardAll(reflect.ValueOf(query))
	guards, err := gojq.Parse(jqGuards)
	if err != nil {
		panic("BUG: invalid jq guards: " + err.Error())
	}
	query.FuncDefs = append(guards.FuncDefs, query.FuncDefs...)
	return []gojq.CompilerOption{
		gojq.WithFunction("_grow", 2, 2, grow), gojq.WithFunction("_repeat", 3, 3, repeatText),
	}
}

// guardAll visits the syntax tree by reflection, because gojq has no function for that.
func guardAll(v reflect.Value) {
	switch v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			guardAll(v.Index(i))
		}
	case reflect.Struct:
		for _, field := range v.Fields() {
			guardAll(field)
		}
	case reflect.Pointer:
		guardAll(v.Elem())
		if q, ok := v.Interface().(*gojq.Query); ok && q != nil {
			guard(q)
		}
	}
}

func guard(q *gojq.Query) {
	call := func(name string, args ...*gojq.Query) *gojq.Term {
		return &gojq.Term{Type: gojq.TermTypeFunc, Func: &gojq.Func{Name: name, Args: args}}
	}
	switch q.Op {
	case gojq.OpAssign, gojq.OpModify, gojq.OpUpdateAdd, gojq.OpUpdateSub, gojq.OpUpdateMul, gojq.OpUpdateDiv,
		gojq.OpUpdateMod, gojq.OpUpdateAlt:
		q.Left = &gojq.Query{Term: call("_paths", q.Left)}
	case gojq.OpMul:
		*q = gojq.Query{FuncDefs: q.FuncDefs, Term: call("_times", q.Left, q.Right)}
	}
}

// grow charges the elements that setting a path would add to v.
func grow(v any, args []any) any {
	path, _ := args[0].([]any)
	added := 0.0
	for _, step := range path {
		array, _ := v.([]any)
		object, _ := v.(map[string]any)
		key, _ := step.(string)
		switch index := jqNumber(step); {
		case array == nil && index < 1:
			v = object[key]
		case index >= float64(len(array)):
			v, added = nil, added+index+1-float64(len(array))
		case index >= 0:
			v = array[int(index)]
		default:
			v = nil
		}
	}
	return charge(args[1], added)
}

// repeatText charges the text that a multiplication would create.
func repeatText(_ any, args []any) any {
	left, _ := args[0].(string)
	right, _ := args[1].(string)
	return charge(args[2], float64(len(left))*jqNumber(args[1])+float64(len(right))*jqNumber(args[0]))
}

func charge(budget any, amount float64) any {
	if left, ok := budget.(*float64); ok && amount > 0 {
		if *left -= amount; *left < 0 {
			return errJQSize
		}
	}
	return nil
}

// jqNumber returns 0 for a value that is not a number.
func jqNumber(v any) float64 {
	switch v.(type) {
	case string, []any, map[string]any:
		return 0
	}
	f, _ := new(converter).node(v, 0).Value.Float()
	return f
}
