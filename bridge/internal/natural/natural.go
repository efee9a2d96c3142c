// Package natural compares names as people do: without case and accents, and with numbers by their value.
package natural

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// plainLetters replaces the characters that Unicode does not decompose, but that people type without their marks.
var plainLetters = strings.NewReplacer(
	"œ", "oe", "æ", "ae", "ß", "ss", "ø", "o", "ł", "l", "đ", "d", "ı", "i", "’", "'")

// Fold returns text in lower case and without accents, for the search.
func Fold(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII }) {
		return strings.ToLower(text) // which copies only text that it changes
	}
	dropAccent := func(r rune) rune {
		if r >= 0x300 && r <= 0x36f { // other combining marks are vowels or change the letter
			return -1
		}
		return unicode.ToLower(r)
	}
	return plainLetters.Replace(strings.Map(dropAccent, norm.NFKD.String(text)))
}

// Key returns a text whose byte order is that of the names, in which "room 9" precedes "Room 10".
func Key(name string) string {
	isDigit := func(r rune) bool { return r >= '0' && r <= '9' }
	var key strings.Builder
	for name = Fold(name); ; {
		start := strings.IndexFunc(name, isDigit)
		if start < 0 {
			return key.String() + name
		}
		key.WriteString(name[:start])
		rest := strings.TrimLeftFunc(name[start:], isDigit)
		digits := strings.TrimLeft(name[start:len(name)-len(rest)], "0")
		key.Write([]byte{'0', byte(min(len(digits), 255))})
		key.WriteString(digits)
		name = rest
	}
}
