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

// Node is a part of a JSON or CBOR document. Objects keep the order of their fields.
type Node struct {
	Shape    Shape
	Key      string // the field's name, within an object
	Value    Value
	Children []Node
}

// Lookup returns the node at a path such as data.0.t, or nil. A field's name may contain dots. Of fields with the same
// name, the last one applies.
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
	for i := len(n.Children) - 1; i >= 0; i-- {
		child := &n.Children[i]
		rest, ok := strings.CutPrefix(path, child.Key)
		if ok && rest == "" {
			return child
		}
		if ok && rest[0] == '.' {
			if found := child.Lookup(rest[1:]); found != nil {
				return found
			}
		}
	}
	return nil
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
