package registry

import (
	"context"
	"encoding/json"
	"strings"

	"sluice/core/schema"
	"sluice/core/serde"
)

// respell replaces a parsed draft by a registered schema that only spells numbers differently, such as 0.0001 where
// Java prints 1.0E-4. The canonical text keeps the spelling, because another one would change the stored digests.
func (r *Registry) respell(ctx context.Context, subject string, p *prepared) error {
	if p.schema.Type == serde.Protobuf { // its printer already has one spelling
		return nil
	}
	text, normal := p.parsed.Text(), p.parsed.Normalized()
	var found schema.Schema
	err := r.cluster.Read(func(s *schema.State) error {
		found = s.Closest(subject, func(known schema.Schema) int {
			switch {
			case known.Type != p.schema.Type:
				return 0
			case known.Text == text || known.Text == normal:
				return 2
			case sameButForSpelling(known.Text, text, known.Type) || sameButForSpelling(known.Text, normal, known.Type):
				return 1
			}
			return 0
		})
		return nil
	})
	if err != nil || found.Text == "" || found.Text == text || found.Text == normal {
		return err
	}
	p.schema.Text = found.Text
	p.parsed, err = r.parse(ctx, p.schema)
	return err
}

// sameButForSpelling compares two texts of compact JSON, and their numbers by value.
func sameButForSpelling(a, b, schemaType string) bool {
	for quoted := false; a != "" && b != ""; {
		sizeA, sizeB := 1, 1
		switch c := a[0]; {
		case !quoted && (c == '-' || c >= '0' && c <= '9'):
			x, y := leadingNumber(a), leadingNumber(b)
			if x != y && !sameNumber(x, y, schemaType) {
				return false
			}
			sizeA, sizeB = len(x), len(y)
		case c != b[0], c == '\\' && (len(b) < 2 || a[1] != b[1]):
			return false
		case c == '\\':
			sizeA, sizeB = 2, 2
		case c == '"':
			quoted = !quoted
		}
		a, b = a[sizeA:], b[sizeB:]
	}
	return a == b
}

func leadingNumber(text string) json.Number {
	return json.Number(text[:len(text)-len(strings.TrimLeft(text, "+-.0123456789eE"))])
}

func sameNumber(x, y json.Number, schemaType string) bool {
	a, errA := x.Float64()
	b, errB := y.Float64()
	if errA != nil || errB != nil || a != b {
		return false
	}
	if schemaType == serde.Avro && strings.ContainsAny(string(x), ".eE") && strings.ContainsAny(string(y), ".eE") {
		return true // Avro's libraries read both as the same double
	}
	exactX, exactY := serde.Exact(x), serde.Exact(y)
	return exactX != nil && exactY != nil && exactX.Cmp(exactY) == 0
}
