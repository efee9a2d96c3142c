package jsonschema

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"sluice/core/serde"
)

// Longer patterns, and those whose repetitions expand further, are kept but cannot be evaluated.
const (
	patternBytesMax        = 2000
	patternInstructionsMax = 20_000
	patternFoldedRangesMax = 20 // see foldedRanges
)

// pattern is a regular expression that is compiled when it is first used.
type pattern struct {
	source string

	once      sync.Once
	compiled  *regexp.Regexp // nil if Go cannot evaluate it, as with lookahead and backreferences
	size      int
	foldSteps int // what compiling its folded ranges costs
}

// foldedRanges returns how many ranges of a pattern may end beyond ASCII and ignore case. The parser visits every
// character in such a range, which can take milliseconds.
func foldedRanges(source string) (count int) {
	ignoresCase := func(group string) bool { return strings.HasPrefix(strings.TrimLeft(group, "msU"), "i") }
	if !slices.ContainsFunc(strings.Split(source, "(?")[1:], ignoresCase) {
		return 0
	}
	for _, end := range strings.Split(source, "-")[1:] {
		if end != "" && end[0] >= utf8.RuneSelf || strings.HasPrefix(end, `\x{`) || strings.HasPrefix(end, `\u`) {
			count++
		}
	}
	return count
}

// newPattern rejects only what is invalid in every dialect.
func newPattern(source string) (*pattern, error) {
	p := &pattern{source: source}
	if len(source) > patternBytesMax || foldedRanges(source) > 0 {
		return p, nil
	}
	var invalid *syntax.Error
	// Without Unicode classes, which are expensive to expand.
	if _, err := syntax.Parse(source, syntax.Perl&^syntax.UnicodeGroups); errors.As(err, &invalid) {
		switch invalid.Code {
		case syntax.ErrMissingParen, syntax.ErrUnexpectedParen, syntax.ErrTrailingBackslash, syntax.ErrMissingBracket:
			if !strings.Contains(source, "[^]") {
				return p, fmt.Errorf("invalid regular expression %s: %s", serde.Describe(source), invalid.Code)
			}
		}
	}
	return p, nil
}

func (p *pattern) compile() {
	folded := foldedRanges(p.source)
	if len(p.source) > patternBytesMax || folded > patternFoldedRangesMax {
		return
	}
	p.size, p.foldSteps = 20*len(p.source), 20_000*folded // also if the parser fails
	source := regexp.MustCompile(`\\\\|\\u[0-9a-fA-F]{4}`).ReplaceAllStringFunc(p.source, func(escape string) string {
		if escape[1] == 'u' {
			return `\x{` + escape[2:] + `}`
		}
		return escape
	})
	parsed, err := syntax.Parse(source, syntax.Perl)
	if err != nil {
		return
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return
	}
	if p.size += len(program.Inst); len(program.Inst) <= patternInstructionsMax {
		p.compiled, _ = regexp.Compile(source) // it parsed above
	}
}

// meter limits the work of one validation or comparison.
type meter struct {
	spend    func(steps int) bool // reports whether the work may continue
	compiled map[*pattern]bool    // the patterns whose compilation is counted
}

func newMeter(spend func(int) bool) meter { return meter{spend, map[*pattern]bool{}} }

// match reports whether the text contains a match.
func (p *pattern) match(text string, m meter) (bool, error) {
	if !m.spend(1) {
		return false, errTooComplex
	}
	if p.once.Do(p.compile); !m.compiled[p] {
		m.compiled[p] = true
		m.spend(4*p.size + p.foldSteps)
	}
	if !m.spend(int(min(int64(p.size)*int64(32+len(text))/256, validationStepsMax))) {
		return false, errTooComplex
	}
	if p.compiled == nil {
		return false, fmt.Errorf("the pattern %s cannot be evaluated: lookaround, backreferences and very long patterns "+
			"are not supported", serde.Describe(p.source))
	}
	return p.compiled.MatchString(text), nil
}
