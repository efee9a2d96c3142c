// Package sheet reads XLSX workbooks within fixed limits of memory, and prepares CSV files for spreadsheets.
package sheet

import (
	"regexp"
	"strings"
)

// ByteOrderMark has spreadsheets read a file as UTF-8.
const ByteOrderMark = "\ufeff"

// innerFormula matches a formula after a separator. A spreadsheet that expects the other separator ignores the quotes
// around a cell, and starts a new cell there.
var innerFormula = regexp.MustCompile(`([,;\t\r\n])("*[=+@-])`)

// Text keeps text from being a formula: a spreadsheet would run one that a device has for a name.
func Text(text string) string {
	if strings.ContainsAny(text, ",;\t\r\n") {
		text = innerFormula.ReplaceAllString(text, "$1'$2")
	}
	if text != "" && strings.ContainsAny(text[:1], " \t\r\n=+-@") {
		return "'" + text
	}
	return text
}
