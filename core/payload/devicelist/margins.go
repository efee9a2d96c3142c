package devicelist

import (
	"regexp"
	"strings"
)

var (
	totalLabel = regexp.MustCompile(`(?i)^((grand |sub)?totals?|sum|summe|gesamt|count)\s*(:.*)?$`)
	unitLabel  = regexp.MustCompile(
		`(?i)^([\[(].*[\])]|-|°[NE]?|deg(rees)?|dec|hex|text|string|number|units?|wgs ?84)$`)
)

// IsMargin reports whether a row of a spreadsheet is the units below its header (if first is set), or its totals.
// Apply it only to a row that is not valid data.
func IsMargin(cells []string, first bool) bool {
	units, labelled := first, false
	for _, cell := range cells {
		if cell = strings.TrimSpace(cell); cell == "" {
			continue
		}
		if !labelled && totalLabel.MatchString(cell) {
			return true
		}
		units, labelled = units && unitLabel.MatchString(cell), true
	}
	return units
}
