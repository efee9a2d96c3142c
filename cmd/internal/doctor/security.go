package doctor

import (
	"context"
	"strings"
	"unicode"
)

// Security reports the security warnings of the node that responds, such as a listener without authentication.
func Security(c *Cluster) Check {
	return Check{"security", func(context.Context) []Finding {
		if _, err := c.Overview(); err != nil {
			return unseen(seeNodes, Unavailable(err))
		}
		warnings, err := c.Warnings()
		if err != nil {
			return unseen(seeNodes, err)
		}
		return evaluateWarnings(warnings)
	}}
}

// evaluateWarnings converts warnings of the form "problem: fix".
func evaluateWarnings(warnings []string) (out []Finding) {
	for _, w := range warnings {
		problem, fix, _ := strings.Cut(w, ": ")
		advice := []rune("See docs/operate/security.md.")
		if fix != "" {
			advice = []rune(fix + ".")
		}
		advice[0] = unicode.ToUpper(advice[0])
		out = append(out, warning(string(advice), "%s", problem))
	}
	if out == nil {
		return fine("the node reports no security warnings")
	}
	return out
}
