package jsonschema

import (
	"regexp/syntax"
	"unicode"
)

// overlaps reports whether a name may match both patterns. It runs their programs side by side, and errs towards true.
func (c checker) overlaps(p, q *pattern) bool {
	a, b := c.program(p), c.program(q)
	if a == nil || b == nil {
		return true
	}
	type state struct {
		at           [2]uint32
		begun, ended bool // a character was read; no further one may be
	}
	programs, seen := [2]*syntax.Prog{a, b}, map[state]bool{}
	for open := []state{{at: [2]uint32{uint32(a.Start), uint32(b.Start)}}}; len(open) > 0; {
		s := open[len(open)-1]
		if open = open[:len(open)-1]; seen[s] {
			continue
		}
		x, y := &a.Inst[s.at[0]], &b.Inst[s.at[1]]
		if seen[s] = true; x.Op == syntax.InstMatch && y.Op == syntax.InstMatch || !c.Spend(5+len(x.Rune)+len(y.Rune)) {
			return true
		}
		side := 0
		if waits(x) {
			side = 1
		}
		follow := func(to uint32) { s.at[side] = to; open = append(open, s) }
		switch in := &programs[side].Inst[s.at[side]]; {
		case waits(in):
			if !s.ended && shareCharacter(x, y) {
				open = append(open, state{at: [2]uint32{x.Out, y.Out}, begun: true})
			}
		case in.Op == syntax.InstAlt || in.Op == syntax.InstAltMatch:
			follow(in.Out)
			follow(in.Arg)
		case in.Op == syntax.InstEmptyWidth:
			s.ended = s.ended || syntax.EmptyOp(in.Arg)&syntax.EmptyEndText != 0
			if !s.begun || syntax.EmptyOp(in.Arg)&syntax.EmptyBeginText == 0 {
				follow(in.Out)
			}
		case in.Op != syntax.InstFail:
			follow(in.Out)
		}
	}
	return false
}

// program returns the program for whole names that contain a match, or nil if the pattern cannot be evaluated.
func (c checker) program(p *pattern) *syntax.Prog {
	if _, err := p.match("", c.meter); err != nil || !c.Spend(4*p.size+p.foldSteps) {
		return nil
	}
	parsed, err := syntax.Parse(`(?s:.*)(?:`+p.compiled.String()+`)(?s:.*)`, syntax.Perl)
	if err != nil {
		return nil
	}
	program, _ := syntax.Compile(parsed.Simplify()) // nil after an error
	return program
}

// waits reports whether an instruction reads a character or ends the program.
func waits(in *syntax.Inst) bool { return in.Op == syntax.InstMatch || in.Op >= syntax.InstRune }

func shareCharacter(x, y *syntax.Inst) bool {
	for a, b := rangesOf(x), rangesOf(y); len(a) > 0 && len(b) > 0; {
		switch {
		case a[1] < b[0]:
			a = a[2:]
		case b[1] < a[0]:
			b = b[2:]
		default:
			return true
		}
	}
	return false
}

// rangesOf returns the characters that an instruction may read, as sorted pairs of first and last.
func rangesOf(in *syntax.Inst) []rune {
	switch {
	case len(in.Rune) != 1:
		return in.Rune
	case syntax.Flags(in.Arg)&syntax.FoldCase != 0:
		return []rune{0, unicode.MaxRune}
	}
	return []rune{in.Rune[0], in.Rune[0]}
}
