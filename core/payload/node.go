package payload

import (
	"fmt"
	"strconv"
	"strings"
)

// Errors of documents that exceed a limit.
var (
	ErrTooDeep       = fmt.Errorf("the payload is nested more than %d levels deep", DepthMax)
	ErrTooManyFields = fmt.Errorf("the payload has more than %d fields", FieldsMax)
)

// Shape is the structure of a Node.
type Shape uint8

// The shapes of nodes.
const (
	Null Shape = iota
	Scalar
	Bytes   // a byte string; Value holds it as base64 text
	Invalid // a token that could not be parsed; Value holds its text
	Object
	Array
)

// Declared is the type that a schema gives a value. Without one, the type is guessed from the value and its name.
type Declared uint8

// The declared types that affect readings.
const (
	Undeclared Declared = iota
	DeclaredNumber
	DeclaredText
	DeclaredEnum
	DeclaredTime      // RFC 3339 text, or null
	DeclaredLocalTime // the same without an offset
	DeclaredClock     // a time of day, as text
	DeclaredDuration  // a number of seconds
)

// Node is a part of a JSON or CBOR document, or of a record with a schema. Objects keep the order of their fields.
type Node struct {
	Shape    Shape
	Declared Declared
	Key      string // the field's name, within an object
	Value    Value
	Children []Node
}

// Arena is memory for the nodes of one document at a time. The zero Arena is ready for use.
type Arena struct {
	nodes []Node
	// Stack is scratch space for a parser.
	Stack []Node
}

// arenaNodes is the capacity of an Arena. Larger documents allocate their nodes.
const arenaNodes = 256

// Reset invalidates all nodes that the arena has returned.
func (a *Arena) Reset() {
	if a.nodes = a.nodes[:0]; cap(a.Stack) > arenaNodes {
		a.Stack = nil
	}
}

// Nodes returns an empty slice with room for n nodes.
func (a *Arena) Nodes(n int) []Node {
	used := len(a.nodes)
	if used+n > cap(a.nodes) {
		if n > arenaNodes || cap(a.nodes) >= arenaNodes {
			return make([]Node, 0, n)
		}
		a.nodes, used = make([]Node, 0, min(arenaNodes, 2*(cap(a.nodes)+n))), 0
	}
	a.nodes = a.nodes[:used+n]
	return a.nodes[used : used : used+n]
}

// Lookup returns the node at a path such as data.0.t, or nil. A field whose name contains the dots takes precedence
// over a nested one. Of fields with the same name, the last one applies.
func (n *Node) Lookup(path string) *Node {
	if n == nil {
		return nil
	}
	if n.Shape == Array {
		position, rest, more := strings.Cut(path, ".")
		i, err := strconv.Atoi(position)
		if err != nil || i < 0 || i >= len(n.Children) {
			return nil
		}
		if more {
			return n.Children[i].Lookup(rest)
		}
		return &n.Children[i]
	}
	var nested *Node
	for i := len(n.Children) - 1; i >= 0; i-- {
		child := &n.Children[i]
		rest, ok := strings.CutPrefix(path, child.Key)
		if ok && rest == "" {
			return child
		}
		if ok && rest[0] == '.' && nested == nil {
			nested = child.Lookup(rest[1:])
		}
	}
	return nested
}

// Text returns a scalar as text, and "" for any other node.
func (n *Node) Text() string {
	if n == nil || n.Shape != Scalar {
		return ""
	}
	return n.Value.String()
}

// Numeric returns a number or boolean, also one written as text, and the unit that the text includes.
func (n *Node) Numeric() (v Value, unit string, ok bool) {
	switch {
	case n == nil || n.Shape != Scalar:
		return Value{}, "", false
	case n.Value.kind == Text:
		return ParseScalar(n.Value.text)
	}
	return n.Value, "", true
}

// Float is Numeric as a float64, with booleans as 0 or 1.
func (n *Node) Float() (float64, bool) {
	v, _, _ := n.Numeric()
	return v.Float()
}
