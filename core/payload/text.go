package payload

import (
	"bytes"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Trim removes what firmware commonly puts around a text payload: a byte order mark, white space and NUL bytes.
func Trim(p []byte) []byte {
	p = bytes.TrimPrefix(p, []byte("\xef\xbb\xbf"))
	for len(p) > 0 && isPadding(p[0]) {
		p = p[1:]
	}
	for len(p) > 0 && isPadding(p[len(p)-1]) {
		p = p[:len(p)-1]
	}
	return p
}

func isPadding(c byte) bool { return c == ' ' || c == 0 || c >= '\t' && c <= '\r' }

// CleanText returns a copy of s that is valid UTF-8 and has no NUL, which databases reject. Bytes that are not UTF-8
// are read as Latin-1.
func CleanText(s string) string {
	if s == "" {
		return ""
	}
	if utf8.ValidString(s) && strings.IndexByte(s, 0) < 0 {
		return strings.Clone(s)
	}
	var b strings.Builder
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		if r == utf8.RuneError && size == 1 {
			r = rune(s[0])
		}
		if r != 0 {
			b.WriteRune(r)
		}
		s = s[size:]
	}
	return b.String()
}

// Abbreviate shortens text from a device for use in a message.
func Abbreviate(s string) string {
	const bytesMax = 64
	if len(s) <= bytesMax {
		return s
	}
	return strings.ToValidUTF8(s[:bytesMax], "") + "…"
}

// numeralBytesMax limits a number in text. Longer strings of digits are data, not measurements.
const numeralBytesMax = 64

// ParseNumber parses a decimal number. An integer that fits in 64 bits stays exact.
func ParseNumber(s string) (Value, bool) {
	if v, ok := parseShort(s); ok {
		return v, true
	}
	integer := true
	for i := range len(s) {
		switch c := s[i]; {
		case c >= '0' && c <= '9', i == 0 && (c == '-' || c == '+'):
		case c == '.' || c == 'e' || c == 'E' || c == '-' || c == '+':
			integer = false
		default:
			return Value{}, false
		}
	}
	if integer {
		if i, err := strconv.ParseInt(s, 10, 64); err == nil {
			return Int(i), true
		}
		if u, err := strconv.ParseUint(s, 10, 64); err == nil {
			return Uint(u), true
		}
	}
	f, err := strconv.ParseFloat(s, 64)
	if err != nil && !math.IsInf(f, 0) {
		return Value{}, false
	}
	return Float(f), true
}

// parseShort is the fast path of ParseNumber, for up to 15 digits without an exponent. The digits and the power of ten
// are then exact in a float64, so their quotient is correctly rounded.
func parseShort(s string) (Value, bool) {
	const digitsMax = 15
	digits, negative := strings.CutPrefix(s, "-")
	if digits == "" || digits == "." || len(digits) > digitsMax {
		return Value{}, false
	}
	var n, divisor int64
	for i := range len(digits) {
		if c := digits[i]; c >= '0' && c <= '9' {
			n, divisor = n*10+int64(c-'0'), divisor*10
		} else if c == '.' && divisor == 0 {
			divisor = 1
		} else {
			return Value{}, false
		}
	}
	if negative {
		n = -n
	}
	if divisor == 0 {
		return Int(n), true
	}
	return Float(float64(n) / float64(divisor)), true
}

// ParseScalar parses text that stands for a number or a boolean: 21.5, "21,5", true, ON, or a number with a common
// unit, such as "21.5 °C". The words that firmware prints for a failed measurement, such as nan, give NaN.
func ParseScalar(s string) (v Value, unit string, ok bool) {
	s = strings.TrimSpace(s)
	if s == "" || len(s) > numeralBytesMax {
		return Value{}, "", false
	}
	if v, ok = ParseNumber(s); ok {
		return v, "", true
	}
	if v, ok = words[strings.ToLower(s)]; ok {
		return v, "", true
	}
	end := strings.IndexFunc(s, func(r rune) bool { return !strings.ContainsRune("0123456789+-.,", r) })
	if end >= 0 {
		if s, unit = s[:end], strings.TrimSpace(CleanText(s[end:])); !units[unit] {
			return Value{}, "", false
		}
	}
	// A comma is a decimal separator unless it could separate thousands, as in 1,234.
	if whole, fraction, found := strings.Cut(s, ","); found && (len(fraction) != 3 || whole == "0") {
		s = whole + "." + fraction
	}
	v, ok = ParseNumber(s)
	return v, unit, ok
}

var words = func() map[string]Value {
	m := map[string]Value{"true": Bool(true), "on": Bool(true), "false": Bool(false), "off": Bool(false)}
	for word := range strings.FieldsSeq("nan -nan +nan nan(ind) -nan(ind) inf -inf +inf infinity -infinity ovf") {
		m[word] = Float(math.NaN())
	}
	return m
}()

// units may follow a number in text. An open list would turn "3 Main Street" into a reading.
var units = func() map[string]bool {
	m := map[string]bool{}
	for unit := range strings.FieldsSeq(`% %RH °C °F ºC ℃ ° C F K V mV kV A mA W kW MW Wh kWh MWh VA var Hz Pa hPa kPa
		bar mbar psi ppm ppb lx lux dB dBm dBA m cm mm km m/s km/h mph m3 m³ m3/h m³/h l L l/min L/min g kg s ms rpm
		µg/m³ ug/m3`) {
		m[unit] = true
	}
	return m
}()
