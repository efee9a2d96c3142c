package serde

import (
	"fmt"
	"strings"
)

const (
	// ComparisonStepsMax limits the work of comparing two schemas to about a second. Schemas of the maximum size
	// stay well below it; only unions with thousands of different alternatives on both sides need more.
	ComparisonStepsMax = 2_000_000
	// visitSteps is the cost of a pair of types, which is remembered, relative to that of a field or symbol.
	visitSteps = 5
	// problemsMax limits the problems that one comparison reports.
	problemsMax = 50
)

// Direction says which of two schemas is the reader.
type Direction uint8

// The directions of compatibility.
const (
	Backward Direction = iota // the new schema reads data of the old one
	Forward                   // the old schema reads data of the new one
)

// Problem is a reason why one schema cannot read the data of another.
type Problem struct {
	Code    string // the errorType of Confluent's registry
	Path    string // the field; "" for the schema as a whole
	Message string // what is wrong, and the remedy
}

func (p Problem) String() string {
	if p.Path == "" {
		return p.Code + ": " + p.Message
	}
	return p.Code + " at " + p.Path + ": " + p.Message
}

// Compare returns the problems of replacing older by newer, in the directions that are set.
func Compare(newer, older Schema, backward, forward bool) (messages []string) {
	var problems []Problem
	if backward {
		problems = newer.Check(older, Backward)
	}
	if forward {
		problems = append(problems, older.Check(newer, Forward)...)
	}
	for _, p := range problems {
		messages = append(messages, p.String())
	}
	return messages
}

// OtherType is the result of Check for schemas of different languages.
func OtherType(reader, writer Schema, d Direction) []Problem {
	c := NewComparison(d, "")
	c.Report("SCHEMA_TYPE_CHANGED", "{reader} is of type %s, but {writer} is of type %s; use another subject",
		reader.Type(), writer.Type())
	return c.Problems()
}

// Comparison is the state of one Check. It ends recursion, limits the work, and collects the problems.
type Comparison struct {
	direction Direction
	separator string
	path      []string
	steps     int

	verdicts map[[2]any]verdict
	assumed  [][2]any // the pairs that are compatible provided that those still being compared are
	trials   int      // the calls of Try that are running
	failures int
	problems []Problem
}

type verdict uint8

const (
	compatible verdict = iota + 1
	incompatible
	reported
)

// NewComparison returns a comparison whose paths have the given separator.
func NewComparison(d Direction, separator string) *Comparison {
	return &Comparison{direction: d, separator: separator, verdicts: map[[2]any]verdict{}}
}

// Spend counts work, and reports whether the comparison may continue.
func (c *Comparison) Spend(steps int) bool {
	c.steps += steps
	return c.steps <= ComparisonStepsMax
}

// Visit calls compare unless the result for this pair of types is known. A pair that is reached again while it is
// being compared counts as compatible. If it then proves incompatible, the results that relied on it are forgotten.
func (c *Comparison) Visit(reader, writer any, compare func()) {
	pair := [2]any{reader, writer}
	switch v := c.verdicts[pair]; {
	case !c.Spend(1) || v == compatible:
		return
	case v == reported || v == incompatible && c.trials > 0:
		c.failures++
		return
	}
	c.Spend(visitSteps)
	failures, assumed := c.failures, len(c.assumed)
	c.verdicts[pair], c.assumed = compatible, append(c.assumed, pair)
	if compare(); c.failures == failures {
		return
	}
	for _, p := range c.assumed[assumed:] {
		delete(c.verdicts, p)
	}
	if c.verdicts[pair], c.assumed = reported, c.assumed[:assumed]; c.trials > 0 {
		c.verdicts[pair] = incompatible
	}
}

// Try reports whether compare finds no problem, and discards those that it finds.
func (c *Comparison) Try(compare func()) bool {
	failures := c.failures
	c.trials++
	compare()
	c.trials--
	ok := c.failures == failures
	c.failures = failures
	return ok
}

// At calls compare with one more element in the path.
func (c *Comparison) At(element string, compare func()) {
	c.path = append(c.path, element)
	compare()
	c.path = c.path[:len(c.path)-1]
}

// Choose returns the text for the comparison's direction.
func (c *Comparison) Choose(backward, forward string) string {
	if c.direction == Backward {
		return backward
	}
	return forward
}

// Report adds a problem at the current path. In the format, {reader} and {writer} stand for the two schemas.
func (c *Comparison) Report(code, format string, args ...any) {
	if c.failures++; c.trials > 0 || len(c.problems) >= problemsMax {
		return
	}
	const newer, older = "the new schema", "the old schema"
	format = strings.NewReplacer("{reader}", c.Choose(newer, older), "{writer}", c.Choose(older, newer)).Replace(format)
	for i, arg := range args {
		if text, ok := arg.(string); ok {
			args[i] = Abbreviate(text)
		}
	}
	const elementsMax = 40
	var path []string
	if len(c.path) > elementsMax {
		path = append(path, "…")
	}
	for _, element := range c.path[max(0, len(c.path)-elementsMax):] {
		path = append(path, Abbreviate(element))
	}
	c.problems = append(c.problems, Problem{code, strings.Join(path, c.separator), fmt.Sprintf(format, args...)})
}

// Problems returns the result. A comparison that reached its limit has not shown the schemas to be compatible.
func (c *Comparison) Problems() []Problem {
	if c.Spend(0) {
		return c.problems
	}
	return []Problem{{Code: "COMPARISON_TOO_COMPLEX", Message: fmt.Sprintf("comparing the schemas takes more than %d "+
		"steps; use fewer alternatives in unions, or set the subject's compatibility to NONE", ComparisonStepsMax)}}
}
