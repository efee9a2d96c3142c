package dashboard

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// plainLetters replaces the characters that Unicode does not decompose, but that people type without their marks.
var plainLetters = strings.NewReplacer(
	"œ", "oe", "æ", "ae", "ß", "ss", "ø", "o", "ł", "l", "đ", "d", "ı", "i", "’", "'")

// fold returns text in lower case and without accents, for the search.
func fold(text string) string {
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
