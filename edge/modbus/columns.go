package modbus

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A CSV column that has no meaning is ignored, unless it seems to say how a value is decoded: the readings would then
// be wrong and of good quality. Its meaning is not guessed, because one vendor's "Gain" multiplies and another's
// divides.

const (
	fixScale = `rename it to "scale" if its values are multipliers (a divisor of 10 is a scale of 0.1)`
	fixOrder = `rename it to "order", with the values ABCD, CDAB, BADC or DCBA`
	fixType  = `give the type in a column "type", with values such as int16 or float32`
	fixOther = `if it has no effect on the values, remove it or begin its title with #`
)

// decodingTitles match the lower-case titles of such columns, in English, French, German and Spanish.
var decodingTitles = []struct {
	pattern *regexp.Regexp
	fix     string
}{
	{regexp.MustCompile(`scal|skal|chelle|gain|fa[ck]t(o|eu)r\b|mult|\bdiv|teiler|r[eé]sol|aufl|coef|\bratio|` +
		`pr[eé]cision|d[eé]cimal(e?s| pl| po)|exponent|conver|formul|weight|slope|\b(sf|lsb|step)\b`), fixScale},
	{regexp.MustCompile(`order|ordre|orden|reihenfolge|endian|swap|\bmsb\b`), fixOrder},
	{regexp.MustCompile(`typ|tipo|format|encod|\b(un)?sign(ed|e|é)?( |$)|vorzeichen`), fixType},
	{regexp.MustCompile(`offset|bias|calage`), `rename it to "offset" if its values are added after scaling`},
	{regexp.MustCompile(`mask|\bbit`), `give the first bit in a column "bit", and the number of bits in "bits"`},
}

var (
	// sizeTitles matter only in a map without types, where every point would be read as one register.
	sizeTitles = regexp.MustCompile(`size|\blen|count|quantity|\bqty|words|registers|bytes|taille|anzahl`)
	// These remarks in parentheses change the meaning of a known title.
	divisorRemark = regexp.MustCompile(`\(.*(div|/|÷|exp|\^)`)
	addressRemark = regexp.MustCompile(`\(.*(\b1.?(based|index)|base.?1\b)`)
)

// plainTitle separates words, and removes one that contains "format".
var plainTitle = strings.NewReplacer("_", " ", "information", "")

func matches(pattern *regexp.Regexp, title string) bool {
	return pattern.MatchString(plainTitle.Replace(strings.ToLower(title)))
}

func commentedOut(title string) bool { return strings.HasPrefix(strings.TrimSpace(title), "#") }

// checkTitle rejects a column that would be ignored or misread. columns has the field of each column, or "".
func checkTitle(title, field string, columns []string) error {
	switch {
	case field == "scale" && matches(divisorRemark, title):
		return fmt.Errorf("the register map's column %q seems to hold divisors or exponents, "+
			"but a scale must be a multiplier: %s", title, fixScale)
	case field == "address" && matches(addressRemark, title):
		return fmt.Errorf(`the column %q counts from 1: subtract 1 from each address, and rename it to "address"`, title)
	case field != "" || commentedOut(title) || title == "":
		return nil
	}
	for _, t := range decodingTitles {
		if matches(t.pattern, title) {
			return unknownColumn(title, t.fix)
		}
	}
	if !slices.Contains(columns, "type") && matches(sizeTitles, title) {
		return unknownColumn(title, fixType)
	}
	return nil
}

// checkIgnoredCell rejects a type or a byte order in a column that is ignored, whatever its title is.
func checkIgnoredCell(title, cell string) error {
	if commentedOut(title) {
		return nil
	}
	if _, isType := types[letters(cell)]; isType {
		return unknownColumn(title, fixType)
	}
	if _, err := parseOrder(cell); err == nil || strings.HasSuffix(letters(cell), "endian") {
		return unknownColumn(title, fixOrder)
	}
	return nil
}

func unknownColumn(title, fix string) error {
	return fmt.Errorf("the register map has the unknown column %q, which may affect how values are decoded: %s; %s",
		title, fix, fixOther)
}
