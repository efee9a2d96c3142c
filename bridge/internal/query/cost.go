package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"regexp/syntax"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/strutil"
)

// The engine counts only samples, and polls for its timeout only between series. This file limits the rest of its work
// before that starts.
const (
	// tokensMax keeps parsing fast, whose time is quadratic in the depth of an expression. A long list of names in a
	// regular expression is one token.
	// Limit: Names, operators, numbers and strings in a PromQL query, or in all selectors of a request.
	tokensMax = 2000
	// patternsMax has room for a request's body full of names. A repetition such as x{1000} counts in full.
	// Limit: Total size of the regular expressions of a PromQL query, in instructions.
	patternsMax = 100_000
	// replacePatternMax is lower, because the engine matches all series without polling for the timeout.
	replacePatternMax = 2000
	// subqueryStepsMax has room for three years of minutes. The engine allocates for each step, even without samples.
	// Limit: Steps of all subqueries of a PromQL query.
	subqueryStepsMax = 2_000_000
	// addedBytesMax stops nested calls of label_replace and label_join, which can multiply a label's length each time.
	// Limit: Bytes that label_replace and label_join may add to a series, if each of its labels has 128 bytes.
	addedBytesMax = 16 << 10
	labelBytes    = 128
	// sparseFactor times query.samples limits series times steps. The engine reserves each step of each series of a
	// result, however few of them have a sample.
	sparseFactor = 3
	// selectorsFactor is how many selectors of one query can each match the most series that query.samples allows.
	selectorsFactor = 4
	// overlapMax is the most steps in which a sample is read again before a query needs the interruptible engine.
	overlapMax = 100
	// subqueryStep is that of a subquery that names none.
	subqueryStep = time.Minute
)

// checkText limits the work of the parser, in a time that is linear in the text.
func checkText(texts ...string) error {
	tokens, patterns := 0, 0
	for _, text := range texts {
		var item parser.Item
		for lexer := parser.Lex(text); item.Typ != parser.EOF && item.Typ != parser.ERROR; tokens++ {
			isPattern := item.Typ == parser.EQL_REGEX || item.Typ == parser.NEQ_REGEX
			lexer.NextItem(&item)
			if pattern, err := strutil.Unquote(item.Val); isPattern && err == nil {
				patterns += patternSize(pattern)
			}
			switch {
			case tokens > tokensMax:
				return fmt.Errorf("it has more than the limit of %d names, operators, numbers and strings: "+
					`select several devices with one pattern, such as {device=~"a|b"}`, tokensMax)
			case patterns > patternsMax:
				return errLongPatterns(patternsMax)
			}
		}
	}
	return nil
}

func errLongPatterns(limit int) error {
	return fmt.Errorf("its regular expressions are larger than the limit of %d instructions: "+
		"use smaller repetitions, or give the devices a tag", limit)
}

// patternSize estimates the program of a regular expression without compiling it. The engine reports an invalid one.
func patternSize(pattern string) int {
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return 0
	}
	var size func(*syntax.Regexp) int
	size = func(r *syntax.Regexp) int {
		n := max(1, len(r.Rune))
		for _, part := range r.Sub {
			n += size(part)
		}
		return min(n*max(1, r.Min, r.Max), patternsMax+1)
	}
	return size(parsed)
}

// grid is the times at which a part of a query is evaluated, in milliseconds. An instant has no step.
type grid struct{ start, end, step int64 }

func (g grid) steps() int64 {
	if g.step == 0 {
		return 1
	}
	return (g.end-g.start)/g.step + 1
}

// cost is what a query needs besides its samples.
type cost struct {
	subquerySteps int64
	overlapping   bool
	labels        map[string]int // the longest value of each label that the query writes
	addedBytes    int
	counted       []counting // the innermost first
}

// counting is a call of count_values at several steps. Each value becomes a series, so only the data tell its size.
type counting struct {
	*parser.AggregateExpr
	grid
}

// add visits an expression from its leaves, as the engine evaluates it.
func (c *cost) add(node parser.Node, at grid) error {
	inner := at
	switch n := node.(type) {
	case *parser.MatrixSelector:
		c.addRange(n.Range, at)
	case *parser.SubqueryExpr:
		c.addRange(n.Range, at)
		if n.Timestamp != nil {
			inner.start, inner.end = *n.Timestamp, *n.Timestamp
		}
		inner.step = max(1, cmp.Or(n.Step, subqueryStep).Milliseconds())
		inner.end -= n.OriginalOffset.Milliseconds()
		inner.start -= n.OriginalOffset.Milliseconds() + n.Range.Milliseconds()
		inner.start -= inner.start % inner.step
		c.subquerySteps += inner.steps()
		if c.subquerySteps > subqueryStepsMax {
			return fmt.Errorf("its subqueries have %d steps, and the limit is %d: use a longer step, as in [1y:1h]",
				c.subquerySteps, subqueryStepsMax)
		}
	}
	for _, child := range parser.Children(node) {
		if err := c.add(child, inner); err != nil {
			return err
		}
	}
	switch n := node.(type) {
	case *parser.Call:
		return c.addLabel(n)
	case *parser.AggregateExpr:
		if n.Op == parser.COUNT_VALUES && at.steps() > 1 {
			c.counted = append(c.counted, counting{n, at})
		}
	}
	return nil
}

