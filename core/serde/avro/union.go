package avro

import (
	"encoding/binary"
	"encoding/json"
	"strings"

	"sluice/core/serde"
)

// reversible returns the value of branch i in the simplest form that Encode assigns to that branch again.
func (d *decoder) reversible(n *node, i int64, v any) any {
	b := n.branches[i]
	if b.kind == "null" || n.nonNull() != nil {
		return v
	}
	if d.trial.steps <= d.trial.stepsMax {
		text := serde.AppendJSON(nil, v)
		if d.selects(n, i, text) {
			return v
		}
		if b.isFloating() && d.selects(n, i, append(text, ".0"...)) {
			return json.Number(string(text) + ".0")
		}
	}
	return serde.Object{{Name: b.label(), Value: v}}
}

// selects reports whether Encode selects branch i for a JSON text.
func (d *decoder) selects(n *node, i int64, text []byte) bool {
	d.trial.out, d.trial.steps = d.trial.out[:0], d.trial.steps+len(text)
	document, err := serde.ParseJSON(text)
	if err != nil || d.trial.union(n, document, position{}) != nil {
		return false
	}
	selected, _ := binary.Varint(d.trial.out)
	return selected == i
}

func (n *node) isFloating() bool { return n.kind == "float" || n.kind == "double" }

// prefersFloating reports whether a number such as 5.0 is meant for another branch than the integer b.
func (n *node) prefersFloating(b *node, v any) bool {
	number, _ := v.(json.Number)
	if b.kind != "int" && b.kind != "long" || !strings.Contains(string(number), ".") {
		return false
	}
	_, hasFloat := n.index["float"]
	_, hasDouble := n.index["double"]
	i, _ := serde.Integer(v)
	return (hasFloat || hasDouble) && i >= -1<<24 && i <= 1<<24 || hasDouble && i >= -1<<53 && i <= 1<<53
}