func (c *cost) addRange(length time.Duration, at grid) {
	c.overlapping = c.overlapping || at.steps() > overlapMax && length.Milliseconds()/at.step > overlapMax
}

// addLabel accounts for a function that writes a label.
func (c *cost) addLabel(call *parser.Call) error {
	text := func(i int) (value string) {
		parser.Inspect(call.Args[i], func(node parser.Node, _ []parser.Node) error {
			if literal, ok := node.(*parser.StringLiteral); ok {
				value = literal.Val
			}
			return nil
		})
		return value
	}
	longest := func(i int) int { return max(labelBytes, c.labels[text(i)]) }
	size := 0
	switch call.Func.Name {
	case "label_replace":
		if patternSize(text(4)) > replacePatternMax {
			return fmt.Errorf("label_replace: %w", errLongPatterns(replacePatternMax))
		}
		size = len(text(2)) + strings.Count(text(2), "$")*longest(3)
	case "label_join":
		for i := 3; i < len(call.Args); i++ {
			size += longest(i) + len(text(2))
		}
	default:
		return nil
	}
	if name := text(1); size > c.labels[name] {
		c.addedBytes += len(name) + size - c.labels[name]
		c.labels[name] = size
	}
	if c.addedBytes > addedBytesMax {
		return fmt.Errorf("label_replace and label_join could add more than the limit of %d bytes to a series: "+
			"join fewer labels", addedBytesMax)
	}
	return nil
}

// prepare returns a query that is within the limits.
func (s *Server) prepare(
	ctx context.Context, view *snapshot, options promql.QueryOpts, text string, at grid,
) (promql.Query, error) {
	q, err := at.query(ctx, s.engine, view, options, text)
	if err != nil {
		return nil, badParameter("query", err)
	}
	c := cost{labels: map[string]int{}}
	if err := c.add(q.Statement(), at); err != nil { // the engine has resolved durations and `@ end()`
		return nil, badParameter("query", err)
	}
	engine := s.engine
	if c.overlapping {
		engine = s.interruptible
	}
	const bytesPerSample = 16
	view.seriesCost = samplesPerSeries + selectorsFactor*c.addedBytes/bytesPerSample
	for _, one := range c.counted {
		if err := one.check(ctx, engine, view, options); err != nil {
			return nil, err
		}
	}
	if c.overlapping {
		return at.query(ctx, engine, view, options, text)
	}
	return q, nil
}

func (g grid) query(
	ctx context.Context, engine *promql.Engine, view *snapshot, options promql.QueryOpts, text string,
) (promql.Query, error) {
	start, end := time.UnixMilli(g.start), time.UnixMilli(g.end)
	if g.step == 0 {
		return engine.NewInstantQuery(ctx, view, options, text, start)
	}
	return engine.NewRangeQuery(ctx, view, options, text, start, end, time.Duration(g.step)*time.Millisecond)
}

// check evaluates the argument of count_values, and counts the series that its values would become.
func (c counting) check(ctx context.Context, engine *promql.Engine, view *snapshot, options promql.QueryOpts) error {
	q, err := c.query(ctx, engine, view, options, c.Expr.String())
	if err != nil {
		return badParameter("query", err)
	}
	defer q.Close()
	input, err := q.Exec(ctx).Matrix()
	if err != nil {
		return err
	}
	view.held.Store(0)
	view.selected = 0
	names, results := slices.Sorted(slices.Values(c.Grouping)), map[[2]uint64]bool{}
	for _, s := range input {
		group, _ := s.Metric.HashForLabels(nil, names...)
		if c.Without {
			group, _ = s.Metric.HashWithoutLabels(nil, names...)
		}
		for _, p := range s.Floats {
			results[[2]uint64{group, math.Float64bits(p.F)}] = true
			if len(results) > view.samplesMax/samplesPerSeries || !view.fits(len(results), c.steps()) {
				return errTooManyValues
			}
		}
	}
	return nil
}

var (
	errTooManyValues = errors.New("count_values finds more different values than the limit for this many steps: " +
		"round the values, use a longer step, or raise query.samples")
	errTooManySteps = errors.New("the selector matches more series than the limit for this many steps: " +
		"select fewer devices, use a longer step, or raise query.samples")
)

func (v *snapshot) fits(series int, steps int64) bool {
	return int64(series)*steps <= sparseFactor*int64(v.samplesMax)
}

// admit counts the series of a selector, which stay in memory until the query ends.
func (v *snapshot) admit(series int, steps int64) error {
	v.selected += int64(series) * int64(max(samplesPerSeries, v.seriesCost))
	if v.selected > selectorsFactor*int64(v.samplesMax) {
		return errTooManySeries
	}
	if !v.fits(series, steps) {
		return errTooManySteps
	}
	return nil
}
